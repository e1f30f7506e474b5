//! Reads a pod's containers and their restart policies from its spec.

pub mod ephemeral;
pub mod lookup;
pub mod restart;
