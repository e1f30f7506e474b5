//! Parses request paths: first into segments, then against the served kinds.
//!
//! Segments are decoded exactly once, before they are inspected. One that could be read as another path (`..`, an
//! encoded slash) is rejected, so that authorization and the registry see the same names.

use xebec_kinds::{Catalogue, Kind};
use xebec_model::Status;
use xebec_model::kinds::CORE_GROUP;

/// The route of a path.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Route {
    /// Pages that need no authentication.
    Open(Page),
    /// API discovery.
    Discovery(ApiDocument),
    /// OpenAPI schemas.
    OpenApi(ApiDocument),
    /// The documents for verifying ServiceAccount tokens.
    OpenId(OpenId),
    /// API objects.
    Resource(Address),
}

/// The two documents of OpenID Connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpenId {
    /// The discovery document, with the issuer and the location of the keys.
    Configuration,
    /// The JSON Web Key Set.
    Keys,
}

/// Pages that need no authentication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Page {
    /// `/version`.
    Version,
    /// `/livez` and `/healthz`.
    Live,
    /// `/readyz`.
    Ready,
}

/// A discovery or OpenAPI document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ApiDocument {
    /// `/api`, the versions of the core group.
    Core,
    /// `/apis`, all other groups.
    Groups,
    /// `/apis/GROUP`.
    Group(String),
    /// `/api/v1` or `/apis/GROUP/VERSION`.
    Version(String, String),
    /// The index of OpenAPI v3.
    Index,
    /// The single OpenAPI v2 document.
    Whole,
}

/// The address of a collection, object or subresource, whether or not its kind exists.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Address {
    pub(crate) group: String,
    pub(crate) version: String,
    pub(crate) plural: String,
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) subresource: Option<String>,
    /// Whether the path has the legacy watch prefix (`/api/v1/watch/…`) that predates the `watch` query parameter.
    pub(crate) watches: bool,
    /// The raw path after `/proxy`: empty, or starting with a slash. It belongs to the proxied server.
    pub(crate) tail: Option<String>,
}

/// A collection, object or subresource of a known kind.
#[derive(Debug, PartialEq)]
pub(crate) struct Resource {
    pub(crate) kind: &'static Kind,
    pub(crate) namespace: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) subresource: Option<String>,
    /// Whether the path has the legacy watch prefix.
    pub(crate) watches: bool,
}

pub(crate) fn parse(path: &str) -> Result<Route, Status> {
    let Some((head, tail)) = split_proxy(path) else { return parse_local(path) };
    let route = parse_local(head)?;
    Ok(match route {
        Route::Resource(address) => Route::Resource(Address { tail: Some(tail.to_owned()), ..address }),
        other => other,
    })
}

/// Splits a proxy path after `/api/v1/nodes/NAME/proxy`, or the equivalent for pods and Services.
fn split_proxy(path: &str) -> Option<(&str, &str)> {
    let parts: Vec<&str> = path.splitn(9, '/').collect();
    let position = match parts.as_slice() {
        ["", "api", "v1", "nodes", _, "proxy", ..] => 5,
        ["", "api", "v1", "namespaces", _, "pods" | "services", _, "proxy", ..] => 7,
        _ => return None,
    };
    let length = parts[..=position].iter().map(|part| part.len()).sum::<usize>() + position;
    Some(path.split_at(length))
}

/// Parses a path that has no proxied part.
fn parse_local(path: &str) -> Result<Route, Status> {
    let segments = segments(path)?;
    let parts: Vec<&str> = segments.iter().map(String::as_str).collect();
    let version = |group: &str, version: &str| ApiDocument::Version(group.to_owned(), version.to_owned());
    Ok(match parts.as_slice() {
        ["version"] => Route::Open(Page::Version),
        ["livez" | "healthz", ..] => Route::Open(Page::Live),
        ["readyz", ..] => Route::Open(Page::Ready),
        ["api"] => Route::Discovery(ApiDocument::Core),
        ["apis"] => Route::Discovery(ApiDocument::Groups),
        ["api", v] => Route::Discovery(version("", v)),
        ["apis", group] => Route::Discovery(ApiDocument::Group((*group).to_owned())),
        ["apis", group, v] => Route::Discovery(version(group, v)),
        ["openapi", "v2"] => Route::OpenApi(ApiDocument::Whole),
        ["openapi", "v3"] => Route::OpenApi(ApiDocument::Index),
        ["openapi", "v3", "api", v] => Route::OpenApi(version("", v)),
        ["openapi", "v3", "apis", group, v] => Route::OpenApi(version(group, v)),
        [".well-known", "openid-configuration"] => Route::OpenId(OpenId::Configuration),
        ["openid", "v1", "jwks"] => Route::OpenId(OpenId::Keys),
        ["api", v, rest @ ..] => Route::Resource(local_address(CORE_GROUP, v, rest)?),
        ["apis", group, v, rest @ ..] if !group.is_empty() => Route::Resource(local_address(group, v, rest)?),
        _ => return Err(Status::no_such_resource()),
    })
}

/// Parses an address that is served locally. Subresources cannot be watched.
fn local_address(group: &str, version: &str, rest: &[&str]) -> Result<Address, Status> {
    match address(group, version, rest)? {
        Address { watches: true, subresource: Some(_), .. } => Err(Status::no_such_resource()),
        address => Ok(address),
    }
}

fn address(group: &str, version: &str, rest: &[&str]) -> Result<Address, Status> {
    let owned = |text: &str| Some(text.to_owned());
    let (watches, rest) = match rest {
        ["watch", watched @ ..] if !watched.is_empty() => (true, watched),
        _ => (false, rest),
    };
    let (plural, namespace, name, subresource) = match rest {
        [plural] => (*plural, None, None, None),
        [plural, name] => (*plural, None, owned(name), None),
        ["namespaces", name, part @ ("status" | "finalize")] => ("namespaces", None, owned(name), owned(part)),
        ["namespaces", namespace, plural] => (*plural, owned(namespace), None, None),
        ["namespaces", namespace, plural, name] => (*plural, owned(namespace), owned(name), None),
        ["namespaces", namespace, plural, name, sub] => (*plural, owned(namespace), owned(name), owned(sub)),
        [plural, name, sub] => (*plural, None, owned(name), owned(sub)),
        _ => return Err(Status::no_such_resource()),
    };
    let (group, version, plural) = (group.to_owned(), version.to_owned(), plural.to_owned());
    // However `proxy` is encoded, treat it as the proxy subresource, never as something stored under that name.
    let tail = subresource.as_ref().filter(|word| *word == "proxy").map(|_| String::new());
    Ok(Address { group, version, plural, namespace, name, subresource, watches, tail })
}

/// Parses a path below `/apis` for an aggregated API server, which owns any segments after the subresource. Returns
/// `None` for a path that names no resource.
pub(crate) fn remote_address(path: &str) -> Result<Option<Address>, Status> {
    let segments = segments(path)?;
    let parts: Vec<&str> = segments.iter().map(String::as_str).collect();
    let ["apis", group, version, rest @ ..] = parts.as_slice() else { return Ok(None) };
    let prefix = usize::from(rest.first() == Some(&"watch"));
    let max_segments = prefix + if rest.get(prefix) == Some(&"namespaces") && rest.len() > prefix + 2 { 5 } else { 3 };
    match rest {
        [] => Ok(None),
        _ => address(group, version, &rest[..rest.len().min(max_segments)]).map(Some),
    }
}

impl Address {
    /// Looks up the kind, and checks that its scope matches the address.
    pub(crate) fn kind(&self, kinds: &Catalogue) -> Result<&'static Kind, Status> {
        let kind = kinds.find(&self.group, &self.version, &self.plural).ok_or_else(Status::no_such_resource)?;
        let is_scoped = self.name.is_some() || self.namespace.is_some();
        let misplaced = kind.is_namespaced() != self.namespace.is_some() && is_scoped;
        if misplaced { Err(Status::no_such_resource()) } else { Ok(kind) }
    }

    /// Resolves the address against the served kinds.
    pub(crate) fn resource(self, kinds: &Catalogue) -> Result<Resource, Status> {
        let kind = self.kind(kinds)?;
        let Self { namespace, name, subresource, watches, .. } = self;
        Ok(Resource { kind, namespace, name, subresource, watches })
    }
}

/// Returns the decoded segments, ignoring one trailing slash.
fn segments(path: &str) -> Result<Vec<String>, Status> {
    let path = path.strip_prefix('/').unwrap_or(path);
    let path = path.strip_suffix('/').unwrap_or(path);
    path.split('/').map(segment).collect()
}

fn segment(raw: &str) -> Result<String, Status> {
    let invalid = || Status::bad_request(format!("the path segment \"{}\" is not allowed", raw.escape_default()));
    let text = percent_decode(raw).ok_or_else(invalid)?;
    let is_ambiguous = text.is_empty()
        || text == "."
        || text == ".."
        || text.contains(['/', '\\', '%'])
        || text.chars().any(char::is_control);
    if is_ambiguous { Err(invalid()) } else { Ok(text) }
}

/// Decodes `%XX` escapes. Returns `None` if an escape is invalid or the result is not UTF-8.
pub(crate) fn percent_decode(raw: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(raw.len());
    let mut rest = raw.as_bytes();
    while let Some((first, tail)) = rest.split_first() {
        rest = tail;
        if *first != b'%' {
            bytes.push(*first);
            continue;
        }
        let digit = |at: usize| char::from(*tail.get(at)?).to_digit(16);
        bytes.push(u8::try_from(digit(0)? * 16 + digit(1)?).ok()?);
        rest = &tail[2..];
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str) -> String {
        match parse(path) {
            Ok(Route::Resource(address)) => match address.resource(&Catalogue::default()) {
                Ok(r) => format!("{} {:?} {:?} {:?}", r.kind.plural, r.namespace, r.name, r.subresource),
                Err(status) => status.code.to_string(),
            },
            Ok(other) => format!("{other:?}"),
            Err(status) => status.code.to_string(),
        }
    }

    #[test]
    fn paths_resolve_to_kinds() {
        let cases = [
            ("/api/v1/pods", r#"pods None None None"#),
            ("/api/v1/namespaces/web/pods/", r#"pods Some("web") None None"#),
            ("/api/v1/namespaces/web/pods/a%2Db/log", r#"pods Some("web") Some("a-b") Some("log")"#),
            ("/api/v1/namespaces", r#"namespaces None None None"#),
            ("/api/v1/namespaces/web", r#"namespaces None Some("web") None"#),
            ("/api/v1/namespaces/web/status", r#"namespaces None Some("web") Some("status")"#),
            ("/api/v1/nodes/n1", r#"nodes None Some("n1") None"#),
            ("/api/v1/nodes/n1/status", r#"nodes None Some("n1") Some("status")"#),
            ("/apis/apps/v1/deployments", r#"deployments None None None"#),
            ("/api", "Discovery(Core)"),
            ("/apis/apps/v1", r#"Discovery(Version("apps", "v1"))"#),
            ("/openapi/v3/api/v1", r#"OpenApi(Version("", "v1"))"#),
            ("/readyz/etcd", "Open(Ready)"),
            ("/.well-known/openid-configuration", "OpenId(Configuration)"),
            ("/openid/v1/jwks/", "OpenId(Keys)"),
        ];
        for (path, expected) in cases {
            assert_eq!(read(path), expected, "{path}");
        }
    }

    #[test]
    fn legacy_watch_paths_resolve_to_the_watched_resource() {
        let cases = [
            ("/api/v1/watch/pods", r#"pods None None None"#),
            ("/api/v1/watch/namespaces/web", r#"namespaces None Some("web") None"#),
            ("/api/v1/watch/namespaces/web/pods/", r#"pods Some("web") None None"#),
            ("/apis/apps/v1/watch/namespaces/web/deployments/a", r#"deployments Some("web") Some("a") None"#),
            ("/api/v1/watch/nodes/n1", r#"nodes None Some("n1") None"#),
            ("/api/v1/watch", "404"),
            ("/api/v1/watch/watch/pods", "404"),
            ("/api/v1/watch/pods/a", "404"),
            ("/api/v1/watch/nodes/n1/status", "404"),
            ("/api/v1/watch/namespaces/web/pods/a/log", "404"),
            ("/api/v1/watch/nodes/n1/proxy/x", "404"),
        ];
        for (path, expected) in cases {
            assert_eq!(read(path), expected, "{path}");
            let watches = matches!(parse(path), Ok(Route::Resource(Address { watches: true, .. })));
            assert!(watches || expected == "404", "{path}");
        }
    }

    #[test]
    fn path_after_proxy_is_not_decoded() {
        let tail = |path: &str| match parse(path) {
            Ok(Route::Resource(address)) => (address.name, address.tail),
            _ => (None, None),
        };
        let cases = [
            ("/api/v1/namespaces/a/pods/https:p:443/proxy", "https:p:443", ""),
            ("/api/v1/namespaces/a/services/s/proxy/", "s", "/"),
            ("/api/v1/namespaces/a/services/s:80/proxy/x//y%2Fz/../", "s:80", "/x//y%2Fz/../"),
            ("/api/v1/nodes/n1/proxy/proxy", "n1", "/proxy"),
            ("/api/v1/nodes/n1/prox%79", "n1", ""),
        ];
        for (path, name, expected) in cases {
            assert_eq!(tail(path), (Some(name.to_owned()), Some(expected.to_owned())), "{path}");
        }
        assert_eq!(tail("/api/v1/nodes/n1").1, None);
        assert_eq!(tail("/api/v1/namespaces/a/pods/../proxy/x"), (None, None));
    }

    #[test]
    fn extra_segments_of_aggregated_apis_belong_to_the_subresource() {
        let read = |path: &str| remote_address(path).unwrap().map(|a| (a.namespace, a.plural, a.name, a.subresource));
        let some = |text: &str| Some(text.to_owned());
        let deep = read("/apis/a.b/v1/namespaces/n/pods/p/logs/x/y");
        assert_eq!(deep, Some((some("n"), "pods".to_owned(), some("p"), some("logs"))));
        assert_eq!(read("/apis/a.b/v1/nodes/n1/x/y"), Some((None, "nodes".to_owned(), some("n1"), some("x"))));
        assert_eq!(read("/apis/a.b/v1/namespaces/n"), Some((None, "namespaces".to_owned(), some("n"), None)));
        let watched = read("/apis/a.b/v1/watch/namespaces/n/pods/p/logs/x");
        assert_eq!(watched, Some((some("n"), "pods".to_owned(), some("p"), some("logs"))));
        assert_eq!(read("/apis/a.b/v1/"), None);
        assert!(remote_address("/apis/a.b/v1/pods/../x").is_err());
    }

    #[test]
    fn ambiguous_and_unknown_paths_are_rejected() {
        let cases = [
            ("/", "400"),
            ("/api/v1/namespaces/web/pods/..", "400"),
            ("/api/v1/namespaces/web/pods/%2e%2e", "400"),
            ("/api/v1/namespaces/web%2Fpods/x", "400"),
            ("/api/v1/namespaces/web//x", "400"),
            ("/api/v1/pods/%00", "400"),
            ("/api/v1/pods/%ff", "400"),
            ("/api/v1/pods/%2", "400"),
            ("/api/v1/pods/a", "404"),
            ("/api/v1/namespaces/web/nodes/n1", "404"),
            ("/api/v1/widgets", "404"),
            ("/api/v2/pods", "404"),
            ("/metrics", "404"),
        ];
        for (path, expected) in cases {
            assert_eq!(read(path), expected, "{path}");
        }
        assert_eq!(["%2b", "%+a", "%"].map(percent_decode), [Some("+".to_owned()), None, None]);
    }
}
