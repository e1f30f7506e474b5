//! A watcher receives revisions in order.

use std::collections::BTreeMap;

use super::reference::Reference;
use crate::record::{Record, WatchResponse};

pub(super) fn check(record: &Record, _reference: &Reference) -> Vec<String> {
    let mut last = BTreeMap::new();
    let regressions = record.watched.iter().filter_map(|watched| {
        let WatchResponse::Batch { events } = &watched.response else { return None };
        let revision = events.first()?.revision;
        let before = last.insert(watched.watcher, revision)?;
        (before > revision).then(|| format!("watcher {} received revision {revision} after {before}", watched.watcher))
    });
    regressions.collect()
}
