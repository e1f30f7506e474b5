//! Builds pods from a pod template, and hashes templates.

use serde_json::{Value, json};
use xebec_model::encoding::fnv;

use crate::names::encode;
use crate::state::Entry;
use crate::state::owners::owner_reference;

/// The length of a template hash, in characters.
const HASH_LENGTH: usize = 10;

/// Builds a workload's pod from its template.
pub(crate) fn pod(template: &Value, owner: &Entry, name: &str) -> Value {
    let mut metadata = json!({
        "name": name, "namespace": &*owner.reference.namespace, "ownerReferences": [owner_reference(owner)],
    });
    for field in ["labels", "annotations", "finalizers"] {
        if let Some(value) = template.pointer(&format!("/metadata/{field}")) {
            metadata[field] = value.clone();
        }
    }
    let spec = template.get("spec").cloned().unwrap_or_else(|| json!({}));
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

/// Returns the hash that identifies a template in names and labels. It depends on the collision count, so that a name
/// conflict can be resolved with a new name.
pub(crate) fn hash(template: &Value, collisions: i64) -> String {
    let template = template.to_string();
    encode(fnv::of_words([template.as_bytes(), &collisions.to_le_bytes()]), HASH_LENGTH)
}
