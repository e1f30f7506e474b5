//! The scheduler: decides which node each pod runs on.
//!
//! A [`Snapshot`] holds the scheduler's view of the cluster and is updated incrementally, one node or pod at a time.
//! [`Snapshot::schedule`] takes a batch of pending pods and returns for each its node, or the reasons why no node fits,
//! in kube-scheduler's wording, and any pods to preempt.
//!
//! ```text
//!  Node, Pod changes ──▶ Snapshot ──▶ filter/ (feasible?) ──▶ score/ (how good?) ──┐
//!                           │                                                      ├─▶ Ranking ──▶ Decision
//!                           └──▶ pod counts ──▶ affinity and spread terms ─────────┘      │
//!                                                                 preemption ◀─ no node ──┘
//! ```
//!
//! # Layout
//!
//! Each layer uses only those before it.
//!
//! 1. Input and output: `node`, `candidate`, `decision`.
//! 2. Rules for one node: [`filter`], [`score`], `volumes`.
//! 3. `cluster`: the nodes, their pods and the log of changes.
//! 4. `ranking`, then `preemption`, then `classes`, which caches the results of both.
//! 5. `schedule`: the steps for one pod.
//! 6. `snapshot`: the public interface; and `devices`, which searches a snapshot's nodes for devices.
//!
//! # Why it is fast
//!
//! Pods with the same requirements form one class. The nodes are ranked once per class; after that, only nodes that
//! changed, or whose pods changed, are evaluated again. Placing a thousand replicas on five thousand nodes costs one
//! pass over the nodes and a thousand steps in an ordered set. Affinity and spread rules read counters that are updated
//! as pods are added and removed (`cluster/pod_counts.rs`), and nodes that such a rule cannot distinguish are
//! evaluated together (`ranking/`).
//!
//! # Absent on purpose
//!
//! No clock, no randomness, no IO: the same changes in the same order give the same placements.

// Modules in layers, lowest first: each uses only earlier groups.

mod decision;
mod node;
pub mod profiles;

mod candidate;
mod cluster;
pub mod filter;
pub mod score;

mod ranking;
mod volumes;

mod preemption;

mod classes;

mod schedule;
mod snapshot;

mod devices;

mod compat;

pub use candidate::Candidate;
pub use cluster::budgets::Budget;
#[doc(hidden)]
pub use compat::*;
pub use decision::{ChangeEffect, Decision, Preemption, Reason, Reasons, Unfit, Victim};
pub use devices::{DeviceClaimant, Devices, Grant, PodDeviceClaim};
pub use node::NodeState;
pub use snapshot::Snapshot;
pub use volumes::{ClaimKey, VolumeChoice, VolumeClaimant, Volumes};
pub use xebec_model::fit::{HostPort, PodRequirements, Requirement, RequirementOperator, Resources, SelectorTerm};
