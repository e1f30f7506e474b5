//! Pods' network by plugins that people install, as the Container Network Interface (CNI) has it.
//!
//! ```text
//! /etc/cni/net.d ─▶ network ─▶ connections ─▶ plugin: ADD, CHECK, DEL ─▶ /opt/cni/bin
//!                      │           └ kept on disk: what was connected is disconnected, by the next agent too
//!                      └─▶ the built-in network: rules for Services, names and policies
//! ```
//!
//! What plugins are told, and what their answers mean, is in `xebec_node_plan::cni`.

mod connections;
mod network;
mod plugin;

use std::path::{Path, PathBuf};

use xebec_proto::causes::chain;

use crate::network::Makes;
use connections::{Connections, SAVED};

pub use network::PluginNetworks;

/// Where networks are described, and what makes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CniConfig {
    /// The directory with a file for each network; the first one counts.
    pub networks: PathBuf,
    /// The directory with the plugins' programs.
    pub programs: PathBuf,
    /// Whether Services, names and policies are left to the plugins too.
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
    /// What the agent makes of the network beside plugins.
    pub fn beside(config: Option<&CniConfig>) -> Makes {
        match config {
            None => Makes::All,
            Some(CniConfig { leaves_rules: false, .. }) => Makes::Rules,
            Some(_) => Makes::Nothing,
        }
    }
}

/// The addresses that plugins have given to the pods of an agent that is down.
pub(crate) fn saved_pod_addresses(data_dir: &Path) -> std::collections::BTreeSet<std::net::IpAddr> {
    let Ok(connections) = Connections::load(data_dir) else { return Default::default() };
    let connected = connections.uids().into_iter().filter_map(|uid| connections.connected(&uid));
    connected.flat_map(|pod| pod.addresses.all().collect::<Vec<_>>()).collect()
}

/// Disconnects all pods of an agent that is no more. A plugin that is gone too keeps nobody.
pub(crate) async fn disconnect_all(data_dir: &Path) {
    if !data_dir.join(SAVED).exists() {
        return;
    }
    let connections = match Connections::load(data_dir) {
        Ok(connections) => connections,
        Err(error) => {
            return tracing::warn!(error = chain(&error), "it is not known which pods plugins have connected");
        }
    };
    for uid in connections.uids() {
        if let Err(error) = connections.disconnect(&uid).await {
            tracing::warn!(pod = uid, error = chain(&error), "a pod cannot be disconnected");
        }
    }
}
