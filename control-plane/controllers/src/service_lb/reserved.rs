//! The ports that a load balancer cannot have at the nodes' addresses, because the cluster itself uses them.

use std::collections::BTreeSet;

use xebec_api::network_settings::{ENCRYPTION, Encryption, NAME, NAMESPACE};
use xebec_api::reserved_ports;

use super::{COMPONENT, Port, masters_slice};
use crate::action::{Action, EventType};
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, World};

/// A warning for the first of these ports that every node reserves.
pub(super) fn on_nodes(world: &World, service: &Entry, ports: &[Port]) -> Option<Action> {
    let settings = world.get(&ObjectRef::new(Resource::CONFIG_MAPS, NAMESPACE, NAME)).map(|map| map.object.to_value());
    let encryption = settings.as_ref().and_then(|settings| settings["data"][ENCRYPTION].as_str());
    let is_encrypted = encryption.is_some_and(|name| name.trim().parse() == Ok(Encryption::Wireguard));
    ports.iter().find_map(|(protocol, number)| {
        let purpose = reserved_ports::purpose_on_nodes(protocol, (*number).into(), is_encrypted)?;
        let message = format!("Port {number}/{protocol} of the nodes is reserved for {purpose}; choose another port");
        Some(Action::Emit(service.event(COMPONENT, EventType::Warning, "PortTaken", message)))
    })
}

/// The first of these ports that masters use, for the API or for Raft, and the masters' addresses.
pub(super) fn on_masters<'a>(world: &'a World, ports: &'a [Port]) -> Option<(&'a Port, BTreeSet<&'a str>)> {
    let entry = world.get(&masters_slice())?;
    let slice = entry.object.endpoint_slice()?;
    let raft = reserved_ports::raft_ports(entry.meta()).into_iter().map(i32::from);
    let used: BTreeSet<i32> = slice.ports.iter().filter_map(|port| port.port).chain(raft).collect();
    let port = ports.iter().find(|(protocol, number)| protocol == "TCP" && used.contains(number))?;
    Some((port, slice.endpoints().map(|master| master.address).collect()))
}
