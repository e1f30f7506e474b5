//! The only place that maps objects to store keys.
//!
//! Keys have the form `/registry/<group, or core>/<plural>[/<namespace>]/<name>`, so a kind and each of its namespaces
//! is a key prefix. Allocations that a transaction makes together with an object (cluster IPs, node ports) are under
//! `/reserved/`. They are not objects, and the watch cache ignores them.

use bytes::Bytes;
use xebec_kinds::Kind;
use xebec_model::Scope as KindScope;
use xebec_model::kinds::CORE_GROUP;

const OBJECTS: &str = "/registry/";
const RESERVED: &str = "/reserved/";
/// The prefix of Secrets, the only objects that may be encrypted.
pub const SECRETS: &[u8] = b"/registry/core/secrets/";

/// The parts of an object's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectKey<'a> {
    /// The API group, empty for core.
    pub group: &'a str,
    /// The plural resource name.
    pub plural: &'a str,
    /// `None` for cluster-scoped kinds.
    pub namespace: Option<&'a str>,
    pub name: &'a str,
}

/// The prefix of every object.
pub fn all() -> Bytes {
    Bytes::from_static(OBJECTS.as_bytes())
}

/// The prefix of a kind or of one of its namespaces, with a trailing slash. All versions of a kind share it.
pub fn prefix(kind: &Kind, namespace: Option<&str>) -> Bytes {
    let kind = kind.stored();
    let group = if kind.group.is_empty() { "core" } else { kind.group };
    let mut key = format!("{OBJECTS}{group}/{}/", kind.plural);
    if let (KindScope::Namespaced, Some(namespace)) = (kind.scope, namespace) {
        key.push_str(namespace);
        key.push('/');
    }
    Bytes::from(key)
}

/// The key of one object.
pub fn object(kind: &Kind, namespace: Option<&str>, name: &str) -> Bytes {
    let mut key = prefix(kind, namespace).to_vec();
    key.extend_from_slice(name.as_bytes());
    Bytes::from(key)
}

/// The key that reserves a value that only one object may hold, such as a cluster IP.
pub fn reserved(category: &str, value: &str) -> Bytes {
    Bytes::from(format!("{RESERVED}{category}/{value}"))
}

/// Whether this key or prefix belongs to objects whose changes are journalled: all but Leases and Events.
pub fn has_history(key: &[u8]) -> bool {
    let path = key.strip_prefix(OBJECTS.as_bytes());
    path.is_some_and(|path| !path.starts_with(b"coordination.k8s.io/") && !path.starts_with(b"core/events/"))
}

/// Parses an object's key. Returns `None` for any other key.
pub fn parse(key: &[u8]) -> Option<ObjectKey<'_>> {
    let path = std::str::from_utf8(key).ok()?.strip_prefix(OBJECTS)?;
    let parts: Vec<&str> = path.split('/').collect();
    let (group, plural, namespace, name) = match parts.as_slice() {
        [group, plural, name] => (*group, *plural, None, *name),
        [group, plural, namespace, name] => (*group, *plural, Some(*namespace), *name),
        _ => return None,
    };
    let group = if group == "core" { CORE_GROUP } else { group };
    Some(ObjectKey { group, plural, namespace, name })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_round_trip() {
        let pods = xebec_kinds::find("", "v1", "pods").unwrap();
        let key = object(pods, Some("web"), "a.b");
        assert_eq!(key, "/registry/core/pods/web/a.b");
        let parsed = parse(&key).unwrap();
        assert_eq!(parsed, ObjectKey { group: "", plural: "pods", namespace: Some("web"), name: "a.b" });

        let nodes = xebec_kinds::find("", "v1", "nodes").unwrap();
        let key = object(nodes, Some("ignored"), "n1");
        assert_eq!(key, "/registry/core/nodes/n1");
        assert_eq!(parse(&key).unwrap().namespace, None);
        assert_eq!(prefix(&xebec_kinds::kinds::SECRET, None), SECRETS);
    }

    #[test]
    fn non_object_keys_do_not_parse() {
        assert_eq!(parse(&reserved("cluster-addresses", "10.43.0.1")), None);
        assert_eq!(parse(b"/registry/core"), None);
        assert_eq!(parse(b"\xff"), None);
    }
}
