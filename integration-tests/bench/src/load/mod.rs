//! The workloads of the store benchmark and their results.
//!
//! Clients run in a closed loop, each with one request in flight, and are spread evenly over the members. Every
//! response is verified; a wrong or missing value aborts the run.

mod clients;
mod data;
mod gets;
mod puts;
mod ranges;
mod stats;
mod watchers;

pub use clients::{ClientPool, RunDuration};
pub(crate) use clients::{Clock, Tally};
pub use data::{KeySpace, fill, verify};
pub use gets::gets;
pub use puts::puts;
pub use ranges::ranges;
pub use stats::RunStats;
pub(crate) use stats::micros;
pub use watchers::{WatchResult, watchers};

pub use crate::compat::deprecated_load_aliases::*;
