//! Event in the `events.k8s.io` group: the same objects as core events, with different field names.

use serde_json::{Map, Value};
use xebec_model::kinds as descriptors;
use xebec_model::value::text;

use super::EVENT;
use crate::kind::{Kind, StoredAs};

pub static EVENT_V1: Kind = Kind {
    selectable,
    kept_as: Some(&StoredAs { kind: &EVENT, read: from_core, write: to_core }),
    ..Kind::new(&descriptors::EVENT_V1)
};

fn selectable(stored: &Value) -> Vec<(&'static str, String)> {
    const FIELDS: [(&str, &str); 10] = [
        ("regarding.kind", "/involvedObject/kind"),
        ("regarding.namespace", "/involvedObject/namespace"),
        ("regarding.name", "/involvedObject/name"),
        ("regarding.uid", "/involvedObject/uid"),
        ("regarding.apiVersion", "/involvedObject/apiVersion"),
        ("regarding.resourceVersion", "/involvedObject/resourceVersion"),
        ("regarding.fieldPath", "/involvedObject/fieldPath"),
        ("reason", "/reason"),
        ("reportingController", "/reportingComponent"),
        ("type", "/type"),
    ];
    FIELDS.iter().map(|(name, at)| (*name, text(stored, at).unwrap_or_default().to_owned())).collect()
}

/// Renamed fields: the name in the core group, and the name in this group.
const RENAMED_FIELDS: [(&str, &str); 7] = [
    ("involvedObject", "regarding"),
    ("message", "note"),
    ("reportingComponent", "reportingController"),
    ("source", "deprecatedSource"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("count", "deprecatedCount"),
];

fn from_core(event: &mut Value) {
    RENAMED_FIELDS.iter().for_each(|(core, new_name)| rename(event, core, new_name));
}

fn to_core(event: &mut Value) {
    RENAMED_FIELDS.iter().for_each(|(core, new_name)| rename(event, new_name, core));
    if let Some(map) = event.as_object_mut() {
        map.entry("involvedObject").or_insert_with(|| Map::new().into());
    }
}

fn rename(event: &mut Value, from: &str, to: &str) {
    let Some(map) = event.as_object_mut() else { return };
    if let Some(value) = map.remove(from) {
        map.insert(to.to_owned(), value);
    }
}
