//! Integration tests that run real masters in one process, with real TLS, Raft and disks, on loopback.
#![allow(clippy::unwrap_used, reason = "test helpers may unwrap")]

mod aggregation;
mod audit;
mod blocked_runtime;
mod ca_rotation;
mod certificates;
mod cluster;
mod compatibility;
mod contract;
mod dual_stack;
mod fake_node;
mod floods;
mod flow_control;
mod joining;
mod liveness;
mod manifests;
mod node_identity;
mod operations;
mod proxy;
mod release_compatibility;
mod secrets;
mod single_master;
mod snapshots;
mod support;
mod webhooks;
