//! Decides what the journal records for one transaction. All masters reach the same result.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use xebec_apiserver::cache::keys;
use xebec_apiserver::encryption::Keyring;
use xebec_apiserver::registry::Stamp;
use xebec_kv::{Event, KeyValue};
use xebec_proto::v1::{HistoryAction, JournalRecord};

use crate::incident::{self, ObjectStatus};
use crate::{erasure, secrets};

const CONTROLLERS: &str = "system:kube-controller-manager";
/// What controllers delete of these kinds, they have also created.
const DERIVED_KINDS: [&str; 2] = ["ipaddresses", "volumeattachments"];

/// `now_ms` dates the writes that have no stamp.
pub(crate) fn record(events: &[Event], keyring: &Keyring, now_ms: i64) -> Option<JournalRecord> {
    let stamps = events.iter().find(|event| event.key == Stamp::KEY);
    let stamp = stamps.and_then(|event| Stamp::decode(&event.current.as_ref()?.value));
    let time_ms = stamp.map_or(now_ms, |stamp| stamp.time_ms);
    let tick = JournalRecord { revision: events.first()?.revision, time_ms, ..JournalRecord::default() };
    // Any further object of a transaction changes only its status, as a charged ResourceQuota does.
    let Some((event, (action, message))) = events.iter().find_map(|event| Some((event, action_of(event, keyring)?)))
    else {
        // The first write of each second is dated, so that a time resolves to a revision with the status of that time.
        let previous = Stamp::decode(&stamps?.previous.as_ref()?.value)?;
        return (previous.time_ms / 1000 != time_ms / 1000).then_some(tick);
    };
    let user = stamp.map_or("", |stamp| stamp.user);
    let impersonator = stamp.map_or("", |stamp| stamp.impersonator);
    let value = |side: &Option<KeyValue>| side.as_ref().map(|side| side.value.clone()).unwrap_or_default();
    Some(JournalRecord {
        user: user.to_owned(),
        impersonator: impersonator.to_owned(),
        key: erasure::object_of(&event.key).unwrap_or_else(|| event.key.clone()),
        action: action.into(),
        routine: impersonator.is_empty() && is_routine(user, action, event),
        message,
        before: value(&event.previous),
        after: value(&event.current),
        before_revision: event.previous.as_ref().map_or(0, |previous| previous.mod_revision),
        ..tick
    })
}

/// A write without a stamp is dated late, but cannot have come after the next one. Searches by time rely on the order.
pub(crate) fn order_times(records: &mut [JournalRecord]) {
    let mut next_ms = i64::MAX;
    for record in records.iter_mut().rev() {
        if record.user.is_empty() && !record.key.is_empty() {
            record.time_ms = record.time_ms.min(next_ms);
        }
        next_ms = record.time_ms;
    }
}

fn action_of(event: &Event, keyring: &Keyring) -> Option<(HistoryAction, String)> {
    let open = |side: &KeyValue| secrets::open(keyring, &event.key, &side.value);
    let action = match (&event.previous, &event.current) {
        _ if erasure::object_of(&event.key).is_some() => HistoryAction::Erased,
        _ if !keys::has_history(&event.key) => return None,
        (None, _) => HistoryAction::Created,
        (_, None) => HistoryAction::Deleted,
        (Some(old), Some(new)) => match (open(old), open(new)) {
            (Ok(old), Ok(new)) => return update(&event.key, &old, &new),
            _ => HistoryAction::Changed,
        },
    };
    Some((action, String::new()))
}

fn update(key: &[u8], old: &[u8], new: &[u8]) -> Option<(HistoryAction, String)> {
    let Some((old, new)) = Parts::of(old).zip(Parts::of(new)) else {
        return Some((HistoryAction::Changed, String::new()));
    };
    let incident = match keys::parse(key).map(|key| (key.group, key.plural)) {
        _ if old.status == new.status => None,
        Some(("", "pods")) => incident::of_pod(&old.status(), &new.status(), new.is_terminating()),
        Some(("", "nodes")) => incident::of_node(&old.status(), &new.status()),
        _ => None,
    };
    let starts_deletion = new.is_terminating() && !old.is_terminating();
    let action = if starts_deletion { HistoryAction::Terminating } else { HistoryAction::Changed };
    // Only the groups of custom resources, and a few others, have a dot.
    let has_new_data = old.status != new.status
        && keys::parse(key).is_some_and(|key| key.group.contains('.'))
        && (old.is_status_data() || new.is_status_data());
    incident
        .or((old.metadata != new.metadata || old.content != new.content || has_new_data)
            .then_some((action, String::new())))
}

fn is_routine(user: &str, action: HistoryAction, event: &Event) -> bool {
    match action {
        // The contents of a deleted namespace or CRD are what a user will look for.
        HistoryAction::Deleted if user == CONTROLLERS => {
            let parts = event.previous.as_ref().and_then(|previous| Parts::of(&previous.value));
            parts.is_some_and(|parts| parts.metadata.contains_key("ownerReferences") || parts.is_derived_endpoints())
                || keys::parse(&event.key).is_some_and(|key| DERIVED_KINDS.contains(&key.plural))
        }
        HistoryAction::Created | HistoryAction::Changed | HistoryAction::Terminating | HistoryAction::Deleted => {
            [CONTROLLERS, "system:kube-scheduler", "system:apiserver"].contains(&user)
                || user.starts_with("system:node:")
        }
        _ => false,
    }
}

type Members<'a> = BTreeMap<&'a str, &'a [u8]>;

/// An object as slices of its canonical JSON, in which equal values are equal bytes. Most writes are status updates,
/// and decoding those would cost more than all other work on the journal.
struct Parts<'a> {
    /// Without the fields that follow from other changes.
    metadata: Members<'a>,
    content: Members<'a>,
    status: &'a [u8],
    managers: &'a [u8],
}

impl<'a> Parts<'a> {
    fn of(json: &'a [u8]) -> Option<Parts<'a>> {
        let mut content = members(json)?;
        let mut metadata = members(content.remove("metadata")?)?;
        let managers = metadata.remove("managedFields").unwrap_or_default();
        metadata.remove("generation");
        let status = content.remove("status").unwrap_or_default();
        Some(Parts { metadata, content, status, managers })
    }

    fn status(&self) -> ObjectStatus {
        serde_json::from_slice(self.status).unwrap_or_default()
    }

    fn is_status_data(&self) -> bool {
        serde_json::from_slice(self.managers).is_ok_and(|managers| xebec_kinds::apply::is_status_data(&managers))
    }

    fn is_derived_endpoints(&self) -> bool {
        let labels = self.metadata.get("labels").and_then(|labels| members(labels));
        labels.is_some_and(|labels| labels.contains_key("endpoints.kubernetes.io/managed-by"))
    }

    fn is_terminating(&self) -> bool {
        self.metadata.contains_key("deletionTimestamp")
    }
}

fn members(mut json: &[u8]) -> Option<Members<'_>> {
    let mut members = Members::new();
    while json != b"}" {
        let (name, _) = next_value(&mut json)?;
        let (IgnoredAny, value) = next_value(&mut json)?;
        members.insert(name, value);
    }
    Some(members)
}

/// Consumes one separator and the value after it.
fn next_value<'a, T: serde::Deserialize<'a>>(json: &mut &'a [u8]) -> Option<(T, &'a [u8])> {
    let start = json.get(1..)?;
    let mut values = serde_json::Deserializer::from_slice(start).into_iter();
    let value = values.next()?.ok()?;
    let (text, rest) = start.split_at_checked(values.byte_offset())?;
    *json = rest;
    Some((value, text))
}
