//! A watcher never receives a change twice.

use std::collections::BTreeSet;

use super::reference::Reference;
use crate::record::{Record, WatchResponse};

pub(super) fn check(record: &Record, _reference: &Reference) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut problems = Vec::new();
    for watched in &record.watched {
        let WatchResponse::Batch { events } = &watched.response else { continue };
        for event in events {
            if !seen.insert((watched.watcher, event.revision, event.key.clone())) {
                problems.push(format!("watcher {} received {event:?} twice", watched.watcher));
            }
        }
    }
    problems
}
