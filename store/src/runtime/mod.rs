//! What a member takes from its process: threads, the wall clock and random numbers.
//!
//! A simulation replaces the threads and the clock through [`crate::environment`], which exports them.

mod clock;
mod priority_runtime;
mod workers;

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};

pub use clock::{Clock, SystemClock};
pub use priority_runtime::PriorityRuntime;
pub use workers::{DiskFailed, Workers};

/// Returns a non-zero number that is unique with high probability: the hasher's keys come from the system's random
/// source.
pub(crate) fn random_id() -> u64 {
    RandomState::new().build_hasher().finish().max(1)
}
