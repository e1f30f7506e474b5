//! `metadata.managedFields`: the owner of each field of an object.

use std::cmp::Ordering;

use serde_json::{Map, Value, json};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::value;

use super::path_set::PathSet;

/// Maximum number of Update entries. Beyond it, the oldest are merged.
pub const MAX_UPDATE_MANAGERS: usize = 10;
/// The manager name given to merged entries.
pub const ANCIENT_CHANGES: &str = "ancient-changes";
/// Maximum length of a manager name, in bytes.
pub const MAX_MANAGER_NAME_LEN: usize = 128;
/// The only supported field set format.
const FIELDS_TYPE: &str = "FieldsV1";

/// The kind of write through which a manager owns fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Apply,
    Update,
}

impl Operation {
    fn as_str(self) -> &'static str {
        match self {
            Self::Apply => "Apply",
            Self::Update => "Update",
        }
    }
}

/// The identity of a field manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manager {
    /// The name chosen by the client.
    pub name: String,
    pub operation: Operation,
    /// The API version of the write.
    pub api_version: String,
    /// Empty for the main resource.
    pub subresource: String,
}

impl Manager {
    /// Whether both are the same manager. The API version is ignored for appliers, so that their previous configuration
    /// is always found.
    pub fn is(&self, other: &Self) -> bool {
        let version = self.operation == Operation::Apply || self.api_version == other.api_version;
        version && self.name == other.name && self.operation == other.operation && self.subresource == other.subresource
    }
}

/// The fields owned by one manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagedFieldsEntry {
    pub manager: Manager,
    /// When the manager last took over fields or applied a change, in RFC 3339 format.
    pub time: Option<String>,
    pub fields: PathSet,
}

/// All ownership entries of an object. No entry is empty, and each manager has at most one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManagedFields(pub(super) Vec<ManagedFieldsEntry>);

impl ManagedFields {
    /// Returns the entries in no particular order.
    pub fn entries(&self) -> &[ManagedFieldsEntry] {
        &self.0
    }

    /// Returns the fields that `manager` owns.
    pub fn fields_of(&self, manager: &Manager) -> Option<&PathSet> {
        self.0.iter().find(|entry| entry.manager.is(manager)).map(|entry| &entry.fields)
    }

    /// Returns the fields owned by any manager.
    pub(super) fn all(&self) -> PathSet {
        let mut union = PathSet::default();
        self.0.iter().for_each(|entry| union.union(entry.fields.clone()));
        union
    }

    /// Replaces a manager's entry. An empty field set removes it.
    pub(super) fn set(&mut self, entry: ManagedFieldsEntry) {
        self.0.retain(|other| !other.manager.is(&entry.manager));
        if !entry.fields.is_empty() {
            self.0.push(entry);
        }
    }

    /// Removes `paths` from every manager other than `except`.
    pub(super) fn disown(&mut self, paths: &PathSet, except: Option<&Manager>) {
        if paths.is_empty() {
            return;
        }
        for entry in self.0.iter_mut().filter(|entry| except.is_none_or(|except| !entry.manager.is(except))) {
            entry.fields.subtract(paths);
        }
        self.0.retain(|entry| !entry.fields.is_empty());
    }

    /// Merges the oldest Update entries until their number is within the limit.
    pub(super) fn cap_update_entries(&mut self) {
        self.0.sort_by(order);
        while self.updates().count() > MAX_UPDATE_MANAGERS {
            let Some((oldest, next)) = self.oldest_of_one_version() else { return };
            let next = self.0.remove(next);
            let ancient = &mut self.0[oldest];
            ancient.fields.union(next.fields);
            ancient.time = next.time;
            ancient.manager = Manager { name: ANCIENT_CHANGES.to_owned(), subresource: String::new(), ..next.manager };
            self.0.sort_by(order);
        }
    }

    fn updates(&self) -> impl Iterator<Item = (usize, &ManagedFieldsEntry)> {
        self.0.iter().enumerate().filter(|(_, entry)| entry.manager.operation == Operation::Update)
    }

    /// Returns the two oldest entries that can be merged. Entries for different API versions are never merged.
    fn oldest_of_one_version(&self) -> Option<(usize, usize)> {
        self.updates().find_map(|(index, entry)| {
            let same_version = |other: &ManagedFieldsEntry| other.manager.api_version == entry.manager.api_version;
            // There is only one entry for merged changes; if it exists, merge into it.
            let bucket =
                self.updates().find(|(_, e)| same_version(e) && e.manager.name == ANCIENT_CHANGES).map(|(i, _)| i);
            let first = bucket.unwrap_or(index);
            let next = self.updates().find(|(other, e)| *other != first && same_version(e))?.0;
            Some((first, next))
        })
    }

    /// Encodes the entries as `metadata.managedFields`.
    pub fn encode(&self) -> Value {
        self.in_order().into_iter().map(encode_entry).collect()
    }

    /// Whether both contain the same entries.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.in_order() == other.in_order()
    }

    fn in_order(&self) -> Vec<&ManagedFieldsEntry> {
        let mut entries: Vec<&ManagedFieldsEntry> = self.0.iter().collect();
        entries.sort_by(|a, b| order(a, b));
        entries
    }

    /// Decodes `metadata.managedFields`. A missing list is treated as empty.
    pub fn decode(list: Option<&Value>) -> Result<Self, FieldErrors> {
        let (mut out, mut errors) = (Self::default(), FieldErrors::new());
        let path = FieldPath::new("metadata.managedFields");
        for (index, item) in list.and_then(Value::as_array).into_iter().flatten().enumerate() {
            match decode_entry(&path.index(index), item) {
                Ok(entry) => out.join(entry),
                Err(error) => errors.push(error),
            }
        }
        if errors.is_empty() { Ok(out) } else { Err(errors) }
    }

    fn join(&mut self, entry: ManagedFieldsEntry) {
        match self.0.iter_mut().find(|other| other.manager.is(&entry.manager)) {
            Some(other) => other.fields.union(entry.fields),
            None => self.set(entry),
        }
    }
}

/// The serialization order: Apply entries first, then by time.
fn order(a: &ManagedFieldsEntry, b: &ManagedFieldsEntry) -> Ordering {
    fn key(entry: &ManagedFieldsEntry) -> (Operation, Option<&str>, [&str; 3]) {
        let Manager { name, operation, api_version, subresource } = &entry.manager;
        (*operation, entry.time.as_deref(), [name, api_version, subresource])
    }
    key(a).cmp(&key(b))
}

fn encode_entry(entry: &ManagedFieldsEntry) -> Value {
    let mut out = json!({
        "apiVersion": entry.manager.api_version, "manager": entry.manager.name,
        "operation": entry.manager.operation.as_str(), "fieldsType": FIELDS_TYPE,
    });
    // Inside `json!`, the tree would be copied.
    out["fieldsV1"] = entry.fields.encode();
    if !entry.manager.subresource.is_empty() {
        out["subresource"] = json!(entry.manager.subresource);
    }
    if let Some(time) = &entry.time {
        out["time"] = json!(time);
    }
    out
}

fn decode_entry(path: &FieldPath, item: &Value) -> Result<ManagedFieldsEntry, FieldError> {
    let text = |key: &str| value::text(item, &format!("/{key}")).unwrap_or_default().to_owned();
    let operation = match text("operation").as_str() {
        "Apply" => Operation::Apply,
        "Update" => Operation::Update,
        other => return Err(FieldError::invalid(&path.child("operation"), other, "must be `Apply` or `Update`")),
    };
    if !matches!(text("fieldsType").as_str(), "" | FIELDS_TYPE) {
        return Err(FieldError::invalid(&path.child("fieldsType"), text("fieldsType"), "must be `FieldsV1`"));
    }
    if let Some(reason) = manager_name_error(&text("manager")) {
        return Err(FieldError::invalid(&path.child("manager"), text("manager"), reason));
    }
    let empty = Value::Object(Map::new());
    let fields = item.get("fieldsV1").filter(|fields| !fields.is_null()).unwrap_or(&empty);
    let fields = PathSet::decode(fields).map_err(|reason| FieldError::invalid(&path.child("fieldsV1"), "", reason))?;
    let manager =
        Manager { name: text("manager"), operation, api_version: text("apiVersion"), subresource: text("subresource") };
    Ok(ManagedFieldsEntry { manager, time: Some(text("time")).filter(|time| !time.is_empty()), fields })
}

/// Validates a manager name and returns the problem, if any.
pub fn manager_name_error(name: &str) -> Option<String> {
    if name.len() > MAX_MANAGER_NAME_LEN {
        return Some(format!("may not be longer than {MAX_MANAGER_NAME_LEN} bytes"));
    }
    name.chars().any(char::is_control).then(|| "should only contain printable characters".to_owned())
}

/// Whether the client requests an ownership reset, by sending an empty list or a single empty entry.
pub(super) fn is_reset(list: &Value) -> bool {
    match list.as_array().map(Vec::as_slice) {
        Some([]) => true,
        Some([only]) => only.as_object().is_some_and(Map::is_empty),
        _ => false,
    }
}
