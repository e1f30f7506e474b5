//! Removes defaults that exclude a newly applied value, as client-side apply does with `$retainKeys`. No manager owns a
//! default, so pruning would keep it and the object would be invalid.

use serde_json::Value;
use xebec_model::pod::template_pointer;
use xebec_model::value::list;

use crate::kind::Kind;

pub(super) fn drop_excluded_defaults(kind: &Kind, config: &Value, object: &mut Value) {
    let Some(template) = template_pointer(kind) else { return };
    let strategy = &config["spec"]["strategy"];
    if strategy["type"] == "Recreate" && strategy.get("rollingUpdate").is_none() {
        remove(object.pointer_mut("/spec/strategy"), "rollingUpdate");
    }
    let pointer = format!("{template}/spec/volumes");
    for volume in object.pointer_mut(&pointer).and_then(Value::as_array_mut).into_iter().flatten() {
        let has_two_sources = volume.as_object().is_some_and(|fields| fields.len() > 2);
        let replaces = |applied: &Value| applied["name"] == volume["name"] && applied.get("emptyDir").is_none();
        if has_two_sources && list(config, &pointer).iter().any(replaces) {
            remove(Some(volume), "emptyDir");
        }
    }
}

fn remove(parent: Option<&mut Value>, field: &str) {
    if let Some(Value::Object(fields)) = parent {
        fields.remove(field);
    }
}
