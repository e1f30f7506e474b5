//! A watcher receives all changes of a revision in one batch, and no change that did not happen.

use super::reference::Reference;
use crate::record::{Record, WatchResponse};

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let wrong = record.watched.iter().filter_map(|watched| {
        let WatchResponse::Batch { events } = &watched.response else { return None };
        let revision = events.first().map_or(0, |event| event.revision);
        let actual = reference.revisions.get(&revision);
        (actual != Some(events)).then(|| {
            format!(
                "watcher {} received {events:?} as revision {revision}, but the history has {actual:?}",
                watched.watcher
            )
        })
    });
    wrong.collect()
}
