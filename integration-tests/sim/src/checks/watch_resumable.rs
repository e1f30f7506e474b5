//! A watcher that resumes after a revision, on any member, receives the next revision first.

use std::collections::BTreeMap;

use super::reference::Reference;
use crate::record::{Record, WatchResponse};

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let mut resumed = BTreeMap::new();
    let mut problems = Vec::new();
    for watched in &record.watched {
        match &watched.response {
            WatchResponse::Resumed { after } => {
                resumed.insert(watched.watcher, *after);
            }
            WatchResponse::Progress { .. } => {}
            WatchResponse::Compacted { .. } => {
                resumed.remove(&watched.watcher);
            }
            WatchResponse::Batch { events } => {
                let Some(after) = resumed.remove(&watched.watcher) else { continue };
                let next = reference.revisions.range(after + 1..).next().map(|(revision, _)| *revision);
                let received = events.first().map(|event| event.revision);
                if received != next {
                    let watcher = watched.watcher;
                    problems.push(format!(
                        "watcher {watcher} resumed after revision {after} with {received:?}, expected {next:?}"
                    ));
                }
            }
        }
    }
    problems
}
