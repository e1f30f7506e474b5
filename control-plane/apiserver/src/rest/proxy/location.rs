//! Rewrites redirect targets to lie under the proxy's path.

/// Prefixes a location on the proxied server with the proxy's path. External and relative locations are unchanged.
/// `own_hosts` are the names by which the client and the server know the server.
pub(super) fn under_prefix(location: &str, prefix: &str, own_hosts: &[String]) -> String {
    let Some(path) = path_of(location, own_hosts) else { return location.to_owned() };
    let is_below = path.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?', '#']));
    match path.starts_with('/') {
        true if is_below => path.to_owned(),
        true => format!("{prefix}{path}"),
        false => format!("{prefix}/{path}"),
    }
}

/// Returns the absolute path of a location on the proxied server.
fn path_of<'a>(location: &'a str, own_hosts: &[String]) -> Option<&'a str> {
    let without_scheme = location.strip_prefix("http:").or_else(|| location.strip_prefix("https:")).unwrap_or(location);
    let Some(rest) = without_scheme.strip_prefix("//") else { return location.starts_with('/').then_some(location) };
    let (host, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    own_hosts.iter().any(|own_host| own_host == host).then_some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_on_the_server_get_the_proxy_prefix() {
        let hosts = ["10.42.0.7:8080".to_owned(), "m1:6443".to_owned()];
        let cases = [
            ("/login?next=%2F#top", "/p/proxy/login?next=%2F#top"),
            ("/", "/p/proxy/"),
            ("http://10.42.0.7:8080/a/", "/p/proxy/a/"),
            ("https://m1:6443", "/p/proxy/"),
            ("//m1:6443/x", "/p/proxy/x"),
            ("https://m1:6443/p/proxy/x", "/p/proxy/x"),
            ("/p/proxy", "/p/proxy"),
            ("/p/proxying", "/p/proxy/p/proxying"),
            ("next", "next"),
            ("?page=2", "?page=2"),
            ("https://example.com/x", "https://example.com/x"),
            ("//example.com/x", "//example.com/x"),
            ("mailto:jane@example.com", "mailto:jane@example.com"),
        ];
        for (location, expected) in cases {
            assert_eq!(under_prefix(location, "/p/proxy", &hosts), expected, "{location}");
        }
    }
}
