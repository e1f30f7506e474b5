//! Event: a human-readable report of something that happened to an object.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::kinds as descriptors;
use xebec_model::value::{number, text};

use crate::columns::{Column, age};
use crate::kind::{Kind, Strategy};

/// Older events are no longer useful and would fill the store.
const TIME_TO_LIVE: Option<Duration> = Some(Duration::from_secs(3600));

pub static EVENT: Kind = Kind {
    columns: &[
        Column::text("Last Seen", "The time since the last occurrence.", last_seen),
        Column::text("Type", "Normal or Warning.", |o, _| plain(o, "/type")),
        Column::text("Reason", "A short, machine-readable reason.", |o, _| plain(o, "/reason")),
        Column::text("Object", "The object that the event is about.", involved),
        Column::text("Subobject", "The part of the object that the event is about.", |o, _| {
            plain(o, "/involvedObject/fieldPath")
        })
        .wide(),
        Column::text("Source", "The component that reported the event.", source).wide(),
        Column::text("Message", "A human-readable description.", |o, _| {
            json!(text(o, "/message").unwrap_or_default().trim())
        }),
        Column::text("First Seen", "The time since the first occurrence.", first_seen).wide(),
        Column::number("Count", "The number of occurrences.", |o, _| json!(count(o))).wide(),
        Column::NAME.wide(),
    ],
    time_to_live: TIME_TO_LIVE,
    selectable,
    strategy: &EventStrategy,
    ..Kind::new(&descriptors::EVENT)
};

fn plain(event: &Value, pointer: &str) -> Value {
    json!(text(event, pointer).unwrap_or_default())
}

fn selectable(event: &Value) -> Vec<(&'static str, String)> {
    const FIELDS: [(&str, &str); 10] = [
        ("involvedObject.kind", "/involvedObject/kind"),
        ("involvedObject.namespace", "/involvedObject/namespace"),
        ("involvedObject.name", "/involvedObject/name"),
        ("involvedObject.uid", "/involvedObject/uid"),
        ("involvedObject.apiVersion", "/involvedObject/apiVersion"),
        ("involvedObject.resourceVersion", "/involvedObject/resourceVersion"),
        ("involvedObject.fieldPath", "/involvedObject/fieldPath"),
        ("reason", "/reason"),
        ("reportingComponent", "/reportingComponent"),
        ("type", "/type"),
    ];
    let field_value = |(name, at): &(&'static str, &str)| (*name, text(event, at).unwrap_or_default().to_owned());
    FIELDS.iter().map(field_value).chain([("source", component(event).to_owned())]).collect()
}

fn count(event: &Value) -> i64 {
    number(event, "/series/count").or_else(|| number(event, "/count")).unwrap_or(1).max(1)
}

fn first_time(event: &Value) -> Option<&str> {
    text(event, "/firstTimestamp").or_else(|| text(event, "/eventTime"))
}

fn first_seen(event: &Value, now: Timestamp) -> Value {
    json!(age::since(first_time(event), now))
}

fn last_seen(event: &Value, now: Timestamp) -> Value {
    let last = text(event, "/series/lastObservedTime").or_else(|| text(event, "/lastTimestamp"));
    let last = age::since(last.or_else(|| first_time(event)), now);
    if count(event) > 1 {
        return json!(format!("{last} (x{} over {})", count(event), age::since(first_time(event), now)));
    }
    json!(last)
}

fn involved(event: &Value, _: Timestamp) -> Value {
    let kind = text(event, "/involvedObject/kind").unwrap_or_default().to_ascii_lowercase();
    json!(format!("{kind}/{}", text(event, "/involvedObject/name").unwrap_or_default()))
}

/// Returns the reporting component, from the old or the new field.
fn component(event: &Value) -> &str {
    text(event, "/source/component").or_else(|| text(event, "/reportingComponent")).unwrap_or_default()
}

fn source(event: &Value, _: Timestamp) -> Value {
    let component = component(event);
    match text(event, "/source/host") {
        Some(host) => json!(format!("{component}, {host}")),
        None => json!(component),
    }
}

/// An event must be in the namespace of its object. Events for cluster-scoped objects go in `default`.
struct EventStrategy;

impl Strategy for EventStrategy {
    fn validate(&self, event: &Value) -> FieldErrors {
        let mut errors = FieldErrors::new();
        let path = FieldPath::new("involvedObject.namespace");
        let namespace = text(event, "/metadata/namespace").unwrap_or_default();
        let namespace_matches = match text(event, "/involvedObject/namespace") {
            Some(involved) => involved == namespace,
            None => matches!(namespace, "default" | "kube-system"),
        };
        errors.require(namespace_matches, || {
            let involved = text(event, "/involvedObject/namespace").unwrap_or_default();
            FieldError::invalid(&path, involved, "does not match event.namespace")
        });
        errors
    }
}
