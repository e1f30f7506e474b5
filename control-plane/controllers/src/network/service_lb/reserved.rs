//! The addresses, and the ports on the nodes' addresses, that a load balancer cannot use because the cluster itself uses them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use xebec_model::networking::reserved_ports;
use xebec_model::settings::network_settings::{ENCRYPTION, Encryption, NAME, NAMESPACE};

use super::{API_ADDRESS_ANNOTATION, COMPONENT, masters_slice};
use crate::action::{Action, EventType};
use crate::resource::{ObjectRef, Resource};
use crate::state::load_balancer::Port;
use crate::state::{ClusterState, Entry};

/// Returns a warning for the first of these ports that is reserved on every node.
pub(super) fn on_nodes(state: &ClusterState, service: &Entry, ports: &[Port]) -> Option<Action> {
    let settings = state.get(&ObjectRef::new(Resource::CONFIG_MAPS, NAMESPACE, NAME)).map(|map| map.object.to_value());
    let encryption = settings.as_ref().and_then(|settings| settings["data"][ENCRYPTION].as_str());
    let is_encrypted = encryption.is_some_and(|name| name.trim().parse() == Ok(Encryption::Wireguard));
    ports.iter().find_map(|(protocol, number)| {
        let purpose = reserved_ports::purpose_on_nodes(protocol, (*number).into(), is_encrypted)?;
        let message = format!("Port {number}/{protocol} of the nodes is reserved for {purpose}; choose another port");
        Some(Action::Emit(service.event(COMPONENT, EventType::Warning, "PortTaken", message)))
    })
}

/// Returns the first of these ports that the masters use for the API or for Raft, with the masters' addresses.
pub(super) fn on_masters<'a>(state: &'a ClusterState, ports: &'a [Port]) -> Option<(&'a Port, BTreeSet<&'a str>)> {
    let entry = state.get(&masters_slice())?;
    let slice = entry.object.endpoint_slice()?;
    let raft = reserved_ports::raft_ports(entry.meta()).into_iter().map(i32::from);
    let used: BTreeSet<i32> = slice.ports.iter().filter_map(|port| port.port).chain(raft).collect();
    let port = ports.iter().find(|(protocol, number)| protocol == "TCP" && used.contains(number))?;
    Some((port, slice.endpoints().map(|master| master.address).collect()))
}

/// Returns the masters' own addresses, and the virtual one.
pub(super) fn addresses(state: &ClusterState) -> Vec<IpAddr> {
    let Some(entry) = state.get(&masters_slice()) else { return Vec::new() };
    let own =
        entry.object.endpoint_slice().into_iter().flat_map(|slice| slice.endpoints()).map(|master| master.address);
    let shared = entry.meta().annotations.get(API_ADDRESS_ANNOTATION).map(String::as_str);
    own.chain(shared).filter_map(|address| address.parse().ok()).collect()
}
