//! The ports that the cluster itself needs on its machines.
//!
//! No Service, Gateway or `hostPort` gets such a port on a machine's address, because the cluster could then no longer
//! be repaired through its API. The API server's port is not listed here; it comes from the EndpointSlice
//! `default/kubernetes`.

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

/// Annotation on the EndpointSlice `default/kubernetes`: the Raft ports in use other than [`RAFT`], and the web console's
/// port, comma-separated.
pub const RAFT_PORTS_ANNOTATION: &str = "xebec.dev/raft-ports";

/// A port that is reserved on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReservedPort {
    /// `TCP` or `UDP`.
    pub protocol: &'static str,
    pub number: u16,
    /// The port's purpose, for use in messages.
    pub purpose: &'static str,
}

/// Returns the ports reserved on all nodes. The WireGuard ports are reserved only if traffic between nodes is
/// encrypted.
pub fn on_nodes(is_encrypted: bool) -> impl Iterator<Item = ReservedPort> {
    let base_ports = [
        ("TCP", KUBELET, "the kubelet API"),
        ("TCP", NODE_HEALTH, "the node's health check"),
        ("UDP", OVERLAY, "the pod network (VXLAN)"),
    ];
    let tunnels = WIREGUARD.map(|number| ("UDP", number, "encryption between nodes (WireGuard)"));
    let ports = base_ports.into_iter().chain(tunnels.into_iter().filter(move |_| is_encrypted));
    ports.map(|(protocol, number, purpose)| ReservedPort { protocol, number, purpose })
}

/// Returns the purpose of a port if it is reserved on nodes.
pub fn purpose_on_nodes(protocol: &str, number: i64, is_encrypted: bool) -> Option<&'static str> {
    let found = on_nodes(is_encrypted).find(|port| port.protocol == protocol && i64::from(port.number) == number);
    found.map(|port| port.purpose)
}

/// Returns the masters' Raft TCP ports, given the metadata of the EndpointSlice `default/kubernetes`.
pub fn raft_ports(masters_slice: &Meta) -> BTreeSet<u16> {
    let others = masters_slice.annotations.get(RAFT_PORTS_ANNOTATION).into_iter().flat_map(|list| list.split(','));
    others.filter_map(|port| port.trim().parse().ok()).chain([RAFT]).collect()
}

/// Returns a warning if the port is unavailable to workloads with default settings.
pub fn warning(protocol: &str, number: i64) -> Option<String> {
    let on_masters = (protocol == "TCP" && number == i64::from(RAFT)).then(|| "on masters for Raft".to_owned());
    let on_nodes = || purpose_on_nodes(protocol, number, true).map(|purpose| format!("on nodes for {purpose}"));
    let location = on_masters.or_else(on_nodes)?;
    Some(format!(
        "{number}/{protocol} is reserved {location}, and is not forwarded on machines that use it; choose \
         another port"
    ))
}
