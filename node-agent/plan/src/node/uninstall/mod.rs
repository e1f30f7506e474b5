//! Identifies what belongs to Xebec on a machine, for uninstallation.
//!
//! An agent leaves everything in place when it exits, so that pods keep running. This module defines how its processes
//! and network configuration are recognized, and the order in which they are removed. Anything that is not recognized
//! is left alone.

mod network;
mod processes;

pub use network::{Device, NetworkRemoval, NetworkState, network_removals};
pub use processes::{Installation, Process, Signal, signals};
