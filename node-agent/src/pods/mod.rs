//! Pod management: one worker task per pod, which executes what the plan decides.
//!
//! ```text
//! link ──Work (bounded)──▶ Pods ──Desired (watch, latest wins)──▶ Worker, one per pod ──▶ steps
//!                            │                                        │
//!                            └─ streams ◀── Observed (watch) ─────────┴──▶ Uplink (status, events)
//! ```

mod adopt;
pub(crate) mod certificates;
mod manager;
mod mounting;
mod orphans;
mod probe_counts;
mod repair;
mod state;
pub(crate) mod static_pods;
pub mod streams;
mod volume_holders;
mod volume_removal;
mod volume_tasks;
mod worker;

#[cfg(test)]
mod tests;

pub use adopt::{AdoptError, adopt};
pub use manager::{PodView, Pods};
pub use probe_counts::ProbeCounts;
pub use state::{SavedPod, StateError};
