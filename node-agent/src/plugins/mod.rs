//! What CSI drivers, DRA drivers and device plugins have in common: gRPC over Unix sockets, calls with timeouts and
//! retries, and the list of those that are registered. `plugin_watcher` discovers them.

mod call;
#[cfg(test)]
pub(crate) mod fake;
pub(crate) mod kubelet_socket;
mod registered;
pub(crate) mod retried_tasks;

use std::collections::BTreeMap;
use std::path::PathBuf;

pub use call::CallError;
pub(crate) use call::{REGISTRATION_TIMEOUT, call, timed};
pub use registered::PluginChanges;
pub(crate) use registered::RegisteredPlugins;
use tonic::Status;
use xebec_node_plan::plugins::Refusal;

pub use crate::compat::deprecated_plugins_aliases::*;

/// Inode and change time, which distinguish a socket from its replacement.
pub(crate) type SocketIdentity = (u64, i64, i64);
/// The plugins' registration sockets.
pub(crate) type Sockets = BTreeMap<PathBuf, SocketIdentity>;

/// An error registering a plugin.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PluginError {
    /// A call to the plugin failed. It may still be starting.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The plugin is not supported.
    #[error(transparent)]
    Unsupported(#[from] Refusal),
    /// Its devices are currently unavailable.
    #[error("{}", .0.message())]
    Devices(Box<Status>),
}
