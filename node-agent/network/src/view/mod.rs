//! The network state as the masters describe it, and what has changed since it was last programmed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use xebec_model::settings::network_settings::Encryption;
use xebec_node_client::NetworkUpdate;
use xebec_node_plan::network::addresses::NodeV6;
use xebec_node_plan::network::dns;
use xebec_node_plan::network::encryption;
use xebec_node_plan::network::encryption::{Peer, PublicKeys};
use xebec_node_plan::network::nft::{HostPort, Machines, NodeTopology, ReservedPorts, ServiceDelta, Services};
use xebec_node_plan::network::policy::{Policies, Policy, PolicyName};
use xebec_node_plan::network::pseudo_ipv4::pseudo_subnet;
use xebec_node_plan::network::routes;
use xebec_node_plan::network::service::{
    Endpoint, EndpointsChange, Hint, HintTarget, Port, PortKey, Protocol, Service, ServiceName,
};
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{self, NetworkChange, NetworkNode, NetworkPort, NetworkService, PortEndpoints};

use crate::addresses::own_addresses::OwnAddresses;
use crate::dns::names;
use crate::dns::names::KnownNames;

/// A node's network information, as far as it is valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    address: Option<IpAddr>,
    subnet: Option<Ipv4Network>,
    subnet_v6: Option<Ipv6Network>,
    keys: PublicKeys,
}

#[derive(Default)]
struct SnapshotContents {
    nodes: BTreeSet<String>,
    services: BTreeSet<ServiceName>,
    name_rules: bool,
    policies: BTreeSet<PolicyName>,
}

#[derive(Default)]
pub(crate) struct NetworkView {
    /// Whether the cluster is IPv6-only.
    is_ipv6_only: bool,
    nodes: BTreeMap<String, Node>,
    /// The encryption mode between nodes; `None` until a master has sent it.
    encryption: Option<String>,
    raft_ports: BTreeSet<u16>,
    /// The input from which the reserved ports were last computed, without the nodes, whose changes are tracked
    /// separately.
    reserved_for: Machines,
    /// Whether pod traffic with a spoofed source address is dropped.
    pub(crate) enforces_sources: bool,
    /// The load balancer addresses that this node announces.
    announced: BTreeSet<IpAddr>,
    services: Services,
    /// The addresses on which this node serves load balancer ports.
    own_addresses: OwnAddresses,
    /// The ranges that ServiceCIDR objects add to the cluster's initial Service CIDRs.
    added_services: BTreeSet<IpNetwork>,
    /// Updated immediately, since DNS records need no rules.
    names: KnownNames,
    /// The network policies of the node's pods.
    pub(crate) policies: Policies,
    /// The objects seen so far in the current snapshot; `None` outside a snapshot.
    snapshot: Option<SnapshotContents>,
    /// Whether this matches a state of the masters: a full snapshot has arrived, and every change since applied
    /// cleanly.
    complete: bool,
    /// The Service or policy whose change did not apply.
    mismatch: Option<StateMismatch>,
    nodes_changed: bool,
    generation: u64,
}

/// The object whose incremental change did not match the local state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StateMismatch {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

/// The changes that have to be programmed.
pub(crate) struct PendingChanges {
    pub(crate) nodes: bool,
    pub(crate) services: BTreeMap<ServiceName, ServiceDelta>,
    pub(crate) generation: u64,
}

impl NetworkView {
    /// Creates the view of this node, which writes DNS records to `names`.
    pub(crate) fn new(node: &str, names: KnownNames) -> NetworkView {
        let mut services = Services::default();
        services.set_topology(NodeTopology { node: node.to_owned(), zone: String::new() });
        NetworkView { services, names, ..NetworkView::default() }
    }

    /// Sets whether the cluster is IPv6-only. Nodes then have ranges of pod numbers in place of IPv4 CIDRs.
    pub(crate) fn with_ipv6_only(self, is_ipv6_only: bool) -> NetworkView {
        NetworkView { is_ipv6_only, ..self }
    }

    pub(crate) fn apply(&mut self, update: NetworkUpdate) {
        match update {
            NetworkUpdate::Resync => {
                self.snapshot = Some(SnapshotContents::default());
                self.mismatch = None;
            }
            NetworkUpdate::Change(change) if self.complete || self.snapshot.is_some() => self.change(*change),
            NetworkUpdate::Change(_) => {}
            NetworkUpdate::PodGone(uid) => self.policies.close(&uid),
            NetworkUpdate::PodBack(uid) => self.policies.open(&uid),
            NetworkUpdate::RangesV6(ranges) => {
                self.nodes_changed |= self.names.read().ranges_v6() != Some(ranges);
                self.names.write().set_ranges_v6(ranges);
            }
        }
    }

    /// Updates this machine's addresses.
    pub(crate) fn set_machine_addresses(&mut self, addresses: BTreeSet<IpAddr>) {
        self.own_addresses.set_machine(addresses, &mut self.services);
    }

    pub(crate) fn services(&self) -> &BTreeMap<ServiceName, Service> {
        self.services.all()
    }

    /// Returns, once, a change that did not match the local state. Nothing is then programmed until a full snapshot has
    /// arrived.
    pub(crate) fn take_mismatch(&mut self) -> Option<StateMismatch> {
        self.mismatch.take()
    }

    /// Returns the node's pod CIDR, or its range of pod numbers in an IPv6-only cluster.
    pub(crate) fn subnet(&self, node: &str) -> Option<Ipv4Network> {
        self.nodes.get(node)?.subnet
    }

    /// Returns the node's IPv6 configuration; `None` until both the cluster's CIDRs and the node's are known.
    pub(crate) fn v6(&self, node: &str) -> Option<NodeV6> {
        Some(NodeV6 { ranges: self.names.read().ranges_v6()?, subnet: self.nodes.get(node)?.subnet_v6? })
    }

    /// Returns all other nodes that have an address and a pod CIDR.
    pub(crate) fn peers(&self, node: &str) -> Vec<Peer> {
        let others = self.nodes.iter().filter(|(name, _)| name.as_str() != node);
        let peer = |(name, other): (&String, &Node)| {
            let (underlay, subnet, subnet_v6) = (other.address?, other.subnet?, other.subnet_v6);
            let peer_route = routes::Peer { underlay, subnet, subnet_v6 };
            Some(Peer { name: name.clone(), at: peer_route, keys: other.keys.clone() })
        };
        others.filter_map(peer).collect()
    }

    /// Returns the encryption mode between nodes, if a master has sent it.
    pub(crate) fn encryption(&self) -> Option<&str> {
        self.encryption.as_deref()
    }

    /// Returns the load balancer addresses that this node announces.
    pub(crate) fn announced(&self) -> &BTreeSet<IpAddr> {
        &self.announced
    }

    /// Returns the ranges that ServiceCIDRs add, in the cluster's IP families. A range that contains the address of a
    /// node or master is omitted: this node would lose contact with them, and never learn that the range was deleted.
    pub(crate) fn added_services(&self) -> BTreeSet<IpNetwork> {
        let nodes = || self.nodes.values().filter_map(|node| node.address);
        let is_free =
            |range: &&IpNetwork| !nodes().chain(self.services.masters()).any(|machine| range.contains(machine));
        let is_used = |range: &&IpNetwork| range.is_ipv6() || !self.is_ipv6_only;
        self.added_services.iter().filter(is_used).filter(is_free).copied().collect()
    }

    /// Whether this is a complete state from the masters.
    pub(crate) fn is_complete(&self) -> bool {
        self.complete && self.snapshot.is_none()
    }

    /// Takes the pending changes. Returns `None` during a snapshot, since a partial one is not a valid state.
    pub(crate) fn take_due(&mut self) -> Option<PendingChanges> {
        if !self.is_complete() {
            return None;
        }
        let nodes = std::mem::take(&mut self.nodes_changed);
        self.reserve_ports(nodes);
        Some(PendingChanges { nodes, services: self.services.take_changed(), generation: self.generation })
    }

    /// Filters out the `hostPort`s that conflict with reserved ports.
    pub(crate) fn unreserved(&self, mut ports: BTreeSet<HostPort>) -> BTreeSet<HostPort> {
        ports.retain(|port| !self.services.reserved().conflicts_with(port));
        ports
    }

    fn reserve_ports(&mut self, have_nodes_changed: bool) {
        let machines = Machines {
            own: self.own_addresses.of_node().collect(),
            nodes: BTreeSet::new(),
            masters: self.services.master_endpoints().map(|master| (master.address, master.port)).collect(),
            raft_ports: self.raft_ports.clone(),
            is_encrypted: self.encryption() == Some(Encryption::Wireguard.as_str()),
        };
        if have_nodes_changed || machines != self.reserved_for {
            self.reserved_for = machines.clone();
            let nodes = self.nodes.values().filter_map(|node| node.address).collect();
            self.services.set_reserved(ReservedPorts::of(Machines { nodes, ..machines }));
        }
    }

    fn change(&mut self, change: NetworkChange) {
        self.generation = self.generation.max(change.generation);
        match change.change {
            Some(Change::Node(node)) => self.set_node(node),
            Some(Change::NodeRemoved(name)) => self.remove_node(&name),
            Some(Change::Service(service)) => self.set_service(service),
            Some(Change::ServiceRemoved(name)) => self.remove_service(&service_name(Some(name))),
            Some(Change::Endpoints(change)) => self.change_endpoints(change),
            Some(Change::NameRules(rules)) => {
                self.snapshot.iter_mut().for_each(|seen| seen.name_rules = true);
                self.names.set_rules(&rules);
            }
            Some(Change::Policy(policy)) => self.set_policy(policy_decoding::policy(policy)),
            Some(Change::ClusterPolicy(policy)) => self.set_policy(policy_decoding::cluster_policy(policy)),
            Some(Change::PolicyRemoved(name)) => self.policies.remove(&policy_decoding::name(Some(name))),
            Some(Change::PolicyPods(change) | Change::ClusterPolicyPods(change)) => {
                let name = policy_decoding::name(change.policy);
                let added = change.added.into_iter().map(policy_decoding::pod).collect();
                let applies = self.policies.change_pods(&name, added, &change.removed.into_iter().collect());
                self.check_applied(applies, &name.namespace, &name.name);
            }
            Some(Change::PolicyPeers(change) | Change::ClusterPolicyPeers(change)) => {
                let (name, rule, peers) = policy_decoding::peers(change);
                let applies = self.policies.change_peers(&name, rule, &peers);
                self.check_applied(applies, &name.namespace, &name.name);
            }
            Some(Change::Settings(settings)) => {
                self.enforces_sources = settings.enforce_pod_source_addresses;
                self.nodes_changed |= self.encryption.as_ref() != Some(&settings.encryption);
                self.encryption = Some(settings.encryption);
                self.raft_ports = settings.raft_ports.iter().copied().filter_map(port_number).collect();
                let network = |text: &String| text.parse::<IpNetwork>().ok();
                self.added_services = settings.service_cidrs.iter().filter_map(network).collect();
            }
            Some(Change::Announced(announced)) => {
                let announced: BTreeSet<IpAddr> = policy_decoding::addresses(&announced.addresses).collect();
                self.nodes_changed |= self.announced != announced;
                self.announced = announced;
            }
            Some(Change::SnapshotComplete(_)) => self.complete_snapshot(),
            None => {}
        }
        if self.complete && self.snapshot.is_none() {
            self.names.write().complete(self.generation);
        }
    }

    fn set_node(&mut self, node: NetworkNode) {
        if let Some(seen) = &mut self.snapshot {
            seen.nodes.insert(node.name.clone());
        }
        if self.services.topology().node == node.name {
            self.services.set_topology(NodeTopology { node: node.name.clone(), zone: node.zone });
            let external = policy_decoding::addresses(&node.external_addresses).collect();
            self.own_addresses.set_node_external(external, &mut self.services);
        }
        let subnet_v6 = node.pod_cidr_v6.parse().ok();
        let subnet = if self.is_ipv6_only { subnet_v6.and_then(pseudo_subnet) } else { node.pod_cidr.parse().ok() };
        // All tunnels use the same IP family.
        let address = node.address.parse().ok().filter(|address: &IpAddr| address.is_ipv6() == self.is_ipv6_only);
        let previous = self.nodes.remove(&node.name);
        let keys = match node.wireguard_keys {
            Some(keys) => encryption::parse_public_keys(&keys),
            None => previous.as_ref().map(|previous| previous.keys.clone()).unwrap_or_default(),
        };
        let new = Node { address, subnet, subnet_v6, keys };
        self.nodes_changed |= previous.as_ref() != Some(&new);
        self.nodes.insert(node.name, new);
    }

    fn remove_node(&mut self, name: &str) {
        self.nodes_changed |= self.nodes.remove(name).is_some();
    }

    fn set_service(&mut self, service: NetworkService) {
        let name = service_name(service.name.clone());
        if let Some(seen) = &mut self.snapshot {
            seen.services.insert(name.clone());
        }
        let read = read_service(&service);
        self.names.write().set(name.clone(), names::read_service(&service, &read.ports));
        let read = self.own_addresses.add_service(&name, read);
        self.services.set(name, read);
    }

    fn remove_service(&mut self, name: &ServiceName) {
        self.names.write().remove(name);
        self.own_addresses.remove_service(name);
        self.services.remove(name);
    }

    fn change_endpoints(&mut self, change: v1::EndpointsChange) {
        let name = service_name(change.service);
        let (ports, terminating): (Vec<_>, Vec<_>) = change.ports.into_iter().filter_map(read_change).unzip();
        let applies = ports.iter().all(|change| self.services.change_endpoints(&name, change))
            && terminating.iter().all(|change| self.services.change_terminating(&name, change));
        if !self.check_applied(applies, &name.namespace, &name.name) {
            return;
        }
        let [added, removed] = [change.hints_added, change.hints_removed].map(read_hints);
        self.services.change_hints(&name, added, &removed);
        let [added, removed] = [change.names_added, change.names_removed].map(|hosts| names::read_hosts(&hosts));
        self.names.write().change(&name, &dns::ServiceChange { ports, added, removed });
    }

    /// Returns whether an incremental change is valid, and records a mismatch if not. It is never valid during a
    /// snapshot, because objects that the snapshot has not reached yet are from an earlier state.
    fn check_applied(&mut self, applies: bool, namespace: &str, name: &str) -> bool {
        let is_valid = applies && self.snapshot.is_none();
        if !is_valid {
            let mismatch = StateMismatch { namespace: namespace.to_owned(), name: name.to_owned() };
            (self.snapshot, self.complete, self.mismatch) = (None, false, Some(mismatch));
        }
        is_valid
    }

    fn set_policy(&mut self, (name, policy): (PolicyName, Policy)) {
        if let Some(seen) = &mut self.snapshot {
            seen.policies.insert(name.clone());
        }
        self.policies.set(name, policy);
    }

    fn complete_snapshot(&mut self) {
        let Some(seen) = self.snapshot.take() else { return };
        self.complete = true;
        let nodes: Vec<String> = self.nodes.keys().filter(|name| !seen.nodes.contains(*name)).cloned().collect();
        nodes.iter().for_each(|name| self.remove_node(name));
        let removed = self.services.all().keys().filter(|name| !seen.services.contains(name));
        let removed: Vec<ServiceName> = removed.cloned().collect();
        for name in &removed {
            self.own_addresses.remove_service(name);
            self.services.remove(name);
        }
        // The records may include some that a previous agent saved.
        self.names.write().retain(&seen.services);
        if !seen.name_rules {
            self.names.set_rules(&v1::NameRules::default());
        }
        let removed = self.policies.all().map(|(name, _)| name).filter(|name| !seen.policies.contains(name));
        let removed: Vec<PolicyName> = removed.cloned().collect();
        removed.iter().for_each(|name| self.policies.remove(name));
    }
}

fn service_name(name: Option<v1::ServiceName>) -> ServiceName {
    let name = name.unwrap_or_default();
    ServiceName { namespace: name.namespace, name: name.name }
}

fn read_service(service: &NetworkService) -> Service {
    let balancer: BTreeSet<IpAddr> = policy_decoding::addresses(&service.balancer_addresses).collect();
    Service {
        cluster_ip: service.cluster_ip.parse().ok(),
        cluster_ip_v6: service.cluster_ip_v6.parse().ok(),
        ipv6_first: service.ipv6_first,
        affinity_seconds: service.affinity_seconds,
        internal_local: service.internal_local,
        external_local: service.external_local,
        left_to_others: service.left_to_others,
        health_check_port: u16::try_from(service.health_check_port).unwrap_or_default(),
        external: policy_decoding::addresses(&service.external_addresses).chain(balancer.iter().copied()).collect(),
        balancer,
        implied: BTreeSet::new(),
        sources: service.source_ranges.iter().filter_map(policy_decoding::range).collect(),
        lost: BTreeSet::new(),
        hints: read_hints(service.hints.clone()),
        far: BTreeSet::new(),
        ports: service.ports.iter().filter_map(read_port).collect(),
        leaving: service.ports.iter().filter_map(read_terminating).collect(),
    }
}

fn read_terminating(port: &NetworkPort) -> Option<(PortKey, BTreeSet<Endpoint>)> {
    let terminating = Some(read_endpoints(&port.leaving)).filter(|terminating| !terminating.is_empty())?;
    Some((read_port(port)?.key(), terminating))
}

/// Returns `None` for an unknown protocol or an invalid port number.
fn read_port(port: &NetworkPort) -> Option<Port> {
    Some(Port {
        name: port.name.clone(),
        protocol: Protocol::parse(&port.protocol)?,
        port: port_number(port.port)?,
        node_port: u16::try_from(port.node_port).ok()?,
        endpoints: read_endpoints(&port.endpoints),
    })
}

/// Decodes the changes to a port's endpoints and to its terminating endpoints.
fn read_change(message: PortEndpoints) -> Option<(EndpointsChange, EndpointsChange)> {
    let protocol = Protocol::parse(&message.protocol)?;
    let endpoints_change = |added: &[v1::Endpoint], removed: &[v1::Endpoint]| {
        let (added, removed) = (read_endpoints(added), read_endpoints(removed));
        EndpointsChange { port: message.name.clone(), protocol, added, removed }
    };
    Some((
        endpoints_change(&message.added, &message.removed),
        endpoints_change(&message.leaving_added, &message.leaving_removed),
    ))
}

fn read_hints(hints: Vec<v1::EndpointHint>) -> BTreeSet<Hint> {
    let hint = |hint: v1::EndpointHint| {
        let audience = if hint.node.is_empty() { HintTarget::Zone(hint.zone) } else { HintTarget::Node(hint.node) };
        Some(Hint { address: hint.address.parse().ok()?, audience })
    };
    hints.into_iter().filter_map(hint).collect()
}

fn read_endpoints(endpoints: &[v1::Endpoint]) -> BTreeSet<Endpoint> {
    let endpoint = |endpoint: &v1::Endpoint| {
        Some(Endpoint { address: endpoint.address.parse().ok()?, port: port_number(endpoint.port)? })
    };
    endpoints.iter().filter_map(endpoint).collect()
}

fn port_number(port: u32) -> Option<u16> {
    u16::try_from(port).ok().filter(|port| *port != 0)
}

pub(crate) mod policy_decoding;
#[cfg(test)]
mod tests;
