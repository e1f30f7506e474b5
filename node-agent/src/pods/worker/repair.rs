//! A worker's part in restoring its pod's mounts and cgroups (see `pods::repair`).

use std::sync::Arc;

use xebec_node_plan::desired::Desired;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::observed::Preparation;
use xebec_proto::task;

use super::PodWorker;
use crate::linux::drift::Drift;
use crate::pods::repair::{RepairRound, restore_cgroups};
use crate::steps::volumes::with_tokens;
use crate::steps::{PodContext, sandbox};

impl PodWorker {
    /// Runs one round's check.
    pub(super) async fn repair(&mut self, desired: &Arc<Desired>) {
        if !self.is_set_up() {
            return;
        }
        let (pod, round) = (self.context(desired), self.inputs.rounds.borrow().clone());
        self.restore_mounts(&pod, &round).await;
        for (reason, message) in self.cgroup_report.events(restore_cgroups(&pod, &self.observed)) {
            self.node.warning_event(&desired.pod, reason, &message);
        }
    }

    /// Clones the mounts that were just created, or that an earlier agent created.
    pub(super) fn clone_mounts(&mut self, pod: &PodContext) {
        if self.is_set_up() {
            self.mounts.clone_mounts(pod);
        }
    }

    fn is_set_up(&self) -> bool {
        let is_ready = self.observed.sandbox == Preparation::Ready && self.observed.volumes == Preparation::Ready;
        is_ready && !self.is_releasing
    }

    /// Restores missing mounts, and returns whether a container can start now. Without its volume it would write to the
    /// node's disk, and lose that data.
    pub(super) async fn restore_mounts(&mut self, pod: &PodContext, round: &RepairRound) -> bool {
        let mut drifts = Vec::new();
        if !self.mounts.is_intact(pod, round) {
            let (mut mounts, observed) = (std::mem::take(&mut self.mounts), self.observed.clone());
            let context = with_tokens(pod, &self.tokens);
            let restored = task::spawn_blocking(move || (mounts.restore(&context, &observed), mounts)).await;
            (drifts, self.mounts) = restored.unwrap_or_default();
            drifts.extend(self.check_sandbox(pod));
        }
        if drifts.iter().any(|drift| drift.failure.is_none()) {
            // Updates were skipped while the volume was missing.
            let desired = self.inputs.desired.borrow().clone();
            self.refresh_volumes(&desired).await;
        }
        for (reason, message) in self.mount_report.events(drifts) {
            self.node.warning_event(&pod.desired.pod, reason, &message);
        }
        // The round's mount table may predate the mount.
        let lacks_volume = round.lacks_remote_volume(pod) && RepairRound::default().lacks_remote_volume(pod);
        if lacks_volume && !pod.desired.references.are_awaited(&pod.desired.pod) {
            self.mounting.restore(pod, &self.tokens);
        }
        !lacks_volume && self.is_set_up()
    }

    /// Detects a lost sandbox. A namespace is destroyed with its last pin and its last process.
    fn check_sandbox(&mut self, pod: &PodContext) -> Option<Drift> {
        if sandbox::pod_namespaces(pod).are_pinned(&pod.namespaces()) {
            return None;
        }
        if !self.observed.any_running() {
            self.record(&pod.desired, PodEvent::SandboxLost);
        }
        let reason = "the sandbox is created again when no container runs";
        Some(Drift::new("the pod's namespaces were unmounted".to_owned(), Err(reason)))
    }
}
