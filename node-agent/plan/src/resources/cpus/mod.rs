//! The CPU manager: assigns exclusive CPUs to containers.
//!
//! A container in a Guaranteed pod that requests an integer number of CPUs gets that many exclusively. All other
//! containers share the remaining CPUs, including the reserved ones. [`selection::take`] accounts for SMT siblings and
//! NUMA nodes; [`CpuPool`] tracks the assignments.

mod pool;
pub mod selection;
mod set;

pub(crate) use pool::exclusive_cpu_count;
pub use pool::{CpuOptions, CpuPool, CpuShortage};
pub use set::{CpuSet, ParseCpuSetError};
