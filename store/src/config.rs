//! The configuration with which a member is opened.

use std::path::PathBuf;
use std::sync::Arc;

use crate::environment::Environment;
use crate::state::ApplyObserver;
use crate::tuning::Tuning;

/// A store member's directory, identity, addresses and dependencies.
pub struct StoreConfig {
    /// The directory that holds `wal/`, `state.sled/` and `snap/`. Created with mode 0700 if missing.
    pub data_dir: PathBuf,
    /// Written to the data directory on first start and verified on every later one. Also sent in every peer message.
    pub cluster_id: String,
    /// Non-zero and unique in the cluster. Never reused, even after a removal or for an emptied directory.
    pub node_id: u64,
    /// Whether this member has run before. If so, an empty directory is rejected: a member that has lost acknowledged
    /// entries must not vote.
    pub has_history: bool,
    /// Human-readable member name.
    pub name: String,
    /// The `host:port` at which peers reach the listener of [`StoreConfig::world`].
    pub peer_address: String,
    /// The `host:port` of this master's API, advertised to all members.
    pub api_address: String,
    /// Disk, clock and network. [`Environment::real`] except in simulations.
    pub world: Environment,
    /// Notified of every applied change.
    pub observer: Arc<dyn ApplyObserver>,
    /// Timeouts and limits.
    pub tuning: Tuning,
}
