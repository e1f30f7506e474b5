//! Real masters in one process: real TLS, real Raft, real disks, on loopback.
#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

mod aggregation;
mod audit;
mod certificates;
mod cluster;
mod compatibility;
mod contract;
mod fake_node;
mod floods;
mod joining;
mod liveness;
mod manifests;
mod operations;
mod proxy;
mod released;
mod rotation;
mod second_family;
mod secrets;
mod single;
mod snapshots;
mod support;
mod timely;
mod turns;
mod webhooks;
