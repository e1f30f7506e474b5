//! Scenario tests for the controllers: given a cluster state, assert the exact actions. One file per controller or
//! group of related controllers, in directories named like those in `src/`.

// Tests may panic on unexpected errors.
#![allow(clippy::unwrap_used)]

mod agentless_nodes;
mod auth;
mod costs;
mod deletion;
mod device_claims;
mod network;
mod nodes;
mod outages;
mod policy;
mod storage;
#[path = "../support/mod.rs"]
mod support;
mod workloads;
mod zones;

use expect_test::{Expect, expect};
use serde_json::json;
use support::{
    Cluster, START, at, deployment, namespace, node, owned_by, pod, reference, replica_set, running, service, with,
};
use xebec_controllers::state::ActionFailure;
use xebec_controllers::{ClockReading, Controller, Key, ObjectRef, Propagation, Resource, reconcile};

fn check(cluster: &Cluster, controller: Controller, object: &ObjectRef, expected: Expect) {
    expected.assert_eq(&cluster.describe_reconcile(controller, object));
}

fn replica_set_ref(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::REPLICA_SETS, "default", name)
}

fn replica_pod(name: &str, overrides: serde_json::Value) -> serde_json::Value {
    with(with(pod(name, "web", json!({})), owned_by("ReplicaSet", "web", "uid-of-set-web")), overrides)
}
