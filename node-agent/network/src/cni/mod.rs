//! Pod networking through user-installed Container Network Interface (CNI) plugins.
//!
//! ```text
//! /etc/cni/net.d ─▶ network ─▶ connections ─▶ plugin: ADD, CHECK, DEL ─▶ /opt/cni/bin
//!                      │           └ saved on disk, so that a restarted agent can still run DEL
//!                      └─▶ the built-in network: rules for Services, DNS and network policies
//! ```
//!
//! Plugin input and result parsing are in `xebec_node_plan::network::cni`.

mod connections;
mod network;
mod plugin;

use std::path::{Path, PathBuf};

use connections::{Connections, STATE_FILE};
pub use network::PluginNetworks;
use xebec_proto::causes::chain;

use crate::NetworkScope;

/// Locations of the CNI configuration and plugins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CniConfig {
    /// The directory of network configuration files. The first file is used.
    pub networks: PathBuf,
    /// The directory of plugin binaries.
    pub programs: PathBuf,
    /// Whether Services, DNS and network policies are also left to the plugins.
    pub leaves_rules: bool,
}

impl Default for CniConfig {
    fn default() -> CniConfig {
        CniConfig {
            networks: PathBuf::from("/etc/cni/net.d"),
            programs: PathBuf::from("/opt/cni/bin"),
            leaves_rules: false,
        }
    }
}

impl CniConfig {
    /// Returns the parts of networking that the agent itself manages with this configuration.
    pub fn managed_parts(config: Option<&CniConfig>) -> NetworkScope {
        match config {
            None => NetworkScope::All,
            Some(CniConfig { leaves_rules: false, .. }) => NetworkScope::Rules,
            Some(_) => NetworkScope::Nothing,
        }
    }
}

/// Returns the pod IPs assigned by plugins, from the state saved by an agent that is not running.
pub(crate) fn saved_pod_addresses(data_dir: &Path) -> std::collections::BTreeSet<std::net::IpAddr> {
    let Ok(connections) = Connections::load(data_dir) else { return Default::default() };
    let connected = connections.uids().into_iter().filter_map(|uid| connections.connected(&uid));
    connected.flat_map(|pod| pod.addresses.all().collect::<Vec<_>>()).collect()
}

/// Disconnects all pods of an agent that is being removed. A missing plugin does not block the others.
pub async fn disconnect_all(data_dir: &Path) {
    if !data_dir.join(STATE_FILE).exists() {
        return;
    }
    let connections = match Connections::load(data_dir) {
        Ok(connections) => connections,
        Err(error) => {
            return tracing::warn!(error = chain(&error), "failed to load the saved CNI connections");
        }
    };
    for uid in connections.uids() {
        if let Err(error) = connections.disconnect(&uid).await {
            tracing::warn!(pod = uid, error = chain(&error), "failed to disconnect a pod from the CNI network");
        }
    }
}
