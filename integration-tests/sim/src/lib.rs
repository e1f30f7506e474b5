//! Deterministic simulation of store clusters.
//!
//! The production store, with unmodified openraft and tonic, runs on hosts whose clock, network, disks and randomness
//! are simulated (turmoil, and the store's `World`). Everything runs on one thread, so **one seed gives one history**:
//! a failing seed fails on every run.
//!
//! ```text
//!  seed ──► faults.rs: the fault schedule           cluster.rs: hosts, network, fault targets
//!                                                        │
//!  clients.rs ─► Store ─► openraft ─► WAL ─► disk.rs     │ kills, power cuts, partitions, slow and failing disks,
//!  watchers.rs ◄───┘        └─► tonic ─► network.rs ◄────┘ membership, clocks, compaction
//!        │
//!        └──► record.rs ──► checks/: one invariant per file
//! ```
//!
//! A simulation (`simulation.rs`) forms a cluster, injects faults for a few seconds while clients and watchers run,
//! heals all faults, waits for the members to converge, and then checks the recorded history:
//!
//! - `linearizable`: each key behaves as if requests ran one at a time; `acknowledged`: acknowledged writes are in the
//!   history; `refused`: rejected writes are not; `once`: nothing is applied twice; `reads`: every read returns a state
//!   that existed; `revisions`: revisions never decrease.
//! - `agreement`: all members apply the same changes, without gaps; `hashes`: they have the same state after the same
//!   entry.
//! - `watch *`: watchers receive every revision atomically, in order and once, and can resume on another member.
//! - `leases`: the keys of a lease are deleted together, and are deleted eventually. At the end there is one membership
//!   configuration and all members are running.
//!
//! To run it:
//!
//! ```sh
//! cargo test -p xebec-sim --test sim              # 60 s of seeds, the mutants and other tests
//! cargo xtask sim --seconds 3600 --from 100000    # an hour of seeds that CI does not use
//! cargo xtask sim --seed 17                       # replay one seed
//! ```
//!
//! `incident.rs` has the faults that need a script: disks that lose synced data, and slow or long links.
//!
//! `mutant.rs` lists deliberately injected bugs. Each must be detected within a few seeds, which shows that the checks
//! work.
//!
//! Not simulated: TLS, sled (it has its own files and threads), threads, and the kernel's TCP (segments lost in a
//! partition are not retransmitted, so connections break where real ones would stall). Tests with real processes cover
//! these.

// Modules in layers, lowest first: each uses only earlier groups.

mod connections;
mod mutant;
mod phantom_peer;
mod record;
mod rng;

mod clients;
mod disk;
mod faults;
mod hooks;
mod network;
mod watchers;

mod checks;
mod member;

mod cluster;

mod simulation;

mod campaign;
mod incident;
mod latency;
mod outage;

mod compat;

pub use campaign::Campaign;
#[doc(hidden)]
pub use compat::*;
pub use faults::Fault;
pub use incident::Incident;
pub use latency::LatencyScenario;
pub use mutant::Mutant;
pub use outage::Outage;
pub use simulation::{Report, Scenario};
