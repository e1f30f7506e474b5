//! A watch event carries the correct previous value.

use super::reference::{Reference, previous};
use crate::record::{Record, WatchResponse, key_of};

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let events = record.watched.iter().filter_map(|watched| match &watched.response {
        WatchResponse::Batch { events } => Some(events.iter().map(|event| (watched.watcher, event))),
        _ => None,
    });
    let wrong = events.flatten().filter_map(|(watcher, event)| {
        let actual = reference.value_at(key_of(&event.key)?, event.revision - 1);
        (actual != previous(event))
            .then(|| format!("watcher {watcher}: the previous value was {actual:?} for {event:?}"))
    });
    wrong.collect()
}
