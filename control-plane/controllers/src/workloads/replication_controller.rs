//! The controller for ReplicationControllers, the predecessor of ReplicaSets, with the same behaviour.

use std::collections::BTreeSet;

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};
use crate::time::ClockReading;
use crate::workloads::adoption::WorkloadKind;
use crate::workloads::replicas::ReplicatedKind;

const REPLICATION_CONTROLLERS: ReplicatedKind = ReplicatedKind {
    workloads: WorkloadKind {
        controller: Controller::ReplicationController,
        resource: Resource::REPLICATION_CONTROLLERS,
    },
    component: "replication-controller",
    counts_terminating: false,
};

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    REPLICATION_CONTROLLERS.interest(state, change, keys);
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    REPLICATION_CONTROLLERS.reconcile(state, object, now)
}
