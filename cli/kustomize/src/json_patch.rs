//! JSON patches as kustomize applies them, which allows more than RFC 6902: negative list indexes, a missing `value`,
//! and any text before the first slash of a path.

use anyhow::{anyhow, ensure};
use serde_json::{Value, json};
use xebec_kinds::patch::PatchKind;
use xebec_model::encoding::decode::MAX_BYTES;

use crate::local_patch::patched;

pub(crate) fn apply(object: &Value, operations: &[Value]) -> anyhow::Result<Value> {
    if let Ok(after) = patched(object, PatchKind::Json, &json!(operations)) {
        return Ok(after);
    }
    let mut after = object.clone();
    let mut copied = 0;
    for (index, operation) in operations.iter().enumerate() {
        let operation = standardized(operation, &after);
        let source = operation["from"].as_str().and_then(|from| after.pointer(from));
        copied += source.map_or(0, |source| source.to_string().len());
        ensure!(copied <= MAX_BYTES, "a JSON patch may copy or move at most {MAX_BYTES} bytes");
        after = patched(&after, PatchKind::Json, &json!([operation])).map_err(|error| {
            let problem = error.to_string().replace("operation 0 ", &format!("operation {index} "));
            anyhow!("{problem} (op {}, path {})", operation["op"], operation["path"])
        })?;
    }
    Ok(after)
}

fn standardized(operation: &Value, object: &Value) -> Value {
    let Value::Object(mut fields) = operation.clone() else { return operation.clone() };
    fields.entry("value").or_insert(Value::Null);
    for field in ["path", "from"] {
        if let Some(Value::String(path)) = fields.get_mut(field)
            && path.contains('/')
        {
            *path = pointer(path, object, operation["op"] == "add");
        }
    }
    let source = fields.get("from").and_then(Value::as_str).filter(|from| object.pointer(from).is_none());
    let parent = source.and_then(|from| object.pointer(from.rsplit_once('/')?.0));
    if operation["op"] == "copy" && parent.is_some_and(Value::is_object) {
        return json!({"op": "add", "path": fields.get("path"), "value": null});
    }
    Value::Object(fields)
}

/// Returns the standard form of a path. With `inserts`, a final `-1` is the position after the last item.
fn pointer(path: &str, object: &Value, inserts: bool) -> String {
    let mut pointer = String::new();
    let mut parts = path.split('/').skip(1).peekable();
    while let Some(part) = parts.next() {
        let length = object.pointer(&pointer).and_then(Value::as_array).map(Vec::len);
        let end = length.map(|length| length + usize::from(inserts && parts.peek().is_none()));
        let index = part.strip_prefix('-').and_then(|back| end?.checked_sub(back.parse().ok()?));
        // A tilde that starts no escape is literal.
        let name = part.replace('~', "~0").replace("~01", "~1").replace("~00", "~0");
        pointer.push('/');
        pointer.push_str(&index.map_or(name, |index| index.to_string()));
    }
    pointer
}
