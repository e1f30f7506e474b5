//! Tracks the programmed nftables state and computes the smallest transaction that reaches the desired state.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::slots::{EndpointSlots, NumberedEndpoint, SlotChange};
use super::traffic_path::TrafficPath;
use super::{
    BalancerChain, Destination, Element, HostPort, NodeNetwork, ServiceDelta, StaleUdpTarget, Transaction, base,
};
use crate::network::addresses::AddressRange;
use crate::network::dns::isolation_rules;
use crate::network::firewall::mark_rules;
use crate::network::service::{Endpoint, Port, PortKey, Protocol, Service, ServiceName};
use crate::network::table::for_family;

/// The programmed state of a Service for one traffic path.
#[derive(Debug, Clone, Default)]
struct ServiceRules {
    slots: BTreeMap<PortKey, EndpointSlots>,
    elements: BTreeSet<Element>,
}

/// The elements of a Service port and the endpoints that they refer to.
#[derive(Debug, Default)]
struct PortRules {
    elements: BTreeSet<Element>,
    endpoints: BTreeSet<(PortKey, Endpoint)>,
}

/// The programmed state of all Services for one IP family.
#[derive(Debug, Clone)]
pub struct ServiceTable {
    node_network: NodeNetwork,
    services: BTreeMap<ServiceName, BTreeMap<TrafficPath, ServiceRules>>,
    chains: BTreeSet<BalancerChain>,
    hairpins: BTreeMap<IpAddr, usize>,
    host_ports: BTreeSet<HostPort>,
    nodes: BTreeSet<IpAddr>,
}

impl ServiceTable {
    /// Creates an empty state.
    pub fn new(node_network: NodeNetwork) -> ServiceTable {
        let (services, chains, hairpins, host_ports, nodes) = Default::default();
        ServiceTable { node_network, services, chains, hairpins, host_ports, nodes }
    }

    /// Returns the node's network configuration.
    pub fn node_network(&self) -> &NodeNetwork {
        &self.node_network
    }

    /// Returns the names of the programmed Services.
    pub fn names(&self) -> impl Iterator<Item = &ServiceName> {
        self.services.keys()
    }

    /// Applies the new states of Services (`None` if deleted) and returns the transaction. The cost does not depend on
    /// other Services.
    pub fn update<'a>(
        &mut self,
        changed: impl IntoIterator<Item = (&'a ServiceName, Option<&'a Service>)>,
    ) -> Transaction {
        self.update_changed(changed.into_iter().map(|(name, service)| (name, service, &ServiceDelta::Whole)))
    }

    /// Like `update`, with details of what changed in each Service. The cost does not depend on its other endpoints.
    pub fn update_changed<'a>(
        &mut self,
        changed: impl IntoIterator<Item = (&'a ServiceName, Option<&'a Service>, &'a ServiceDelta)>,
    ) -> Transaction {
        let mut transaction = Transaction::new(self.node_network.family());
        for (name, service, changed) in changed {
            match (service, changed) {
                (Some(service), ServiceDelta::Endpoints(touched)) => {
                    self.set_endpoints(name, service, touched, &mut transaction);
                }
                _ => self.set(name, service, &mut transaction),
            }
        }
        // An element that moves from one Service to another in the same transaction is left in place.
        let both: Vec<Element> = transaction.removed.intersection(&transaction.added).copied().collect();
        for element in both {
            transaction.removed.remove(&element);
            transaction.added.remove(&element);
        }
        transaction
    }

    /// Sets all host ports of this node and returns the transaction.
    pub fn update_host_ports(&mut self, ports: &BTreeSet<HostPort>) -> Transaction {
        let of_family = ports.iter().filter(|port| self.node_network.is_of_family(port.to.address));
        let ports: BTreeSet<HostPort> = of_family.copied().collect();
        let before = std::mem::replace(&mut self.host_ports, ports.clone());
        let elements = |ports: &BTreeSet<HostPort>| ports.iter().flat_map(HostPort::elements).collect::<BTreeSet<_>>();
        let addresses = |ports: &BTreeSet<HostPort>| ports.iter().map(|port| port.to.address).collect::<Vec<_>>();
        let (old, new) = (elements(&before), elements(&ports));
        let removed_udp = before.difference(&ports).filter(|port| port.protocol == Protocol::Udp);
        let mut transaction = Transaction {
            removed: old.difference(&new).copied().collect(),
            added: new.difference(&old).copied().collect(),
            stale_udp: removed_udp.map(|port| StaleUdpTarget { endpoint: port.to }).collect(),
            ..Transaction::new(self.node_network.family())
        };
        self.count_hairpins(&addresses(&before), &addresses(&ports), &mut transaction);
        transaction
    }

    /// Sets the source addresses of all other nodes and returns the transaction.
    pub fn update_nodes(&mut self, nodes: &BTreeSet<IpAddr>) -> Transaction {
        let of_family = nodes.iter().copied().filter(|node| self.node_network.is_of_family(*node)).collect();
        let before = std::mem::replace(&mut self.nodes, of_family);
        Transaction {
            removed: before.difference(&self.nodes).copied().map(Element::Node).collect(),
            added: self.nodes.difference(&before).copied().map(Element::Node).collect(),
            ..Transaction::new(self.node_network.family())
        }
    }

    /// Returns a script that replaces the whole table.
    pub fn full_script(&self) -> String {
        let services = self.programmed().flat_map(|programmed| programmed.elements.iter().copied());
        let hairpins = self.hairpins.keys().copied().map(Element::Hairpin);
        let nodes = self.nodes.iter().copied().map(Element::Node);
        let added =
            services.chain(hairpins).chain(nodes).chain(self.host_ports.iter().flat_map(HostPort::elements)).collect();
        let family = self.node_network.family();
        let full_transaction = Transaction { chains: self.chains.clone(), added, ..Transaction::new(family) };
        for_family(family, base(&self.node_network.networks) + &isolation_rules(family) + &mark_rules(family))
            + &full_transaction.script()
    }

    /// Returns all endpoints of UDP ports.
    pub fn udp_endpoints(&self) -> BTreeSet<Endpoint> {
        let slots = self.programmed().flat_map(|programmed| &programmed.slots);
        let udp = slots.filter(|((protocol, _), _)| *protocol == Protocol::Udp);
        let host = self.host_ports.iter().filter(|port| port.protocol == Protocol::Udp).map(|port| port.to);
        udp.flat_map(|(_, slots)| slots.iter()).chain(host).collect()
    }

    fn programmed(&self) -> impl Iterator<Item = &ServiceRules> {
        self.services.values().flat_map(BTreeMap::values)
    }

    fn set(&mut self, name: &ServiceName, service: Option<&Service>, transaction: &mut Transaction) {
        let mut before = self.services.remove(name).unwrap_or_default();
        let Some(service) = service.filter(|service| service.has_family(self.node_network.family())) else {
            return self.remove_paths(before, transaction);
        };
        let mut after = BTreeMap::new();
        for path in TrafficPath::paths(service) {
            let old = before.remove(&path).unwrap_or_default();
            let new = program(service, path, &self.node_network, &old.slots);
            self.replace(&old, &new, transaction);
            after.insert(path, new);
        }
        self.remove_paths(before, transaction);
        self.services.insert(name.clone(), after);
    }

    fn remove_paths(&mut self, paths: BTreeMap<TrafficPath, ServiceRules>, transaction: &mut Transaction) {
        paths.values().for_each(|path| self.replace(path, &ServiceRules::default(), transaction));
    }

    fn replace(&mut self, before: &ServiceRules, after: &ServiceRules, transaction: &mut Transaction) {
        self.replace_elements(&before.elements, &after.elements, transaction);
        self.replace_endpoints(&before.endpoints(), &after.endpoints(), transaction);
    }

    /// Updates a Service of which only the endpoints in `touched` have changed.
    fn set_endpoints(
        &mut self,
        name: &ServiceName,
        service: &Service,
        touched: &BTreeMap<PortKey, BTreeSet<Endpoint>>,
        transaction: &mut Transaction,
    ) {
        let Some(mut paths) = self.services.remove(name) else {
            return self.set(name, Some(service), transaction);
        };
        let touched = service.ports.iter().filter_map(|port| Some((port, touched.get(&port.key())?)));
        let touched: Vec<_> = touched.collect();
        for (path, programmed) in &mut paths {
            for (port, endpoints) in &touched {
                let (before, after) = programmed.set_endpoints(service, (*path, *port), &self.node_network, endpoints);
                self.replace_elements(&before.elements, &after.elements, transaction);
                self.replace_endpoints(&before.endpoints, &after.endpoints, transaction);
            }
        }
        self.services.insert(name.clone(), paths);
    }

    fn replace_elements(
        &mut self,
        before: &BTreeSet<Element>,
        after: &BTreeSet<Element>,
        transaction: &mut Transaction,
    ) {
        transaction.removed.extend(before.difference(after));
        transaction.added.extend(after.difference(before));
        for chain in after.iter().filter_map(Element::balancer) {
            if self.chains.insert(chain) {
                transaction.chains.insert(chain);
            }
        }
    }

    fn replace_endpoints(
        &mut self,
        before: &BTreeSet<(PortKey, Endpoint)>,
        after: &BTreeSet<(PortKey, Endpoint)>,
        transaction: &mut Transaction,
    ) {
        let removed_udp = before.difference(after).filter(|((protocol, _), _)| *protocol == Protocol::Udp);
        transaction.stale_udp.extend(removed_udp.map(|(_, endpoint)| StaleUdpTarget { endpoint: *endpoint }));
        let (old, new) = (self.local_addresses(before), self.local_addresses(after));
        self.count_hairpins(&old, &new, transaction);
    }

    fn count_hairpins(&mut self, before: &[IpAddr], after: &[IpAddr], transaction: &mut Transaction) {
        for address in after {
            let users = self.hairpins.entry(*address).or_default();
            *users += 1;
            if *users == 1 {
                transaction.added.insert(Element::Hairpin(*address));
            }
        }
        for address in before {
            let users = self.hairpins.get_mut(address);
            let last = users.is_some_and(|users| {
                *users -= 1;
                *users == 0
            });
            if last {
                self.hairpins.remove(address);
                transaction.removed.insert(Element::Hairpin(*address));
            }
        }
    }

    fn local_addresses(&self, endpoints: &BTreeSet<(PortKey, Endpoint)>) -> Vec<IpAddr> {
        let Some(local) = self.node_network.subnet else { return Vec::new() };
        endpoints.iter().map(|(_, endpoint)| endpoint.address).filter(|address| local.contains(*address)).collect()
    }
}

impl ServiceRules {
    fn endpoints(&self) -> BTreeSet<(PortKey, Endpoint)> {
        self.slots.iter().flat_map(|(port, slots)| slots.iter().map(move |endpoint| (*port, endpoint))).collect()
    }

    /// Applies changes to the `touched` endpoints of a port. Returns the affected rules before and after.
    fn set_endpoints(
        &mut self,
        service: &Service,
        (path, port): (TrafficPath, &Port),
        node_network: &NodeNetwork,
        touched: &BTreeSet<Endpoint>,
    ) -> (PortRules, PortRules) {
        let slots = self.slots.entry(port.key()).or_default();
        let count = slots.count();
        let handovers = assign_slots(slots, service, (path, port), node_network, touched);
        let old_slots = handovers.iter().filter_map(|handover| Some((handover.slot, handover.before?)));
        let new_slots = handovers.iter().filter_map(|handover| Some((handover.slot, handover.after?)));
        let service_port = ServicePort { service, port, path, node_network };
        let (before, after) =
            (service_port.port_rules(count, old_slots), service_port.port_rules(slots.count(), new_slots));
        for element in &before.elements {
            self.elements.remove(element);
        }
        self.elements.extend(&after.elements);
        (before, after)
    }
}

fn program(
    service: &Service,
    path: TrafficPath,
    node_network: &NodeNetwork,
    before: &BTreeMap<PortKey, EndpointSlots>,
) -> ServiceRules {
    let mut programmed = ServiceRules::default();
    for port in &service.ports {
        let mut slots = before.get(&port.key()).cloned().unwrap_or_default();
        let terminating = service.leaving.get(&port.key()).into_iter().flatten();
        let all = slots.iter().chain(port.endpoints.iter().chain(terminating).copied()).collect();
        assign_slots(&mut slots, service, (path, port), node_network, &all);
        let service_port = ServicePort { service, port, path, node_network };
        programmed.elements.extend(service_port.port_rules(slots.count(), (0..).zip(slots.numbered())).elements);
        programmed.slots.insert(port.key(), slots);
    }
    programmed
}

/// Assigns slots to the `touched` endpoints that this path can use: the ready ones or, if there are none, those that
/// are terminating but still serving.
fn assign_slots(
    slots: &mut EndpointSlots,
    service: &Service,
    (path, port): (TrafficPath, &Port),
    node_network: &NodeNetwork,
    touched: &BTreeSet<Endpoint>,
) -> Vec<SlotChange> {
    let usable = |all: &BTreeSet<Endpoint>| -> BTreeSet<Endpoint> {
        let is_usable =
            |endpoint: &&Endpoint| all.contains(*endpoint) && path.uses_endpoint(service, port, endpoint, node_network);
        touched.iter().filter(is_usable).copied().collect()
    };
    let ready = usable(&port.endpoints);
    // Every change touches all terminating endpoints, so an untouched endpoint with a slot is ready.
    let has_ready = !ready.is_empty() || slots.iter().any(|endpoint| !touched.contains(&endpoint));
    let terminating = service.leaving.get(&port.key()).filter(|_| !has_ready);
    slots.update(touched, &terminating.map_or(ready, usable))
}

/// A Service port as reached through one traffic path.
struct ServicePort<'a> {
    service: &'a Service,
    port: &'a Port,
    path: TrafficPath,
    node_network: &'a NodeNetwork,
}

impl ServicePort<'_> {
    /// Returns the elements that dispatch to a port with `count` endpoints, and those for the endpoints in `slots`.
    fn port_rules(&self, count: u32, slots: impl Iterator<Item = (u32, NumberedEndpoint)>) -> PortRules {
        let (Port { protocol, port, node_port, .. }, path) = (self.port, self.path);
        let (protocol, port, node_port) = (*protocol, *port, *node_port);
        let addresses = path.addresses(self.service, self.port, self.node_network);
        let mut port_rules = PortRules { elements: self.port_elements(&addresses, count), endpoints: BTreeSet::new() };
        for (slot, NumberedEndpoint { number, endpoint: to }) in slots {
            let [slot, number] = [slot, number].map(|index| path.first_mark() + index);
            let is_sticky = self.service.affinity_seconds > 0;
            let index = if is_sticky { number } else { slot };
            port_rules.endpoints.insert((self.port.key(), to));
            port_rules.elements.extend(addresses.iter().map(|vip| Element::Endpoint {
                vip: *vip,
                protocol,
                port,
                index,
                to,
            }));
            if node_port != 0 && path.has_external() {
                port_rules.elements.insert(Element::NodeEndpoint { protocol, port: node_port, index, to });
            }
            if is_sticky {
                let choice = |(vip, port)| Element::Choice { vip, protocol, port, slot, number };
                port_rules.elements.extend(self.frontends(&addresses).map(choice));
            }
        }
        port_rules
    }

    /// Returns the port's frontends: each address with the port, and the node port.
    fn frontends(&self, addresses: &[IpAddr]) -> impl Iterator<Item = (Option<IpAddr>, u16)> {
        let Port { port, node_port, .. } = *self.port;
        let node_port = Some((None, node_port)).filter(|_| node_port != 0 && self.path.has_external());
        addresses.iter().map(move |vip| (Some(*vip), port)).chain(node_port)
    }

    fn port_elements(&self, addresses: &[IpAddr], count: u32) -> BTreeSet<Element> {
        let Port { protocol, port, .. } = *self.port;
        let balancer = |destination| {
            let (affinity_seconds, is_external) =
                (self.service.affinity_seconds, self.path == TrafficPath::ExternalLocal);
            BalancerChain { destination, count, affinity_seconds, is_outside: is_external }
        };
        let chain_for = |destination| (count > 0).then(|| balancer(destination));
        let node_port = Some(self.port.node_port).filter(|port| *port != 0 && self.path.has_external());
        if self.path == TrafficPath::ExternalLocal {
            let service = |vip: &IpAddr| Element::OutsideService {
                vip: *vip,
                protocol,
                port,
                balancer: chain_for(Destination::Vip),
            };
            let node_port =
                node_port.map(|port| Element::OutsidePort { protocol, port, balancer: chain_for(Destination::Node) });
            return addresses.iter().map(service).chain(node_port).collect();
        }
        let service =
            |vip: &IpAddr| Some(Element::Service { vip: *vip, protocol, port, balancer: chain_for(Destination::Vip)? });
        let node_port = node_port.map(|port| match chain_for(Destination::Node) {
            None => Element::RejectedPort { protocol, port },
            Some(balancer) => Element::NodePort { protocol, port, balancer },
        });
        addresses.iter().filter_map(service).chain(node_port).chain(self.source_range_elements(addresses)).collect()
    }

    /// Returns the elements that restrict the load balancer's addresses to `loadBalancerSourceRanges`, if any are set.
    fn source_range_elements(&self, addresses: &[IpAddr]) -> Vec<Element> {
        let Port { protocol, port, .. } = *self.port;
        let (Service { balancer, sources, .. }, node_network) = (self.service, self.node_network);
        let restricted = addresses.iter().copied().filter(|vip| balancer.contains(vip) && !sources.is_empty());
        let source_range_elements = restricted.flat_map(|vip| {
            let source = move |clients: &AddressRange| Element::Source { vip, protocol, port, clients: *clients };
            let of_family = sources.iter().filter(move |clients| node_network.is_of_family(clients.first));
            of_family.map(source).chain([Element::Guarded { vip, protocol, port }])
        });
        source_range_elements.collect()
    }
}

#[cfg(test)]
mod tests;
