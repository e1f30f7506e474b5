//! The proxy's request filter.

use http::header::{HOST, ORIGIN};
use http::{HeaderMap, HeaderName, Request};
use regex::Regex;
use xebec_proto::percent;

use crate::args::ProxyArguments;

/// Strips the API prefix from a request path; `None` if the path is not under it.
pub(super) fn strip_api_prefix(path: &str, prefix: &str) -> Option<String> {
    let rest = path.strip_prefix(prefix.trim_end_matches('/'))?;
    match rest {
        "" => Some("/".to_owned()),
        rest => rest.starts_with('/').then(|| rest.to_owned()),
    }
}

/// Whether the accept and reject patterns allow the request.
pub(super) fn allows<B>(arguments: &ProxyArguments, request: &Request<B>, path: &str) -> bool {
    let is_any = |patterns: &[Regex], text: &str| patterns.iter().any(|pattern| pattern.is_match(text));
    // Decode the path as the API server does: `%65xec` is `exec`.
    let path = percent::decode(path);
    if is_any(&arguments.reject_methods, request.method().as_str()) || is_any(&arguments.reject_paths, &path) {
        return false;
    }
    let is_accepted_host = |name: &str| is_any(&arguments.accept_hosts, without_port(name));
    // Browsers send `Origin` with cross-site requests that could do harm.
    let origin = text(request.headers(), ORIGIN);
    let is_accepted_origin =
        origin.is_none_or(|origin| origin.split_once("://").is_some_and(|(_, host)| is_accepted_host(host)));
    is_any(&arguments.accept_paths, &path)
        && is_accepted_host(text(request.headers(), HOST).unwrap_or_default())
        && is_accepted_origin
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

/// Strips the port: `[::1]:8001` becomes `[::1]`.
fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command};

    fn is_allowed(flags: &str, method: &str, path: &str, headers: &[(&str, &str)]) -> bool {
        let line = format!("xebec proxy{flags}");
        let Command::Proxy(arguments) = Arguments::parse_from(line.split(' ')).command else { panic!("{line}") };
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        allows(&arguments, &request.body(()).unwrap(), path)
    }

    #[test]
    fn only_local_hosts_and_origins_are_allowed() {
        let get = |headers: &[(&str, &str)]| is_allowed("", "GET", "/api", headers);
        for host in ["localhost:8001", "127.0.0.1:8001", "[::1]:8001", "localhost"] {
            assert!(get(&[("host", host)]), "{host}");
        }
        assert!(!get(&[("host", "evil.example:8001")]) && !get(&[]));
        assert!(get(&[("host", "localhost:8001"), ("origin", "http://localhost:8001")]));
        for origin in ["https://evil.example", "null"] {
            assert!(!get(&[("host", "localhost:8001"), ("origin", origin)]), "{origin}");
        }
    }

    #[test]
    fn paths_and_methods_are_filtered_by_patterns() {
        let host = [("host", "localhost")];
        let exec = "/api/v1/namespaces/default/pods/web/exec";
        assert!(
            !is_allowed("", "POST", exec, &host) && !is_allowed("", "POST", &exec.replace("exec", "%65xec"), &host)
        );
        assert!(is_allowed(" --reject-paths=^/no", "POST", exec, &host));
        assert!(!is_allowed(" --accept-paths=^/apis", "GET", "/api", &host));
        assert!(!is_allowed(" --reject-methods=POST,PUT", "PUT", "/api", &host));
    }

    #[test]
    fn api_prefix_is_stripped() {
        assert_eq!(strip_api_prefix("/api/v1", "/").as_deref(), Some("/api/v1"));
        assert_eq!(strip_api_prefix("/k8s/api", "/k8s/").as_deref(), Some("/api"));
        assert_eq!(strip_api_prefix("/k8s", "/k8s/").as_deref(), Some("/"));
        assert_eq!((strip_api_prefix("/k8snot", "/k8s"), strip_api_prefix("/api", "/k8s")), (None, None));
    }
}
