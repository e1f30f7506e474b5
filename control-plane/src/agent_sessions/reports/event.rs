//! Builds Event objects from an agent's reports. A repeated event increments the count instead of creating a new
//! object.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use xebec_proto::v1::NodeEvent;

/// Events about cluster-scoped objects go into this namespace, as in Kubernetes.
const CLUSTER_NAMESPACE: &str = "default";
/// Maximum number of distinct events tracked for counting. When exceeded, all are forgotten and counting starts again.
const MAX_TRACKED_EVENTS: usize = 256;

/// Maximum size of a reported event, which bounds the memory of tracked events. A normal event is one sentence.
const MAX_EVENT_BYTES: usize = 16 * 1024;

/// Events with equal keys are aggregated.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct EventKey {
    involved: String,
    kind: String,
    reason: String,
    message: String,
}

/// An event that has been stored.
#[derive(Debug, Clone)]
struct RecordedEvent {
    name: String,
    count: u64,
}

/// The write needed for an event.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum EventWrite {
    Create {
        namespace: String,
        name: String,
        object: Value,
    },
    /// The event exists; merge this patch into it.
    Count {
        namespace: String,
        name: String,
        patch: Value,
    },
}

/// The reporting node, the time, and a number that makes the name of a new event unique.
pub(super) struct EventContext<'a> {
    pub(super) node: &'a str,
    pub(super) now: &'a str,
    pub(super) unique: u64,
}

/// Recently reported events.
#[derive(Default)]
pub(super) struct RecentEvents {
    known: BTreeMap<EventKey, RecordedEvent>,
}

impl RecentEvents {
    /// Returns the write for this event, or `None` if it is invalid or too large.
    pub(super) fn record(&mut self, event: &NodeEvent, context: &EventContext<'_>) -> Option<EventWrite> {
        if event.involved_object_json.len() + event.r#type.len() + event.reason.len() + event.message.len()
            > MAX_EVENT_BYTES
        {
            return None;
        }
        let involved: Value = serde_json::from_slice(&event.involved_object_json).ok()?;
        let namespace = if event.namespace.is_empty() { CLUSTER_NAMESPACE } else { &event.namespace }.to_owned();
        let key = EventKey {
            involved: involved.to_string(),
            kind: event.r#type.clone(),
            reason: event.reason.clone(),
            message: event.message.clone(),
        };
        if let Some(known) = self.known.get_mut(&key) {
            known.count += 1;
            let patch = json!({"count": known.count, "lastTimestamp": context.now});
            return Some(EventWrite::Count { namespace, name: known.name.clone(), patch });
        }
        let object_name = involved["name"].as_str().unwrap_or("unknown");
        let name = format!("{object_name}.{:016x}", context.unique);
        if self.known.len() >= MAX_TRACKED_EVENTS {
            self.known.clear();
        }
        self.known.insert(key, RecordedEvent { name: name.clone(), count: 1 });
        let object = object(event, involved, (&namespace, &name), context);
        Some(EventWrite::Create { namespace, name, object })
    }

    /// Forgets an event whose write failed.
    pub(super) fn forget(&mut self, name: &str) {
        self.known.retain(|_, known| known.name != name);
    }
}

/// Users and tools recognize node events by this component name, as they do the scheduler's.
const COMPONENT: &str = "kubelet";

fn object(event: &NodeEvent, involved: Value, (namespace, name): (&str, &str), context: &EventContext<'_>) -> Value {
    let EventContext { node, now, .. } = context;
    json!({
        "apiVersion": "v1", "kind": "Event", "metadata": {"namespace": namespace, "name": name},
        "involvedObject": involved, "type": event.r#type, "reason": event.reason, "message": event.message,
        "count": 1, "firstTimestamp": now, "lastTimestamp": now,
        "source": {"component": COMPONENT, "host": node},
        "reportingComponent": COMPONENT, "reportingInstance": node,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(message: &str) -> NodeEvent {
        NodeEvent {
            namespace: "shop".into(),
            involved_object_json: bytes::Bytes::from_static(br#"{"kind":"Pod","name":"a","namespace":"shop"}"#),
            r#type: "Normal".into(),
            reason: "Pulled".into(),
            message: message.into(),
        }
    }

    #[test]
    fn repeated_event_increments_its_count() {
        let mut recent = RecentEvents::default();
        let context = EventContext { node: "n1", now: "2026-01-01T00:00:00Z", unique: 7 };
        let Some(EventWrite::Create { name, object, .. }) = recent.record(&event("x"), &context) else { panic!() };
        assert_eq!(name, "a.0000000000000007");
        assert_eq!(object["source"], json!({"component": "kubelet", "host": "n1"}));
        let Some(EventWrite::Count { name, patch, .. }) = recent.record(&event("x"), &context) else { panic!() };
        assert_eq!((name.as_str(), &patch["count"]), ("a.0000000000000007", &json!(2)));
        assert!(matches!(recent.record(&event("y"), &context), Some(EventWrite::Create { .. })));
        recent.forget("a.0000000000000007");
        assert!(matches!(recent.record(&event("x"), &context), Some(EventWrite::Create { .. })));
    }

    #[test]
    fn tracked_events_are_bounded() {
        let mut recent = RecentEvents::default();
        let context = EventContext { node: "n1", now: "", unique: 0 };
        (0..MAX_TRACKED_EVENTS + 9).for_each(|n| drop(recent.record(&event(&n.to_string()), &context)));
        assert!(recent.known.len() <= MAX_TRACKED_EVENTS);
        assert_eq!(recent.record(&event(&"x".repeat(MAX_EVENT_BYTES)), &context), None);
    }
}
