//! Decisions about the node as a whole: which pods it admits, its static pods, the master that it connects to, graceful
//! shutdown and uninstallation.

pub mod admission;
pub mod kernel;
pub mod master_selection;
pub mod shutdown;
pub mod static_pods;
pub mod uninstall;
pub mod unsupported;
pub mod volume_guard;
