//! JSON patch (RFC 6902), with limits.
//!
//! A small patch can produce a huge result: each `copy` can double the size or depth of the object. Operations are
//! therefore applied one at a time, and the cost of each is checked first.

use json_patch::{AddOperation, Patch, PatchOperation};
use serde_json::Value;
use xebec_model::encoding::decode::{MAX_BYTES, MAX_DEPTH};
use xebec_model::status::{Reason, Status};

/// Maximum number of operations in one patch.
pub const MAX_OPERATIONS: usize = 10_000;

/// Maximum number of values that one patch may move, counted once per move. A move takes time proportional to
/// everything it contains.
pub const MAX_MOVED: usize = 4 << 20;

/// Applies a list of operations atomically.
pub fn apply(object: &Value, patch: &Value) -> Result<Value, Status> {
    let count = patch.as_array().map_or(0, Vec::len);
    if count > MAX_OPERATIONS {
        let message = format!("a JSON patch may have {MAX_OPERATIONS} operations, and this one has {count}");
        return Err(Status::new(Reason::RequestEntityTooLarge, message));
    }
    let Patch(operations) = serde::Deserialize::deserialize(patch).map_err(|error| malformed(patch, &error))?;
    let mut out = object.clone();
    let mut budget = Budget::default();
    for (index, operation) in operations.into_iter().enumerate() {
        let Some(operation) = lenient(operation, &out) else { continue };
        budget.spend(&operation, &out)?;
        json_patch::patch(&mut out, &[operation])
            .map_err(|e| Status::new(Reason::Invalid, format!("operation {index} of the JSON patch: {}", e.kind)))?;
    }
    Ok(out)
}

/// Returns Invalid if the patch is a list of objects, and BadRequest if it does not even have that form.
fn malformed(patch: &Value, error: &serde_json::Error) -> Status {
    let is_list = patch.as_array().is_some_and(|operations| operations.iter().all(Value::is_object));
    let reason = if is_list { Reason::Invalid } else { Reason::BadRequest };
    Status::new(reason, format!("malformed JSON patch: {error}"))
}

/// Treats a missing member as null, as Kubernetes does. A `test` for null then succeeds, which clients use to add the
/// first finalizer, and `replace` works, which snapshot controllers use for annotations. Returns `None` if there is
/// nothing to do.
fn lenient(operation: PatchOperation, object: &Value) -> Option<PatchOperation> {
    let is_absent = |path: &str| {
        let parent = path.rsplit_once('/').and_then(|(parent, _)| object.pointer(parent));
        object.pointer(path).is_none() && parent.is_some_and(Value::is_object)
    };
    match operation {
        PatchOperation::Test(test) if test.value.is_null() && is_absent(test.path.as_str()) => None,
        PatchOperation::Replace(replace) if is_absent(replace.path.as_str()) => {
            Some(PatchOperation::Add(AddOperation { path: replace.path, value: replace.value }))
        }
        operation => Some(operation),
    }
}

/// The cost of a patch's operations so far.
#[derive(Default)]
struct Budget {
    copied_bytes: usize,
    moved_values: usize,
}

impl Budget {
    /// Charges for an operation before it is applied. Fails if the result would be too deep or too large, or take too
    /// long.
    fn spend(&mut self, operation: &PatchOperation, object: &Value) -> Result<(), Status> {
        let at = |pointer: &str| object.pointer(pointer).unwrap_or(&Value::Null);
        let (path, value) = match operation {
            PatchOperation::Add(op) => (op.path.as_str(), &op.value),
            PatchOperation::Replace(op) => (op.path.as_str(), &op.value),
            PatchOperation::Move(op) => (op.path.as_str(), at(op.from.as_str())),
            PatchOperation::Copy(op) => (op.path.as_str(), at(op.from.as_str())),
            PatchOperation::Remove(_) | PatchOperation::Test(_) => return Ok(()),
        };
        let (depth, values) = measure(value);
        if path.matches('/').count() + depth > MAX_DEPTH {
            return Err(Status::bad_request(format!("the JSON patch nests deeper than {MAX_DEPTH} levels")));
        }
        self.moved_values += values;
        if let PatchOperation::Copy(_) = operation {
            self.copied_bytes += value.to_string().len();
        }
        if self.copied_bytes > MAX_BYTES || self.moved_values > MAX_MOVED {
            let message =
                format!("a JSON patch may copy at most {MAX_BYTES} bytes and move at most {MAX_MOVED} values in total");
            return Err(Status::new(Reason::RequestEntityTooLarge, message));
        }
        Ok(())
    }
}

/// Returns the depth of a value and the number of values in it, including itself.
fn measure(value: &Value) -> (usize, usize) {
    let inner: Vec<(usize, usize)> = match value {
        Value::Array(items) => items.iter().map(measure).collect(),
        Value::Object(map) => map.values().map(measure).collect(),
        _ => return (0, 1),
    };
    let depth = inner.iter().map(|(depth, _)| depth + 1).max().unwrap_or(1);
    (depth, 1 + inner.iter().map(|(_, values)| values).sum::<usize>())
}
