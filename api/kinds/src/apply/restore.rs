//! Takes a change of ownership back together with its values, so that the next apply gives exactly its manifest.

use serde_json::Value;

use super::managers::{ManagedFields, ManagedFieldsEntry};

/// An update by this field manager takes no fields. They stay with the owners that it submits.
pub const RESTORING_MANAGER: &str = "xebec-restore";

/// Returns the `current` list of `managedFields` without the change from `before` to `after`.
pub fn owners_without_change(before: &Value, after: &Value, current: &Value) -> Value {
    let [before, after, mut owners] =
        [before, after, current].map(|list| ManagedFields::decode(Some(list)).unwrap_or_default());
    for entry in after.entries().iter().chain(before.entries()) {
        let [had, got, has] =
            [&before, &after, &owners].map(|all| all.fields_of(&entry.manager).cloned().unwrap_or_default());
        let mut fields = has.difference(&got.difference(&had));
        fields.union(had.difference(&got));
        if fields != has {
            owners.set(ManagedFieldsEntry { fields, ..entry.clone() });
        }
    }
    owners.encode()
}

/// Whether `managedFields` show a status that was written with the object. Its kind then has no status subresource.
pub fn is_status_data(managers: &Value) -> bool {
    let mut entries = managers.as_array().into_iter().flatten();
    entries.any(|entry| entry["subresource"].is_null() && entry["fieldsV1"]["f:status"].is_object())
}
