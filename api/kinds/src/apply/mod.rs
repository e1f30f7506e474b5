//! Server-side apply: field ownership and merging.
//!
//! Every write records its field manager in `metadata.managedFields` ([`track`]). An applier sends its full intent for
//! an object ([`apply`]): the fields it specifies are set, the fields it previously specified but now omits are removed
//! unless another manager owns them, and fields owned by other managers change only with force. Ownership is tracked
//! per leaf, and the schema defines what a leaf is:
//!
//! ```text
//!  value + schema ──▶ TypeRef (merge strategy) ──▶ owned    fields that a configuration owns
//!                                              ├─▶ compare  fields that a write changed
//!                                              ├─▶ merge    configuration merged into the object
//!                                              └─▶ prune    fields that are no longer applied
//!        PathSet ◀──▶ fieldsV1                     ManagedFields ◀──▶ metadata.managedFields
//! ```
//!
//! Traversals recurse to the depth of the value, which the decoder limits. They only need a schema, so custom resources
//! need no special case.

mod compare;
mod conflict;
mod element;
mod exclusive;
mod last_applied;
mod list;
mod managers;
mod merge;
mod owned;
mod path_set;
mod prune;
mod restore;
mod system;
mod type_ref;

pub use compare::{Difference, compare};
pub use conflict::Conflict;
pub use element::{Element, display};
pub use last_applied::LAST_APPLIED;
pub use managers::{
    ANCIENT_CHANGES, MAX_MANAGER_NAME_LEN, MAX_UPDATE_MANAGERS, ManagedFields, ManagedFieldsEntry, Manager, Operation,
    manager_name_error,
};
pub use merge::merge;
pub use owned::{Malformed, owned};
pub use path_set::{Node, PathSet};
pub use prune::prune;
pub use restore::{RESTORING_MANAGER, is_status_data, owners_without_change};
use serde_json::Value;
pub use type_ref::TypeRef;
use xebec_model::field::FieldErrors;
use xebec_model::kinds::Subresource;
use xebec_model::status::Status;
use xebec_model::value;

use crate::kind::Kind;

/// The name of [`TypeRef`] in 0.1.0.
pub type Place<'a> = TypeRef<'a>;
/// The name of [`ManagedFieldsEntry`] in 0.1.0.
pub type Entry = ManagedFieldsEntry;

/// The field manager, subresource and time of a write.
#[derive(Clone, Copy, Debug)]
pub struct Writer<'a> {
    /// The field manager's name.
    pub manager: &'a str,
    /// `None` for a write to the main resource.
    pub subresource: Option<Subresource>,
    /// The current time, in RFC 3339 format.
    pub now: &'a str,
}

impl Writer<'_> {
    fn identity(&self, kind: &Kind, operation: Operation) -> Manager {
        Manager {
            name: self.manager.to_owned(),
            operation,
            api_version: kind.api_version(),
            subresource: self.subresource.map_or("", Subresource::as_str).to_owned(),
        }
    }
}

/// Removes and returns `metadata.managedFields`.
pub fn take_managed_fields(object: &mut Value) -> Option<Value> {
    object.get_mut("metadata")?.as_object_mut()?.remove("managedFields")
}

/// Updates field ownership for a non-apply write: the writer becomes the sole owner of each field it changes.
///
/// Clients may edit `managedFields` in `new`; an empty list, or a single empty entry, resets all ownership. The result
/// is stored in `new`. Fails if the client's `managedFields` is invalid.
pub fn track(kind: &Kind, old: Option<&Value>, new: &mut Value, writer: &Writer<'_>) -> Result<(), FieldErrors> {
    let submitted = take_managed_fields(new);
    let stored = old.and_then(|old| old.pointer("/metadata/managedFields"));
    let mut managed = submitted_or_stored(submitted.as_ref(), stored)?;
    let empty = Value::Object(value::Object::new());
    let change = compare(TypeRef::of_kind(kind), old.unwrap_or(&empty), new);
    managed.disown(&change.removed, None);
    if writer.manager == RESTORING_MANAGER {
        put_managed_fields(new, &managed);
        return Ok(());
    }
    managed.disown(&change.taken, None);
    let mut taken = change.taken;
    taken.subtract(system::unowned());
    if writer.subresource.is_none() && kind.has(Subresource::Status) {
        taken.remove(&Element::field("status"));
    }
    if !taken.is_empty() {
        let manager = writer.identity(kind, Operation::Update);
        let mut fields = managed.fields_of(&manager).cloned().unwrap_or_default();
        fields.union(taken);
        managed.set(ManagedFieldsEntry { manager, time: Some(writer.now.to_owned()), fields });
        managed.cap_update_entries();
    }
    put_managed_fields(new, &managed);
    Ok(())
}

fn submitted_or_stored(submitted: Option<&Value>, stored: Option<&Value>) -> Result<ManagedFields, FieldErrors> {
    match submitted {
        Some(list) if managers::is_reset(list) => Ok(ManagedFields::default()),
        Some(list) if submitted != stored => {
            let managed = ManagedFields::decode(Some(list))?;
            Ok(if managed.entries().is_empty() { decode_stored(stored) } else { managed })
        }
        // Clients that are unaware of `managedFields` must not clear it by accident.
        _ => Ok(decode_stored(stored)),
    }
}

/// Decodes stored `managedFields`, which was validated when it was written.
fn decode_stored(stored: Option<&Value>) -> ManagedFields {
    ManagedFields::decode(stored).unwrap_or_default()
}

fn put_managed_fields(object: &mut Value, managed: &ManagedFields) {
    let Some(metadata) = value::child(object, "metadata").and_then(Value::as_object_mut) else { return };
    match managed.entries().is_empty() {
        true => drop(metadata.remove("managedFields")),
        false => drop(metadata.insert("managedFields".to_owned(), managed.encode())),
    }
}

/// Applies a configuration to an object, or to an empty object if none exists. The result includes the updated
/// `managedFields` but is otherwise untrusted: the registry checks, defaults and validates it.
///
/// Without `force`, changing fields owned by other managers fails with one cause per field.
pub fn apply(kind: &Kind, live: &Value, config: &Value, writer: &Writer<'_>, force: bool) -> Result<Value, Status> {
    let type_ref = TypeRef::of_kind(kind);
    let (mut live, mut config) = (live.clone(), config.clone());
    system::reset(kind, writer.subresource, &mut config);
    let stored = take_managed_fields(&mut live);
    let mut managed = decode_stored(stored.as_ref());
    let before = managed.clone();
    let applier = writer.identity(kind, Operation::Apply);
    let set = owned(type_ref, &config).map_err(|reason| typed_patch_error(kind, &config, &reason))?;

    let last = managed.fields_of(&applier).cloned().unwrap_or_default();
    let time = managed.entries().iter().find(|entry| entry.manager.is(&applier)).and_then(|entry| entry.time.clone());
    let fields = set.difference(system::unowned());
    managed.set(ManagedFieldsEntry { manager: applier.clone(), time, fields });
    let mut still_owned = managed.all();
    still_owned.union(set);
    let mut object = prune(type_ref, merge(type_ref, &live, &config), &last, &still_owned);
    exclusive::drop_excluded_defaults(kind, &config, &mut object);
    kind.canonicalize_values(&mut object);
    let change = compare(type_ref, &live, &object);
    if !force {
        let conflicts = conflict::conflicts(&managed, &applier, &change.taken);
        let conflicts = last_applied::drop_client_side_conflicts(type_ref, &live, writer.manager, conflicts);
        if !conflicts.is_empty() {
            return Err(conflict::conflict_error(&conflicts));
        }
    }
    managed.disown(&change.taken, Some(&applier));
    managed.disown(&change.removed, Some(&applier));
    kind.canonicalize(&mut object);
    last_applied::update_annotation(&mut object, writer.manager, &config);
    if object != live || !managed.is_same(&before) {
        set_timestamp(&mut managed, &applier, writer.now);
    }
    put_managed_fields(&mut object, &managed);
    Ok(object)
}

fn set_timestamp(managed: &mut ManagedFields, applier: &Manager, now: &str) {
    for entry in managed.0.iter_mut().filter(|entry| entry.manager.is(applier)) {
        entry.time = Some(now.to_owned());
    }
}

/// Returns the error for a configuration that does not match the schema of its kind.
pub fn typed_patch_error(kind: &Kind, config: &Value, reason: &dyn std::fmt::Display) -> Status {
    let text = |pointer: &str| value::text(config, pointer).unwrap_or_default();
    let (namespace, name) = (text("/metadata/namespace"), text("/metadata/name"));
    let subject = if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") };
    let kind = format!("{}, Kind={}", kind.api_version(), kind.kind);
    Status::bad_request(format!("failed to create typed patch object ({subject}; {kind}): {reason}"))
}
