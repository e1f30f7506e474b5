//! Prunes a workload's old revisions: ReplicaSets for a Deployment, ControllerRevisions for the others.

use crate::action::{Action, Propagation};
use crate::state::Entry;

/// The default `revisionHistoryLimit`.
const DEFAULT_LIMIT: usize = 10;

/// Deletes the oldest revisions beyond the limit. Each comes with its revision number.
pub(crate) fn clean_up<'a>(past: impl Iterator<Item = (i64, &'a Entry)>, limit: Option<usize>) -> Vec<Action> {
    let mut past: Vec<(i64, &Entry)> = past.collect();
    past.sort_by_key(|(revision, _)| *revision);
    let surplus = past.len().saturating_sub(limit.unwrap_or(DEFAULT_LIMIT));
    past[..surplus].iter().map(|(_, entry)| delete(entry)).collect()
}

fn delete(entry: &Entry) -> Action {
    let target = entry.exact_target();
    Action::Delete { target, grace_seconds: None, propagation: Some(Propagation::Background) }
}
