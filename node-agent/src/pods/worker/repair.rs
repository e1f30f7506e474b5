//! A worker's part in restoring its pod's mounts and cgroups (see `pods::repair`).

use std::sync::Arc;

use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::pod::event::Event;
use xebec_node_plan::pod::observed::Preparation;

use super::Worker;
use crate::drift::Drift;
use crate::pods::repair::{Round, restore_cgroups};
use crate::steps::volumes::with_tokens;
use crate::steps::{PodContext, sandbox};

impl Worker {
    /// One round's check.
    pub(super) async fn repair(&mut self, desired: &Arc<Desired>) {
        if !self.is_set_up() {
            return;
        }
        let (pod, round) = (self.context(desired), self.inputs.rounds.borrow().clone());
        self.restore_mounts(&pod, &round).await;
        for (reason, message) in self.cgroup_report.events(restore_cgroups(&pod, &self.observed)) {
            self.node.warning(&desired.pod, reason, &message);
        }
    }

    /// Takes clones of mounts that were just made, or that an earlier agent made.
    pub(super) fn hold_mounts(&mut self, pod: &PodContext) {
        if self.is_set_up() {
            self.mounts.hold(pod);
        }
    }

    fn is_set_up(&self) -> bool {
        let is_ready = self.observed.sandbox == Preparation::Ready && self.observed.volumes == Preparation::Ready;
        is_ready && !self.is_releasing
    }

    /// Whether a container can start now. Without its volume it would write to the node's disk, and lose that data.
    pub(super) async fn restore_mounts(&mut self, pod: &PodContext, round: &Round) -> bool {
        let mut drifts = Vec::new();
        if !self.mounts.is_intact(pod, round) {
            let (mut mounts, observed) = (std::mem::take(&mut self.mounts), self.observed.clone());
            let context = with_tokens(pod, &self.tokens);
            let restored = tokio::task::spawn_blocking(move || (mounts.restore(&context, &observed), mounts)).await;
            (drifts, self.mounts) = restored.unwrap_or_default();
            drifts.extend(self.check_sandbox(pod));
        }
        if drifts.iter().any(|drift| drift.failure.is_none()) {
            // Updates were skipped while the volume was missing.
            let desired = self.inputs.desired.borrow().clone();
            self.refresh_volumes(&desired).await;
        }
        for (reason, message) in self.mount_report.events(drifts) {
            self.node.warning(&pod.desired.pod, reason, &message);
        }
        // The round's table may be older than the mount.
        let lacks_volume = round.lacks_remote_volume(pod) && Round::default().lacks_remote_volume(pod);
        if lacks_volume && !pod.desired.references.are_awaited(&pod.desired.pod) {
            self.mounting.restore(pod, &self.tokens);
        }
        !lacks_volume && self.is_set_up()
    }

    /// Namespaces end with their last pin and their last process.
    fn check_sandbox(&mut self, pod: &PodContext) -> Option<Drift> {
        if sandbox::own(pod).are_pinned(&pod.namespaces()) {
            return None;
        }
        if !self.observed.any_running() {
            self.record(&pod.desired, Event::SandboxLost);
        }
        let why = "the sandbox is created again when no container runs";
        Some(Drift::new("the pod's namespaces were unmounted".to_owned(), Err(why)))
    }
}
