//! Fields that have no manager, and fields that an apply to a given subresource may not change.

use std::sync::LazyLock;

use serde_json::Value;
use xebec_model::kinds::Subresource;

use super::path_set::PathSet;
use crate::kind::Kind;

/// Returns the identity fields and system-maintained metadata, which have no manager.
pub(super) fn unowned() -> &'static PathSet {
    static UNOWNED: LazyLock<PathSet> = LazyLock::new(|| {
        let mut unowned: PathSet = [["apiVersion"], ["kind"], ["metadata"]].into_iter().collect();
        let metadata = [
            "name",
            "namespace",
            "creationTimestamp",
            "selfLink",
            "uid",
            "generation",
            "managedFields",
            "resourceVersion",
        ];
        unowned.union(metadata.map(|field| ["metadata", field]).into_iter().collect());
        unowned
    });
    &UNOWNED
}

/// Drops the fields that a write to `subresource` cannot change: the status for the main resource, or everything else
/// for the status subresource.
pub(super) fn reset(kind: &Kind, subresource: Option<Subresource>, config: &mut Value) {
    let Some(fields) = config.as_object_mut() else { return };
    if subresource != Some(Subresource::Status) {
        if kind.has(Subresource::Status) {
            fields.remove("status");
        }
        return;
    }
    fields.retain(|field, _| matches!(field.as_str(), "apiVersion" | "kind" | "metadata" | "status"));
    if let Some(metadata) = fields.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("ownerReferences");
    }
}
