//! The settings of the node's network.

use std::path::PathBuf;

use ipnetwork::Ipv4Network;
use xebec_node_plan::network::addresses::Addresses;

/// How much of the network the agent sets up itself. The rest is left to CNI plugins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NetworkScope {
    /// Pod devices, routes to other nodes, and the nftables rules.
    #[default]
    All,
    /// Only the rules for Services, DNS and network policies.
    Rules,
    /// The agent manages no part of the network.
    Nothing,
}

/// The configuration of the node's network.
#[derive(Debug, Clone)]
pub struct NetworkConfig {
    pub node_name: String,
    /// The directory in which pod addresses are stored.
    pub data_dir: PathBuf,
    /// This node's addresses. Tunnels run between the nodes' primary addresses, each of which is on one of the node's
    /// devices or translated to one by NAT.
    pub node: Addresses,
    /// The cluster's IPv4 pod CIDR; `None` in an IPv6-only cluster. The IPv6 CIDRs come from the masters.
    pub cluster_cidr: Option<Ipv4Network>,
    /// The cluster's IPv4 Service CIDR.
    pub service_cidr: Option<Ipv4Network>,
    /// How much of the network the agent sets up itself.
    pub makes: NetworkScope,
}
