//! The one list of the ports that the cluster itself needs on its machines.
//!
//! No Service, Gateway or `hostPort` gets such a port at a machine's address: the cluster could then no longer be repaired through its API.
//! The API's own port is not listed here, since the EndpointSlice `default/kubernetes` names it.

use std::collections::BTreeSet;

use crate::Meta;

/// Raft between masters, unless a master is configured otherwise.
pub const RAFT: u16 = 6444;
/// The agent's kubelet API: metrics, and images for other nodes.
pub const KUBELET: u16 = 10250;
/// Where external load balancers check a node's health.
pub const NODE_HEALTH: u16 = 10256;
/// VXLAN between nodes.
pub const OVERLAY: u16 = 8472;
/// WireGuard between nodes. Key rotation alternates between the two.
pub const WIREGUARD: [u16; 2] = [51820, 51821];

/// On the EndpointSlice `default/kubernetes`: the Raft ports in use other than [`RAFT`], separated by commas.
pub const RAFT_PORTS_ANNOTATION: &str = "xebec.dev/raft-ports";

/// A port that every node keeps for itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReservedPort {
    /// `TCP` or `UDP`.
    pub protocol: &'static str,
    /// The port number.
    pub number: u16,
    /// What uses it, as messages name it.
    pub purpose: &'static str,
}

/// The ports of all nodes. Those of WireGuard are free while traffic between nodes is not encrypted.
pub fn on_nodes(is_encrypted: bool) -> impl Iterator<Item = ReservedPort> {
    let always = [
        ("TCP", KUBELET, "the kubelet API"),
        ("TCP", NODE_HEALTH, "the node's health check"),
        ("UDP", OVERLAY, "the pod network (VXLAN)"),
    ];
    let tunnels = WIREGUARD.map(|number| ("UDP", number, "encryption between nodes (WireGuard)"));
    let all = always.into_iter().chain(tunnels.into_iter().filter(move |_| is_encrypted));
    all.map(|(protocol, number, purpose)| ReservedPort { protocol, number, purpose })
}

/// What the nodes keep this port for, if anything.
pub fn purpose_on_nodes(protocol: &str, number: i64, is_encrypted: bool) -> Option<&'static str> {
    let found = on_nodes(is_encrypted).find(|port| port.protocol == protocol && i64::from(port.number) == number);
    found.map(|port| port.purpose)
}

/// The TCP ports of masters for Raft, given the metadata of the EndpointSlice `default/kubernetes`.
pub fn raft_ports(masters_slice: &Meta) -> BTreeSet<u16> {
    let others = masters_slice.annotations.get(RAFT_PORTS_ANNOTATION).into_iter().flat_map(|list| list.split(','));
    others.filter_map(|port| port.trim().parse().ok()).chain([RAFT]).collect()
}

/// Where this port is unavailable to workloads with default settings, as the end of a warning.
pub(crate) fn warning(protocol: &str, number: i64) -> Option<String> {
    let on_masters = (protocol == "TCP" && number == i64::from(RAFT)).then(|| "on masters for Raft".to_owned());
    let on_nodes = || purpose_on_nodes(protocol, number, true).map(|purpose| format!("on nodes for {purpose}"));
    let place = on_masters.or_else(on_nodes)?;
    Some(format!(
        "{number}/{protocol} is reserved {place}, and is not forwarded where that uses it; choose another port"
    ))
}
