//! The ReplicaSet controller: maintains the desired number of pods of a template.

use std::collections::BTreeSet;

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};
use crate::time::ClockReading;
use crate::workloads::adoption::WorkloadKind;
use crate::workloads::replicas::ReplicatedKind;

const REPLICA_SETS: ReplicatedKind = ReplicatedKind {
    workloads: WorkloadKind { controller: Controller::ReplicaSet, resource: Resource::REPLICA_SETS },
    component: "replicaset-controller",
    counts_terminating: true,
};

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    REPLICA_SETS.interest(state, change, keys);
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    REPLICA_SETS.reconcile(state, object, now)
}
