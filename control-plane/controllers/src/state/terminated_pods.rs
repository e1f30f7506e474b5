//! Terminated pods, in the order in which they are garbage collected.

use serde::Deserialize;
use xebec_model::Object;

use super::Entry;
use crate::resource::ObjectRef;

/// Sorts evicted pods first, because they have been replaced and are the least informative; then oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TerminatedPod {
    not_evicted: bool,
    created: Option<String>,
    pub(super) pod: ObjectRef,
}

impl TerminatedPod {
    /// Returns `None` for a pod that has not terminated or is already being deleted.
    pub(super) fn of(entry: &Entry) -> Option<Self> {
        entry.facts.pod().filter(|pod| pod.phase.is_final() && !entry.is_deleting())?;
        Some(Self {
            not_evicted: !was_evicted(&entry.object),
            created: entry.meta().creation_timestamp.clone(),
            pod: entry.reference.clone(),
        })
    }
}

#[derive(Deserialize)]
struct Status {
    reason: Option<String>,
}

fn was_evicted(pod: &Object) -> bool {
    let status = pod.member("status").and_then(|status| serde_json::from_slice::<Status>(status).ok());
    status.and_then(|status| status.reason).as_deref() == Some("Evicted")
}
