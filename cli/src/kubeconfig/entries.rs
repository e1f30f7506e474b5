//! Operations on the clusters, contexts and users of a kubeconfig, and on their individual properties.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::contexts::{ContextError, KubeconfigFile, KubeconfigFiles};

/// One of the three lists in a kubeconfig.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind {
    Cluster,
    Context,
    User,
}

/// An error in setting or unsetting a property.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PropertyError {
    /// The property path is malformed.
    #[error(
        "invalid property {0:?}: expected current-context, clusters.NAME.FIELD, contexts.NAME.FIELD or \
         users.NAME.FIELD"
    )]
    Unknown(String),
    /// The entry has no scalar field of this name.
    #[error("a {kind} has no field {field:?}; valid fields: {}", known.join(", "))]
    Field {
        kind: &'static str,
        field: String,
        /// The valid fields.
        known: &'static [&'static str],
    },
    /// A `-data` field was given a raw value, such as a PEM certificate.
    #[error("{0} must be base64-encoded; use --set-raw-bytes to encode the value")]
    NotEncoded(String),
    #[error("{0} must be true or false")]
    NotBoolean(String),
    /// There is no entry of that name.
    #[error(transparent)]
    Missing(#[from] ContextError),
}

impl EntryKind {
    /// Returns the key of the list in the file.
    pub(super) fn list(self) -> &'static str {
        match self {
            EntryKind::Cluster => "clusters",
            EntryKind::Context => "contexts",
            EntryKind::User => "users",
        }
    }

    /// Returns the key of an entry's content, which is also the kind's name in messages.
    pub(crate) fn content(self) -> &'static str {
        match self {
            EntryKind::Cluster => "cluster",
            EntryKind::Context => "context",
            EntryKind::User => "user",
        }
    }

    /// Returns the scalar fields.
    fn fields(self) -> &'static [&'static str] {
        match self {
            EntryKind::Cluster => &[
                "server",
                "tls-server-name",
                "certificate-authority",
                "certificate-authority-data",
                "insecure-skip-tls-verify",
                "proxy-url",
                "disable-compression",
            ],
            EntryKind::Context => &["cluster", "user", "namespace"],
            EntryKind::User => &[
                "client-certificate",
                "client-certificate-data",
                "client-key",
                "client-key-data",
                "token",
                "tokenFile",
                "as",
                "as-uid",
                "username",
                "password",
            ],
        }
    }

    /// Splits a property path into the entry kind and the remainder.
    fn of(property: &str) -> Option<(EntryKind, &str)> {
        let (list, rest) = property.split_once('.')?;
        let entry_kind = [EntryKind::Cluster, EntryKind::Context, EntryKind::User]
            .into_iter()
            .find(|entry_kind| entry_kind.list() == list)?;
        Some((entry_kind, rest))
    }

    /// Splits `rest` into an entry name and a field. Names may contain dots; fields do not.
    fn split(self, rest: &str) -> Option<Result<(&str, &'static str), PropertyError>> {
        let (name, field) = rest.rsplit_once('.').filter(|(name, _)| !name.is_empty())?;
        let known = self.fields().iter().find(|known| **known == field);
        let unknown = || PropertyError::Field { kind: self.content(), field: field.to_owned(), known: self.fields() };
        Some(known.map(|field| (name, *field)).ok_or_else(unknown))
    }
}

impl KubeconfigFiles {
    /// Returns the sorted names of all entries of a kind.
    pub(crate) fn names(&self, entry_kind: EntryKind) -> BTreeSet<&str> {
        self.0.iter().flat_map(|source| source.list(entry_kind)).filter_map(|entry| entry["name"].as_str()).collect()
    }

    /// Returns the content of an entry, which is null if the entry has none.
    pub(crate) fn entry(&self, entry_kind: EntryKind, name: &str) -> Option<&Value> {
        let (file, index) = self.position(entry_kind, name)?;
        self.0.get(file)?.list(entry_kind).get(index).map(|entry| &entry[entry_kind.content()])
    }

    /// Returns the index of the file and the index in its list.
    pub(super) fn position(&self, entry_kind: EntryKind, name: &str) -> Option<(usize, usize)> {
        let position_in =
            |source: &KubeconfigFile| source.list(entry_kind).iter().position(|entry| entry["name"] == name);
        self.0.iter().enumerate().find_map(|(file, source)| Some((file, position_in(source)?)))
    }

    /// Updates fields of an entry, creating it in the first file if necessary. A null value removes the field. Returns
    /// whether the entry already existed.
    pub(crate) fn put(&mut self, entry_kind: EntryKind, name: &str, fields: &[(&str, Value)]) -> bool {
        let position = self.position(entry_kind, name);
        let (file, index) = position.unwrap_or((0, usize::MAX));
        let Some(source) = self.0.get_mut(file) else { return false };
        let list = source.list_mut(entry_kind);
        match list.get_mut(index) {
            Some(entry) => change(entry, entry_kind, fields),
            None => {
                let mut entry = json!({ "name": name, entry_kind.content(): {} });
                change(&mut entry, entry_kind, fields);
                list.push(entry);
            }
        }
        position.is_some()
    }

    /// Removes an entry. References to it are left in place.
    pub(crate) fn delete(&mut self, entry_kind: EntryKind, name: &str) -> Result<(), ContextError> {
        let missing = || ContextError::NotDeleted(entry_kind.content(), name.to_owned(), self.path().to_owned());
        let (file, index) = self.position(entry_kind, name).ok_or_else(missing)?;
        if let Some(source) = self.0.get_mut(file) {
            source.list_mut(entry_kind).remove(index);
        }
        Ok(())
    }

    /// Sets the property at a path such as `contexts.home.namespace`. With `is_raw`, the value is base64-encoded first.
    pub(crate) fn set(&mut self, property: &str, text: &str, is_raw: bool) -> Result<(), PropertyError> {
        if property == super::contexts::CURRENT_CONTEXT {
            self.set_current(text);
            return Ok(());
        }
        let unknown = || PropertyError::Unknown(property.to_owned());
        let (entry_kind, rest) = EntryKind::of(property).ok_or_else(unknown)?;
        let (name, field) = entry_kind.split(rest).ok_or_else(unknown)??;
        self.put(entry_kind, name, &[(field, value(field, text, is_raw)?)]);
        Ok(())
    }

    /// Removes the property or entry at a path.
    pub(crate) fn unset(&mut self, property: &str) -> Result<(), PropertyError> {
        if property == super::contexts::CURRENT_CONTEXT {
            self.0.iter_mut().for_each(|source| drop(source.config.remove(property)));
            return Ok(());
        }
        let unknown = || PropertyError::Unknown(property.to_owned());
        let (entry_kind, rest) = EntryKind::of(property).ok_or_else(unknown)?;
        if self.position(entry_kind, rest).is_some() {
            return Ok(self.delete(entry_kind, rest)?);
        }
        let (name, field) = entry_kind.split(rest).ok_or_else(unknown)??;
        if self.position(entry_kind, name).is_none() {
            return Err(ContextError::Missing { kind: entry_kind.content(), name: name.to_owned() }.into());
        }
        self.put(entry_kind, name, &[(field, Value::Null)]);
        Ok(())
    }
}

/// Converts a value to the form in which the file stores it.
fn value(field: &str, text: &str, is_raw: bool) -> Result<Value, PropertyError> {
    match field {
        _ if field.ends_with("-data") && is_raw => Ok(json!(STANDARD.encode(text))),
        _ if field.ends_with("-data") && STANDARD.decode(text).is_err() => {
            Err(PropertyError::NotEncoded(field.to_owned()))
        }
        "insecure-skip-tls-verify" | "disable-compression" => {
            text.parse::<bool>().map(Value::Bool).map_err(|_| PropertyError::NotBoolean(field.to_owned()))
        }
        _ => Ok(json!(text)),
    }
}

fn change(entry: &mut Value, entry_kind: EntryKind, fields: &[(&str, Value)]) {
    let Some(entry) = entry.as_object_mut() else { return };
    let content = entry.entry(entry_kind.content()).or_insert(Value::Null);
    if !content.is_object() {
        *content = json!({});
    }
    let Some(content) = content.as_object_mut() else { return };
    for (field, value) in fields {
        match value {
            Value::Null => drop(content.remove(*field)),
            value => drop(content.insert((*field).to_owned(), value.clone())),
        }
    }
}

impl KubeconfigFile {
    fn list(&self, entry_kind: EntryKind) -> &[Value] {
        self.config.get(entry_kind.list()).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
    }

    pub(super) fn list_mut(&mut self, entry_kind: EntryKind) -> &mut Vec<Value> {
        let list = self.config.entry(entry_kind.list()).or_insert(Value::Null);
        if !list.is_array() {
            *list = json!([]); // Go writes an empty list as `null`; any other type was rejected when the file was read.
        }
        list.as_array_mut().expect("the value was just set to an array")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources() -> KubeconfigFiles {
        let config = json!({
            "current-context": "home",
            "clusters": [{"name": "a.b", "cluster": {"server": "https://old"}}],
            "users": null,
        });
        KubeconfigFiles(vec![KubeconfigFile { path: "one".into(), config: config.as_object().cloned().unwrap() }])
    }

    #[test]
    fn set_writes_the_property_at_its_path() {
        let mut changed = sources();
        changed.set("clusters.a.b.server", "https://new", false).expect("the cluster exists");
        changed.set("users.jane.token", "abc", false).expect("the user is created");
        changed.set("users.jane.client-key-data", "key", true).expect("the value is encoded");
        changed.set("current-context", "away", false).expect("the context is set");
        assert_eq!(changed.entry(EntryKind::Cluster, "a.b"), Some(&json!({"server": "https://new"})));
        assert_eq!(changed.entry(EntryKind::User, "jane"), Some(&json!({"token": "abc", "client-key-data": "a2V5"})));
        assert_eq!(changed.current(), Some("away"));
    }

    #[test]
    fn invalid_property_or_value_is_explained() {
        let error_for =
            |property: &str, text: &str| sources().set(property, text, false).expect_err(property).to_string();
        assert!(error_for("clusters", "x").contains("clusters.NAME.FIELD"));
        assert!(error_for("contexts.home.colour", "x").contains("namespace"));
        assert!(error_for("users.jane.client-key-data", "no base64!").contains("--set-raw-bytes"));
        assert!(error_for("clusters.a.disable-compression", "maybe").contains("true or false"));
    }

    #[test]
    fn unset_removes_properties_and_entries() {
        let mut changed = sources();
        changed.unset("clusters.a.b.server").expect("the field exists");
        assert_eq!(changed.entry(EntryKind::Cluster, "a.b"), Some(&json!({})));
        changed.unset("clusters.a.b").expect("the cluster exists");
        changed.unset("current-context").expect("the key exists");
        assert_eq!((changed.names(EntryKind::Cluster).len(), changed.current()), (0, None));
        assert!(changed.unset("clusters.a.b.server").is_err());
    }
}
