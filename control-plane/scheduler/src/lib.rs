//! Which pod goes to which node.
//!
//! A [`Snapshot`] holds what the scheduler must know of the cluster and is kept true by changes, one node or pod at a
//! time. [`Snapshot::schedule`] takes a batch of waiting pods and says for each the node it goes to, or why none would have it, in the
//! words kube-scheduler uses, and who would have to go for it.
//!
//! ```text
//!  Node, Pod changes ──▶ Snapshot ──▶ filter/ (may it?) ──▶ score/ (how well?) ──┐
//!                           │                                                    ├─▶ Ranking ──▶ Decision
//!                           └──▶ Census ──▶ Term (rules over many nodes) ────────┘      │
//!                                                                  preemption ◀─ none ──┘
//! ```
//!
//! # What makes it fast
//! Pods that ask for the same things form one class. Its nodes are ranked once; from then on only those are looked at again that have
//! changed, or whose pods have. Placing a thousand replicas on five thousand nodes costs one pass over the nodes and a thousand steps in an
//! ordered set. What rules say of other pods is read from counts that are kept as pods come and go (`census.rs`), and nodes that such a
//! rule cannot tell apart are judged together (`ranking.rs`).
//!
//! # Absent on purpose
//! No clock, no randomness, no IO: the same changes in the same order give the same placements.

mod budgets;
mod census;
mod changes;
mod classes;
mod compared;
mod decision;
mod devices;
mod domains;
pub mod filter;
mod node;
mod peers;
mod preemption;
mod ranking;
mod rows;
mod schedule;
pub mod score;
mod snapshot;
mod term;
mod topology;
mod volumes;

pub use budgets::Budget;
pub use decision::{Decision, Effect, Preemption, Reason, Reasons, Unfit, Victim};
pub use devices::{DeviceClaimant, Devices, Grant, PodDeviceClaim};
pub use node::NodeState;
pub use schedule::Candidate;
pub use snapshot::Snapshot;
pub use volumes::{Choice, ClaimKey, Claimant, Volumes};
pub use xebec_api::fit::{Demand, HostPort, Requirement, RequirementOperator, Resources, SelectorTerm};
