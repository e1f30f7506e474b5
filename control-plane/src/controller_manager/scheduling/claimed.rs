//! Scheduling of pods with claims.
//!
//! A pod whose claims have no volumes yet is still assigned a node. The volume choices are written, and the pod waits
//! until the claims are bound. Its capacity on the node and the devices for its other claims stay reserved in the
//! meantime. The device allocations are written last, right before the pod is bound.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt;
use tokio::task::JoinSet;
use xebec_proto::task::JoinSetExt;
use xebec_scheduler::{ChangeEffect, ClaimKey, Grant, PodRequirements, Reason, Unfit, VolumeChoice};

use super::super::claims::ClaimReadiness;
use super::{Scheduling, Stage, TaskResult};

impl Scheduling {
    /// Pairs each pod with its requirements including its claims, if it has any. Pods whose claims fit no node yet are
    /// reported as unschedulable, and only retried when their claims or the backing objects change.
    pub(super) fn with_claims(
        &mut self,
        batch: Vec<Arc<str>>,
        tasks: &mut JoinSet<TaskResult>,
    ) -> Vec<(Arc<str>, Option<PodRequirements>)> {
        let mut ready = Vec::with_capacity(batch.len());
        for uid in batch {
            let effects = self.claims.reset_device_choices(&uid, &self.pods[&uid].claims);
            self.apply_claim_effects(effects);
            let pod = &self.pods[&uid];
            let pod_demand = pod.object.pod().map(|pod| &pod.demand);
            match self.claims.demand(&uid, &pod.claims, pod_demand, &self.snapshot) {
                Ok(demand) => ready.push((uid, demand)),
                Err(reason) => {
                    self.unschedulable.record_change(self.snapshot.remove_pod(&uid));
                    self.set_stage(&uid, Stage::Unfit);
                    let unfit = Unfit::everywhere(self.snapshot.nodes().count(), reason);
                    self.report_unschedulable(&uid, Arc::new(unfit), None, tasks);
                }
            }
        }
        ready
    }

    /// Binds a pod with claims to `node`, either now or once its volumes are ready there.
    pub(super) fn bind_with_claims(
        &mut self,
        uid: &Arc<str>,
        demand: &PodRequirements,
        node: Arc<str>,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        let pod = &self.pods[uid];
        let state = self.snapshot.node_by_name(&node).expect("the pod was just placed on this node");
        match self.claims.readiness(uid, &pod.claims, demand, state) {
            ClaimReadiness::Ready(grants) => {
                self.claims.occupy(uid, &pod.claims, &node);
                self.bind(uid, node, grants, tasks);
            }
            ClaimReadiness::Chosen(choices) => {
                self.snapshot.keep_reservation(uid);
                self.set_stage(uid, Stage::Unfit);
                self.write_volume_choices(uid, choices, node, tasks);
            }
            ClaimReadiness::InUse => {
                self.unschedulable.record_change(self.snapshot.remove_pod(uid));
                self.set_stage(uid, Stage::Waiting);
            }
        }
    }

    fn write_volume_choices(
        &self,
        uid: &Arc<str>,
        choices: Vec<VolumeChoice>,
        node: Arc<str>,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        if choices.is_empty() {
            return;
        }
        let (binder, uid) = (self.binder.clone(), uid.clone());
        let pod = self.pods[&uid].id.clone();
        tasks.spawn_boxed(async move {
            let chosen = AssertUnwindSafe(binder.write_volume_choices(&pod, &choices, &node)).catch_unwind().await;
            match chosen.unwrap_or(false) {
                true => TaskResult::Written,
                false => TaskResult::Bound { uid, bound: false, unwritten: Vec::new() },
            }
        });
    }

    /// Writes the device grants, then binds the pod.
    pub(super) fn bind(&mut self, uid: &Arc<str>, node: Arc<str>, grants: Vec<Grant>, tasks: &mut JoinSet<TaskResult>) {
        self.set_stage(uid, Stage::Binding);
        self.unschedulable.record_change(ChangeEffect::PodCame);
        self.retry_class(uid);
        let (binder, id, uid) = (self.binder.clone(), self.pods[uid].id.clone(), uid.clone());
        tasks.spawn_boxed(async move {
            let claims: Vec<ClaimKey> = grants.iter().map(|grant| grant.claim.clone()).collect();
            let work = async {
                let written = binder.grant(&id, &grants).await;
                (written, written == grants.len() && binder.bind(&id, &node).await)
            };
            let (written, bound) = AssertUnwindSafe(work).catch_unwind().await.unwrap_or((0, false));
            TaskResult::Bound { uid, bound, unwritten: claims[written..].to_vec() }
        });
    }

    /// If the pod's claims are allocated on nodes where it cannot run, deallocates those that no other pod uses.
    pub(super) fn deallocate_unreachable(&self, uid: &Arc<str>, unfit: &Unfit, tasks: &mut JoinSet<TaskResult>) {
        if !unfit.reasons.contains_key(&Reason::DevicesElsewhere) {
            return;
        }
        for claim in self.claims.unshared(uid, &self.pods[uid].claims) {
            let (binder, pod) = (self.binder.clone(), self.pods[uid].id.clone());
            tasks.spawn_boxed(async move {
                binder.deallocate(&claim, &pod).await;
                TaskResult::Written
            });
        }
    }
}
