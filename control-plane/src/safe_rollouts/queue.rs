//! The workloads that have opted in, and when each is due: after a change that concerns it, or at a time that it asks for.

use std::collections::BTreeMap;

use tokio::time::Instant;
use xebec_apiserver::admission::safe_rollout;
use xebec_apiserver::cache::Stored;
use xebec_kinds::Kind;
use xebec_model::workloads::rollback::ROLLED_BACK;

use super::config::{self, References};
use super::observe;
use super::plan::Version;

pub(super) struct Tracked {
    pub(super) kind: &'static Kind,
    pub(super) stored: Stored,
    pub(super) references: References,
    pub(super) has_dipped: bool,
    pub(super) replaced: Option<Version>,
    /// The workload's first revision since it was last reconciled.
    pub(super) unseen_since: Option<u64>,
    pub(super) due: Option<Instant>,
}

/// By UID.
#[derive(Default)]
pub(super) struct Queue(pub(super) BTreeMap<String, Tracked>);

impl Queue {
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.0.values().filter_map(|tracked| tracked.due).min()
    }

    /// Takes in the change of a ConfigMap or Secret.
    pub(super) fn wake_readers(&mut self, changed: &Stored, due: Instant) {
        let changed = changed.object.meta();
        let is_release = changed.name.starts_with("sh.helm.release.");
        for tracked in self.0.values_mut() {
            let meta = tracked.stored.object.meta();
            let reads =
                meta.namespace == changed.namespace && tracked.references.keys().any(|used| *used.name == changed.name);
            if reads || (is_release && meta.annotations.get(ROLLED_BACK).is_some()) {
                tracked.due.get_or_insert(due);
            }
        }
    }

    /// Takes in the change of a workload.
    pub(super) fn track(
        &mut self,
        kind: &'static Kind,
        previous: Option<&Stored>,
        current: Option<&Stored>,
        due: Instant,
    ) {
        let known = previous.and_then(|previous| self.0.remove(&previous.object.meta().uid));
        let Some(stored) = current else { return };
        let meta = stored.object.meta();
        if meta.annotations.get(safe_rollout::ANNOTATION).is_none_or(|text| text != "true")
            || meta.deletion_timestamp.is_some()
        {
            return;
        }
        let workload = stored.to_value();
        if workload["spec"]["updateStrategy"]["type"] == "OnDelete" {
            return;
        }
        let replaced = previous.map(|previous| observe::version(&previous.to_value()));
        let has_dipped = replaced.as_ref().is_some_and(|old| old.available > observe::version(&workload).available);
        let replaced =
            replaced.filter(|old| old.is_alone && old.available > 0 && old.template != workload["spec"]["template"]);
        let tracked = Tracked {
            kind,
            has_dipped: has_dipped || known.as_ref().is_some_and(|known| known.has_dipped),
            stored: stored.clone(),
            references: config::references(&workload),
            unseen_since: known.as_ref().and_then(|known| known.unseen_since).or(Some(stored.revision)),
            due: known.as_ref().and_then(|known| known.due).into_iter().chain([due]).min(),
            replaced: replaced.or(known.and_then(|known| known.replaced)),
        };
        self.0.insert(meta.uid.clone(), tracked);
    }
}
