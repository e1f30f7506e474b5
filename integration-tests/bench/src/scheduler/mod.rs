//! Compares Xebec's scheduler with kube-scheduler, both against Xebec's API server.
//!
//! ```text
//!  report ── turn ── client ──HTTP/2──► xebec server ◄── kube-scheduler      pods with its schedulerName
//!              │                             └ built-in scheduler            all other pods
//!            stage: a new master with simulated nodes for each run
//! ```
//!
//! Only one scheduler is measured on the machine at a time. Placements are checked against the pods' constraints.

mod plan;
mod report;
mod shape;
mod stage;
mod turn;

pub use plan::{Binaries, Plan};
pub use report::compare;
pub use shape::Shape;

pub use crate::compat::deprecated_scheduler_aliases::*;
