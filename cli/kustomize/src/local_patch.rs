//! Applies an API patch without a server, for kustomizations and for client-side dry runs.

use anyhow::{Context, Result};
use serde_json::Value;
use xebec_kinds::patch::{self, PatchKind};

/// Returns the object with the patch applied as the server would apply it.
pub fn patched(object: &Value, format: PatchKind, patch: &Value) -> Result<Value> {
    let patched = match format {
        PatchKind::Json => patch::json::apply(object, patch),
        PatchKind::Merge => patch::merge::apply(object, patch),
        PatchKind::Strategic => {
            let text = |field: &str| object[field].as_str().unwrap_or_default();
            let (version, kind) = (text("apiVersion"), text("kind"));
            let known = xebec_kinds::kinds::find_api_version(version, kind);
            let known = known.with_context(|| {
                format!("strategic merge patch is not supported for {version} {kind} locally, try --type merge")
            })?;
            patch::apply(known, format, object, patch)
        }
    };
    Ok(patched?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn deployment(containers: Value) -> Value {
        let template = json!({"spec": {"containers": containers}});
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"template": template}})
    }

    #[test]
    fn each_patch_type_treats_lists_differently() {
        let web = deployment(json!([{"name": "a", "image": "a:1"}, {"name": "b", "image": "b:1"}]));
        let check = |format, patch: &Value, expected: Value| {
            assert_eq!(patched(&web, format, patch).expect("the patch applies"), deployment(expected), "{format:?}");
        };
        let change = json!({"spec": {"template": {"spec": {"containers": [{"name": "b", "image": "b:2"}]}}}});
        check(PatchKind::Strategic, &change, json!([{"name": "a", "image": "a:1"}, {"name": "b", "image": "b:2"}]));
        check(PatchKind::Merge, &change, json!([{"name": "b", "image": "b:2"}]));
        let operation = json!([{"op": "remove", "path": "/spec/template/spec/containers/0"}]);
        check(PatchKind::Json, &operation, json!([{"name": "b", "image": "b:1"}]));
    }

    #[test]
    fn strategic_merge_is_rejected_for_custom_resources() {
        let object = json!({"apiVersion": "shop.example/v1", "kind": "Till"});
        assert!(patched(&object, PatchKind::Merge, &json!({"a": 1})).is_ok());
        let error =
            patched(&object, PatchKind::Strategic, &json!({})).expect_err("the merge strategy is unknown").to_string();
        assert!(error.contains("shop.example/v1 Till"), "{error}");
    }
}
