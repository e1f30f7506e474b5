//! What the node agent and its network both need from the machine: the layout of the data directory, state files,
//! processes, the clock, and limits on shared resources.

// Modules in layers, lowest first: each uses only earlier groups.

pub mod clock;
pub mod files;
pub mod keyed_locks;
pub mod layout;
pub mod namespace_pins;
pub mod saved;
pub mod subprocess;

pub mod processes;
pub mod shares;

pub mod activity;

mod compat;
