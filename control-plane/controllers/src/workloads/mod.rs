//! The workload controllers: `deployment/`, `replica_set.rs`, `replication_controller.rs`, `stateful_set/`,
//! `daemon_set/`, `batch/` (Jobs and CronJobs) and `autoscaler/`. `rollout_limits.rs` predicts their rollouts for
//! other crates.
//!
//! The controllers are built from these parts:
//!
//! | file | purpose |
//! | --- | --- |
//! | `adoption.rs` | which objects a workload owns, adopts or releases, and which workloads a change affects |
//! | `spec_and_status.rs` | the view of a workload that its controller decodes |
//! | `template.rs` | builds pods from a template, and hashes templates |
//! | `order.rs` | which pods are deleted first when scaling down |
//! | `replicas.rs` | maintains the desired number of pods: the ReplicaSet logic |
//! | `replacement.rs` | whether a pod whose node is down can be replaced without harm |
//! | `stand_ins.rs` | extra replicas while a node is down |
//! | `revisions.rs` | template history in ControllerRevisions |
//! | `history.rs` | prunes old revisions |
//! | `status.rs` | status patches |
//! | `strategy.rs` | `maxSurge` and `maxUnavailable` during an update |

mod adoption;
pub(crate) mod autoscaler;
pub(crate) mod batch;
pub mod daemon_set;
pub(crate) mod deployment;
mod history;
mod order;
pub(crate) mod replacement;
pub(crate) mod replica_set;
mod replicas;
pub(crate) mod replication_controller;
mod revisions;
pub mod rollout_limits;
mod spec_and_status;
pub(crate) mod stand_ins;
pub(crate) mod stateful_set;
mod status;
mod strategy;
mod template;
