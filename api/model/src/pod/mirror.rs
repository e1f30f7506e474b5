//! Mirror pods, which represent a node's static pods in the API. The node takes no instructions from them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

/// Marks a mirror pod. The value is the pod's UID; only a master assigns UIDs, so other clients cannot forge the mark.
pub const MIRROR: &str = "kubernetes.io/config.mirror";
/// The hash that the node computed from the manifest file.
pub const HASH: &str = "kubernetes.io/config.hash";
/// The source of the static pod.
pub const SOURCE: &str = "kubernetes.io/config.source";
/// When the node read the manifest.
pub const SEEN: &str = "kubernetes.io/config.seen";

/// Whether a JSON pod is a mirror pod.
pub fn is_mirror(pod: &Value) -> bool {
    is_marked(pod["metadata"]["uid"].as_str(), mark(pod))
}

/// Whether this is the metadata of a mirror pod.
pub fn is_mirror_metadata(metadata: &ObjectMeta) -> bool {
    let mark = metadata.annotations.as_ref().and_then(|annotations| annotations.get(MIRROR));
    is_marked(metadata.uid.as_deref(), mark.map(String::as_str))
}

pub fn mark(pod: &Value) -> Option<&str> {
    pod["metadata"]["annotations"][MIRROR].as_str()
}

fn is_marked(uid: Option<&str>, mark: Option<&str>) -> bool {
    mark.is_some_and(|mark| !mark.is_empty() && Some(mark) == uid)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn mirror_annotation_must_equal_pod_uid() {
        let check = |uid: &str, annotations: Value, expect: bool| {
            let pod = json!({"metadata": {"uid": uid, "annotations": annotations}});
            let metadata: ObjectMeta = serde_json::from_value(pod["metadata"].clone()).unwrap();
            assert_eq!((is_mirror(&pod), is_mirror_metadata(&metadata)), (expect, expect), "{pod}");
        };
        check("u1", json!({MIRROR: "u1"}), true);
        check("u1", json!({MIRROR: "u2"}), false);
        check("u1", json!({HASH: "u1"}), false);
        check("", json!({MIRROR: ""}), false);
        check("u1", Value::Null, false);
    }
}
