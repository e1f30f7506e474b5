//! What each controller does in one situation: the world in, the exact actions out. One file a controller, or what belongs together.

// A test may fail where it stands.
#![allow(clippy::unwrap_used)]

mod account_secrets;
mod attachments;
mod autoscalers;
mod cluster_policies;
mod costs;
mod cron_jobs;
mod definitions;
mod deployments;
mod device_claims;
mod disruption;
mod endpoint_slices;
mod endpoints;
mod flow_schemas;
mod gateways;
mod ingresses;
mod jobs;
mod name_rules;
mod nodes;
mod policies;
mod quotas;
mod removal;
mod replica_sets;
mod replication_controllers;
mod roles;
mod service_addresses;
mod service_lb;
mod storage;
#[path = "../support/mod.rs"]
mod support;
mod update_strategies;
mod volumes;
mod zones;

mod daemon_sets;
mod stateful_sets;

use expect_test::{Expect, expect};
use serde_json::json;
use support::{
    Cluster, START, at, deployment, namespace, node, owned_by, pod, reference, replica_set, running, service, with,
};
use xebec_controllers::world::Failure;
use xebec_controllers::{Controller, Key, Moment, ObjectRef, Propagation, Resource, reconcile};

fn check(cluster: &Cluster, controller: Controller, object: &ObjectRef, wanted: Expect) {
    wanted.assert_eq(&cluster.would(controller, object));
}

fn set(name: &str) -> ObjectRef {
    ObjectRef::new(Resource::REPLICA_SETS, "default", name)
}

fn mine(name: &str, with_what: serde_json::Value) -> serde_json::Value {
    with(with(pod(name, "web", json!({})), owned_by("ReplicaSet", "web", "uid-of-set-web")), with_what)
}
