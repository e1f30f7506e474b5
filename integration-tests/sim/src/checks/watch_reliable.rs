//! A watcher receives every revision or a compaction notice for it, and reaches the last revision.

use std::collections::BTreeMap;

use super::reference::Reference;
use crate::record::{Record, WatchResponse};

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let mut seen = BTreeMap::new();
    let mut problems = Vec::new();
    for watched in &record.watched {
        let seen = seen.entry(watched.watcher).or_insert(1);
        match &watched.response {
            WatchResponse::Resumed { .. } => {}
            WatchResponse::Progress { revision } if *revision > *seen => {
                let watcher = watched.watcher;
                problems.push(format!(
                    "watcher {watcher} received progress to revision {revision}, but events only up to {seen}"
                ));
            }
            WatchResponse::Progress { .. } => {}
            WatchResponse::Compacted { resume_after } => *seen = *resume_after,
            WatchResponse::Batch { events } => {
                let revision = events.first().map_or(0, |event| event.revision);
                if revision > *seen + 1 {
                    let (watcher, missing) = (watched.watcher, *seen + 1);
                    problems.push(format!(
                        "watcher {watcher} missed revision {missing}: it received {revision} after {seen}"
                    ));
                }
                *seen = revision;
            }
        }
    }
    let last = reference.last();
    let behind = seen.into_iter().filter(|(_, seen)| record.is_complete && *seen < last);
    problems.extend(behind.map(|(watcher, seen)| format!("watcher {watcher} ended at {seen} of {last}")));
    problems
}
