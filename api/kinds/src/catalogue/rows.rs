//! Builds kind table rows from a CRD.
//!
//! Like the rows of built-in kinds, they live for the life of the process. They are interned, so an identical CRD
//! reuses its rows. Memory use is therefore bounded by the distinct CRDs that the process has seen, which [`MAX_BYTES`]
//! limits.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use serde_json::Value;
use xebec_model::kinds::{KindDescriptor, Scope, Subresource};
use xebec_model::meta::conditions;
use xebec_model::value::{list, text};

use crate::columns::{Cell, Column};
use crate::custom::{CustomResourceInfo, JsonPath};
use crate::kind::{Kind, StoredAs};

/// Maximum total size of the distinct CRD specs that a process interns. The rows use about ten times as much memory.
pub const MAX_BYTES: usize = 64 << 20;

/// The kind table rows of one CRD.
pub struct Rows {
    /// One row per served version, preferred version first.
    pub served: Vec<&'static Kind>,
    /// The storage version.
    pub stored: &'static Kind,
}

/// The error when the process has reached its limit of distinct CRDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this server has loaded more than {MAX_BYTES} bytes of distinct CustomResourceDefinitions since it \
     started; restart it"
)]
pub struct InternLimitError;

struct Interned {
    rows: BTreeMap<String, &'static Rows>,
    bytes: usize,
}

static INTERNED: Mutex<Interned> = Mutex::new(Interned { rows: BTreeMap::new(), bytes: 0 });

/// Returns the rows of a CRD, or `None` if it does not pass [`crate::custom::check`]. An established CRD uses its
/// accepted names.
pub fn rows(definition: &Value) -> Result<Option<&'static Rows>, InternLimitError> {
    let mut spec = definition.get("spec").cloned().unwrap_or_default();
    if conditions::is_true(definition, "Established")
        && let Some(accepted) = definition.pointer("/status/acceptedNames")
    {
        spec["names"] = accepted.clone();
    }
    let text = spec.to_string();
    let mut interned = INTERNED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(rows) = interned.rows.get(&text) {
        return Ok(Some(rows));
    }
    if interned.bytes + text.len() > MAX_BYTES {
        return Err(InternLimitError);
    }
    let Some(rows) = RowBuilder { spec: &spec }.rows() else { return Ok(None) };
    let rows: &'static Rows = Box::leak(Box::new(rows));
    interned.bytes += text.len();
    interned.rows.insert(text, rows);
    Ok(Some(rows))
}

struct RowBuilder<'a> {
    spec: &'a Value,
}

impl RowBuilder<'_> {
    fn rows(&self) -> Option<Rows> {
        let mut versions: Vec<&Value> = list(self.spec, "/versions").iter().collect();
        versions.sort_by_key(|version| Reverse(priority(text(version, "/name").unwrap_or_default())));
        let is_stored = |version: &&&Value| version["storage"] == true;
        let stored = *versions.iter().find(is_stored)?;
        let stored_row = leak(self.row(stored, None)?);
        let storage: &'static StoredAs = leak(StoredAs { kind: stored_row, read: |_| {}, write: |_| {} });
        let mut served = Vec::new();
        for version in versions.iter().filter(|version| version["served"] == true) {
            served.push(if std::ptr::eq(*version, stored) {
                stored_row
            } else {
                leak(self.row(version, Some(storage))?)
            });
        }
        Some(Rows { served, stored: stored_row })
    }

    fn row(&self, version: &Value, storage_version: Option<&'static StoredAs>) -> Option<Kind> {
        let name = |pointer: &str| leaked(text(self.spec, pointer).unwrap_or_default());
        let custom = leak(CustomResourceInfo::new(version, self.conversion())?);
        let descriptor = leak(KindDescriptor {
            group: name("/group"),
            version: leaked(text(version, "/name")?),
            kind: name("/names/kind"),
            list_kind: name("/names/listKind"),
            plural: name("/names/plural"),
            singular: name("/names/singular"),
            short_names: self.words("/names/shortNames"),
            categories: self.words("/names/categories"),
            scope: if self.spec["scope"] == "Cluster" { Scope::Cluster } else { Scope::Namespaced },
            subresources: subresources(version),
            stored_as: storage_version.map(|storage| storage.kind.descriptor),
            ..KindDescriptor::BASE
        });
        Some(Kind {
            generation: true,
            needs_version: true,
            deprecation: self.deprecation(version).map(|warning| leaked(&warning)),
            columns: columns(version),
            strategy: custom,
            custom: Some(custom),
            kept_as: storage_version,
            ..Kind::new(descriptor)
        })
    }

    fn conversion(&self) -> Option<&'static Value> {
        let webhook = self.spec.pointer("/conversion/webhook").cloned();
        let webhook = webhook.filter(|_| text(self.spec, "/conversion/strategy") == Some("Webhook"));
        webhook.map(|webhook| leak(webhook) as &Value)
    }

    /// Returns the deprecation warning: the CRD's own text, or a default that suggests the highest served,
    /// non-deprecated version if it is newer.
    fn deprecation(&self, version: &Value) -> Option<String> {
        if version["deprecated"] != true {
            return None;
        }
        if let Some(warning) = text(version, "/deprecationWarning") {
            return Some(warning.to_owned());
        }
        let (group, kind) = (text(self.spec, "/group")?, text(self.spec, "/names/kind")?);
        let version_name = text(version, "/name")?;
        let is_current = |other: &&Value| other["served"] == true && other["deprecated"] != true;
        let names = list(self.spec, "/versions").iter().filter(is_current).filter_map(|other| text(other, "/name"));
        let better = names.filter(|name| priority(name) > priority(version_name)).max_by_key(|name| priority(name));
        let suggestion = better.map(|name| format!("; use {group}/{name} {kind}")).unwrap_or_default();
        Some(format!("{group}/{version_name} {kind} is deprecated{suggestion}"))
    }

    fn words(&self, pointer: &str) -> &'static [&'static str] {
        let strings = list(self.spec, pointer).iter().filter_map(Value::as_str).map(leaked);
        strings.collect::<Vec<_>>().leak()
    }
}

fn leak<T>(value: T) -> &'static T {
    Box::leak(Box::new(value))
}

fn leaked(text: &str) -> &'static str {
    text.to_owned().leak()
}

/// The sort key for version priority: `v2` over `v1`, both over `v1beta2`, that over `v1alpha1`, and all of these over
/// other names, whose keys sort in reverse alphabetical order.
fn priority(version: &str) -> (bool, u8, u64, u64, Reverse<String>) {
    let other = (false, 0, 0, 0, Reverse(version.to_owned()));
    let Some(rest) = version.strip_prefix('v') else { return other };
    let (major, stage, minor) = match (rest.split_once("beta"), rest.split_once("alpha")) {
        (Some((major, minor)), _) => (major, 1, minor),
        (_, Some((major, minor))) => (major, 0, minor),
        _ => (rest, 2, "0"),
    };
    match (major.parse(), minor.parse()) {
        (Ok(major), Ok(minor)) => (true, stage, major, minor, Reverse(String::new())),
        _ => other,
    }
}

fn subresources(version: &Value) -> &'static [Subresource] {
    let has = |pointer: &str| version.pointer(pointer).is_some();
    match (has("/subresources/status"), has("/subresources/scale")) {
        (true, true) => &[Subresource::Status, Subresource::Scale],
        (true, false) => &[Subresource::Status],
        (false, true) => &[Subresource::Scale],
        (false, false) => &[],
    }
}

/// Returns the name column followed by the CRD's printer columns, or nothing if it defines none.
fn columns(version: &Value) -> &'static [Column] {
    let listed = list(version, "/additionalPrinterColumns");
    let mut columns: Vec<Column> = listed.iter().filter_map(column).collect();
    if !columns.is_empty() {
        columns.insert(0, Column::NAME);
    }
    columns.leak()
}

fn column(listed: &Value) -> Option<Column> {
    let word = |pointer: &str| leaked(text(listed, pointer).unwrap_or_default());
    let path = leak(JsonPath::parse_column(text(listed, "/jsonPath")?).ok()?);
    let wide = listed["priority"].as_i64().unwrap_or_default();
    Some(Column {
        name: word("/name"),
        data_type: word("/type"),
        format: word("/format"),
        priority: u8::try_from(wide.clamp(0, i64::from(u8::MAX))).unwrap_or_default(),
        description: word("/description"),
        cell: Cell::At(path),
    })
}

#[cfg(test)]
mod tests {
    use super::priority;

    #[test]
    fn versions_sort_by_kubernetes_priority() {
        let mut versions = ["v1alpha1", "foo", "v1", "v2beta1", "v10", "v1beta2", "bar", "v2"];
        versions.sort_by_key(|version| std::cmp::Reverse(priority(version)));
        assert_eq!(versions, ["v10", "v2", "v1", "v2beta1", "v1beta2", "v1alpha1", "bar", "foo"]);
    }
}
