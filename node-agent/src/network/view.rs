//! The network as the masters describe it, and what of it has changed since it was last programmed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use xebec_api::network_settings::Encryption;
use xebec_node_plan::addresses::NodeV6;
use xebec_node_plan::dns;
use xebec_node_plan::encryption::{self, Peer, PublicKeys};
use xebec_node_plan::nft::{
    Audience, Changed, Endpoint, EndpointsChange, Hint, HostPort, Machines, Port, PortKey, Protocol, ReservedPorts,
    Service, ServiceName, Services, Topology,
};
use xebec_node_plan::numbers::numbers;
use xebec_node_plan::policy::{Policies, Policy, PolicyName};
use xebec_node_plan::routes;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{self, NetworkChange, NetworkNode, NetworkPort, NetworkService, PortEndpoints};

use super::names::{self, KnownNames};
use super::own_addresses::OwnAddresses;
use super::told_policy;
use crate::link::NetworkUpdate;

/// A node, as far as it is usable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Node {
    address: Option<IpAddr>,
    subnet: Option<Ipv4Network>,
    subnet_v6: Option<Ipv6Network>,
    keys: PublicKeys,
}

#[derive(Default)]
struct Mentioned {
    nodes: BTreeSet<String>,
    services: BTreeSet<ServiceName>,
    name_rules: bool,
    policies: BTreeSet<PolicyName>,
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct View {
    /// Whether the cluster has IPv6 alone.
    is_of_ipv6: bool,
    nodes: BTreeMap<String, Node>,
    /// By what nodes are to encrypt what they send to each other; absent until a master has said it.
    encryption: Option<String>,
    raft_ports: BTreeSet<u16>,
    /// What the reserved ports were last computed from, without the nodes, whose changes are tracked anyway.
    reserved_for: Machines,
    /// Whether packets are dropped whose source address is not their pod's.
    pub(super) enforces_sources: bool,
    /// The addresses of load balancers that this node answers for.
    announced: BTreeSet<IpAddr>,
    services: Services,
    /// The addresses at which load balancers answer here.
    own_addresses: OwnAddresses,
    /// The ranges that ServiceCIDRs add to those that services have had from the beginning.
    added_services: BTreeSet<IpNetwork>,
    /// Told at once: a name needs no rules.
    names: KnownNames,
    /// Who may speak with the node's pods.
    pub(super) policies: Policies,
    /// What the running snapshot has mentioned; absent when none runs.
    snapshot: Option<Mentioned>,
    /// Whether this is a state of the masters: a whole snapshot has come, and every change since was meant for what there was.
    complete: bool,
    /// The service or policy whose change was not.
    misfit: Option<Misfit>,
    nodes_changed: bool,
    generation: u64,
}

/// Namespace and name of what a change did not fit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Misfit {
    pub(super) namespace: String,
    pub(super) name: String,
}

/// What is to be programmed.
pub(super) struct PendingChanges {
    pub(super) nodes: bool,
    pub(super) services: BTreeMap<ServiceName, Changed>,
    pub(super) generation: u64,
}

impl View {
    /// That of this node, which tells of names there.
    pub(super) fn new(node: &str, names: KnownNames) -> View {
        let mut services = Services::default();
        services.set_topology(Topology { node: node.to_owned(), zone: String::new() });
        View { services, names, ..View::default() }
    }

    /// The same in a cluster of IPv6 alone, where nodes have numbers in place of ranges of IPv4.
    pub(super) fn of_ipv6(self, is_of_ipv6: bool) -> View {
        View { is_of_ipv6, ..self }
    }

    pub(super) fn take(&mut self, update: NetworkUpdate) {
        match update {
            NetworkUpdate::Resync => {
                self.snapshot = Some(Mentioned::default());
                self.misfit = None;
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

    /// Takes in the addresses of this machine.
    pub(super) fn set_machine_addresses(&mut self, addresses: BTreeSet<IpAddr>) {
        self.own_addresses.set_machine(addresses, &mut self.services);
    }

    pub(super) fn services(&self) -> &BTreeMap<ServiceName, Service> {
        self.services.all()
    }

    /// Says once that a change was meant for another state than there is. Nothing is due then until a whole state has come.
    pub(super) fn take_misfit(&mut self) -> Option<Misfit> {
        self.misfit.take()
    }

    /// The subnet of the node's own pods, or their numbers.
    pub(super) fn subnet(&self, node: &str) -> Option<Ipv4Network> {
        self.nodes.get(node)?.subnet
    }

    /// What the node has of IPv6; nothing until both the cluster's ranges and its own are told.
    pub(super) fn v6(&self, node: &str) -> Option<NodeV6> {
        Some(NodeV6 { ranges: self.names.read().ranges_v6()?, subnet: self.nodes.get(node)?.subnet_v6? })
    }

    /// All other nodes that can be reached.
    pub(super) fn peers(&self, node: &str) -> Vec<Peer> {
        let others = self.nodes.iter().filter(|(name, _)| name.as_str() != node);
        let peer = |(name, other): (&String, &Node)| {
            let (underlay, subnet, subnet_v6) = (other.address?, other.subnet?, other.subnet_v6);
            let at = routes::Peer { underlay, subnet, subnet_v6 };
            Some(Peer { name: name.clone(), at, keys: other.keys.clone() })
        };
        others.filter_map(peer).collect()
    }

    /// By what nodes are to encrypt what they send to each other, if any master has said it.
    pub(super) fn encryption(&self) -> Option<&str> {
        self.encryption.as_deref()
    }

    /// The addresses of load balancers that this node answers for.
    pub(super) fn announced(&self) -> &BTreeSet<IpAddr> {
        &self.announced
    }

    /// The ranges that ServiceCIDRs add, of families that the cluster has. One in which a node or a master has its address is left out: this
    /// node would lose them, and never hear that the range is gone.
    pub(super) fn added_services(&self) -> BTreeSet<IpNetwork> {
        let nodes = || self.nodes.values().filter_map(|node| node.address);
        let is_free =
            |range: &&IpNetwork| !nodes().chain(self.services.masters()).any(|machine| range.contains(machine));
        let is_used = |range: &&IpNetwork| range.is_ipv6() || !self.is_of_ipv6;
        self.added_services.iter().filter(is_used).filter(is_free).copied().collect()
    }

    /// Whether this is a whole state of the masters.
    pub(super) fn is_complete(&self) -> bool {
        self.complete && self.snapshot.is_none()
    }

    /// What has changed; nothing while a snapshot is under way, since half of one is nobody's state.
    pub(super) fn take_due(&mut self) -> Option<PendingChanges> {
        if !self.is_complete() {
            return None;
        }
        let nodes = std::mem::take(&mut self.nodes_changed);
        self.reserve_ports(nodes);
        Some(PendingChanges { nodes, services: self.services.take_changed(), generation: self.generation })
    }

    /// Those of the pods' `hostPort`s that are not reserved.
    pub(super) fn unreserved(&self, mut ports: BTreeSet<HostPort>) -> BTreeSet<HostPort> {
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
                self.snapshot.iter_mut().for_each(|mentioned| mentioned.name_rules = true);
                self.names.set_rules(&rules);
            }
            Some(Change::Policy(policy)) => self.set_policy(told_policy::policy(policy)),
            Some(Change::ClusterPolicy(policy)) => self.set_policy(told_policy::cluster_policy(policy)),
            Some(Change::PolicyRemoved(name)) => self.policies.remove(&told_policy::name(Some(name))),
            Some(Change::PolicyPods(change) | Change::ClusterPolicyPods(change)) => {
                let name = told_policy::name(change.policy);
                let added = change.added.into_iter().map(told_policy::pod).collect();
                let fits = self.policies.change_pods(&name, added, &change.removed.into_iter().collect());
                self.expect_fit(fits, &name.namespace, &name.name);
            }
            Some(Change::PolicyPeers(change) | Change::ClusterPolicyPeers(change)) => {
                let (name, rule, peers) = told_policy::peers(change);
                let fits = self.policies.change_peers(&name, rule, &peers);
                self.expect_fit(fits, &name.namespace, &name.name);
            }
            Some(Change::Settings(settings)) => {
                self.enforces_sources = settings.enforce_pod_source_addresses;
                self.nodes_changed |= self.encryption.as_ref() != Some(&settings.encryption);
                self.encryption = Some(settings.encryption);
                self.raft_ports = settings.raft_ports.iter().copied().filter_map(number).collect();
                let network = |text: &String| text.parse::<IpNetwork>().ok();
                self.added_services = settings.service_cidrs.iter().filter_map(network).collect();
            }
            Some(Change::Announced(announced)) => {
                let announced: BTreeSet<IpAddr> = told_policy::addresses(&announced.addresses).collect();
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
        if let Some(mentioned) = &mut self.snapshot {
            mentioned.nodes.insert(node.name.clone());
        }
        if self.services.topology().node == node.name {
            self.services.set_topology(Topology { node: node.name.clone(), zone: node.zone });
            let outside = told_policy::addresses(&node.external_addresses).collect();
            self.own_addresses.set_outside(outside, &mut self.services);
        }
        let subnet_v6 = node.pod_cidr_v6.parse().ok();
        let subnet = if self.is_of_ipv6 { subnet_v6.and_then(numbers) } else { node.pod_cidr.parse().ok() };
        // Tunnels are of one family.
        let address = node.address.parse().ok().filter(|address: &IpAddr| address.is_ipv6() == self.is_of_ipv6);
        let known = self.nodes.remove(&node.name);
        let keys = match node.wireguard_keys {
            Some(keys) => encryption::read(&keys),
            None => known.as_ref().map(|known| known.keys.clone()).unwrap_or_default(),
        };
        let new = Node { address, subnet, subnet_v6, keys };
        self.nodes_changed |= known.as_ref() != Some(&new);
        self.nodes.insert(node.name, new);
    }

    fn remove_node(&mut self, name: &str) {
        self.nodes_changed |= self.nodes.remove(name).is_some();
    }

    fn set_service(&mut self, service: NetworkService) {
        let name = service_name(service.name.clone());
        if let Some(mentioned) = &mut self.snapshot {
            mentioned.services.insert(name.clone());
        }
        let read = read_service(&service);
        self.names.write().set(name.clone(), names::read_service(&service, &read.ports));
        let read = self.own_addresses.take(&name, read);
        self.services.set(name, read);
    }

    fn remove_service(&mut self, name: &ServiceName) {
        self.names.write().remove(name);
        self.own_addresses.forget(name);
        self.services.remove(name);
    }

    fn change_endpoints(&mut self, change: v1::EndpointsChange) {
        let name = service_name(change.service);
        let (ports, leaving): (Vec<_>, Vec<_>) = change.ports.into_iter().filter_map(read_change).unzip();
        let fits = ports.iter().all(|change| self.services.change_endpoints(&name, change))
            && leaving.iter().all(|change| self.services.change_leaving(&name, change));
        if !self.expect_fit(fits, &name.namespace, &name.name) {
            return;
        }
        let [added, removed] = [change.hints_added, change.hints_removed].map(read_hints);
        self.services.change_hints(&name, added, &removed);
        let [added, removed] = [change.names_added, change.names_removed].map(|all| names::read_hosts(&all));
        self.names.write().change(&name, &dns::ServiceChange { ports, added, removed });
    }

    /// A snapshot holds no changes: what it has not mentioned yet is of an earlier one. Says whether the change counts.
    fn expect_fit(&mut self, fits: bool, namespace: &str, name: &str) -> bool {
        let counts = fits && self.snapshot.is_none();
        if !counts {
            let misfit = Misfit { namespace: namespace.to_owned(), name: name.to_owned() };
            (self.snapshot, self.complete, self.misfit) = (None, false, Some(misfit));
        }
        counts
    }

    fn set_policy(&mut self, (name, policy): (PolicyName, Policy)) {
        if let Some(mentioned) = &mut self.snapshot {
            mentioned.policies.insert(name.clone());
        }
        self.policies.set(name, policy);
    }

    fn complete_snapshot(&mut self) {
        let Some(mentioned) = self.snapshot.take() else { return };
        self.complete = true;
        let nodes: Vec<String> = self.nodes.keys().filter(|name| !mentioned.nodes.contains(*name)).cloned().collect();
        nodes.iter().for_each(|name| self.remove_node(name));
        let gone = self.services.all().keys().filter(|name| !mentioned.services.contains(name));
        let gone: Vec<ServiceName> = gone.cloned().collect();
        for name in &gone {
            self.own_addresses.forget(name);
            self.services.remove(name);
        }
        // Among them may be some of an agent before this one.
        self.names.write().keep(&mentioned.services);
        if !mentioned.name_rules {
            self.names.set_rules(&v1::NameRules::default());
        }
        let gone = self.policies.all().map(|(name, _)| name).filter(|name| !mentioned.policies.contains(name));
        let gone: Vec<PolicyName> = gone.cloned().collect();
        gone.iter().for_each(|name| self.policies.remove(name));
    }
}

fn service_name(name: Option<v1::ServiceName>) -> ServiceName {
    let name = name.unwrap_or_default();
    ServiceName { namespace: name.namespace, name: name.name }
}

fn read_service(service: &NetworkService) -> Service {
    let balancer: BTreeSet<IpAddr> = told_policy::addresses(&service.balancer_addresses).collect();
    Service {
        cluster_ip: service.cluster_ip.parse().ok(),
        cluster_ip_v6: service.cluster_ip_v6.parse().ok(),
        ipv6_first: service.ipv6_first,
        affinity_seconds: service.affinity_seconds,
        internal_local: service.internal_local,
        external_local: service.external_local,
        left_to_others: service.left_to_others,
        health_check_port: u16::try_from(service.health_check_port).unwrap_or_default(),
        external: told_policy::addresses(&service.external_addresses).chain(balancer.iter().copied()).collect(),
        balancer,
        implied: BTreeSet::new(),
        sources: service.source_ranges.iter().filter_map(told_policy::range).collect(),
        lost: BTreeSet::new(),
        hints: read_hints(service.hints.clone()),
        far: BTreeSet::new(),
        ports: service.ports.iter().filter_map(read_port).collect(),
        leaving: service.ports.iter().filter_map(read_leaving).collect(),
    }
}

fn read_leaving(port: &NetworkPort) -> Option<(PortKey, BTreeSet<Endpoint>)> {
    let leaving = Some(read_endpoints(&port.leaving)).filter(|leaving| !leaving.is_empty())?;
    Some((read_port(port)?.key(), leaving))
}

/// A port of an unknown protocol or an impossible number is left out.
fn read_port(port: &NetworkPort) -> Option<Port> {
    Some(Port {
        name: port.name.clone(),
        protocol: Protocol::parse(&port.protocol)?,
        port: number(port.port)?,
        node_port: u16::try_from(port.node_port).ok()?,
        endpoints: read_endpoints(&port.endpoints),
    })
}

/// What has changed of a port's endpoints, and of those that are leaving.
fn read_change(told: PortEndpoints) -> Option<(EndpointsChange, EndpointsChange)> {
    let protocol = Protocol::parse(&told.protocol)?;
    let change = |added: &[v1::Endpoint], removed: &[v1::Endpoint]| {
        let (added, removed) = (read_endpoints(added), read_endpoints(removed));
        EndpointsChange { port: told.name.clone(), protocol, added, removed }
    };
    Some((change(&told.added, &told.removed), change(&told.leaving_added, &told.leaving_removed)))
}

fn read_hints(hints: Vec<v1::EndpointHint>) -> BTreeSet<Hint> {
    let hint = |hint: v1::EndpointHint| {
        let audience = if hint.node.is_empty() { Audience::Zone(hint.zone) } else { Audience::Node(hint.node) };
        Some(Hint { address: hint.address.parse().ok()?, audience })
    };
    hints.into_iter().filter_map(hint).collect()
}

fn read_endpoints(endpoints: &[v1::Endpoint]) -> BTreeSet<Endpoint> {
    let endpoint = |endpoint: &v1::Endpoint| {
        Some(Endpoint { address: endpoint.address.parse().ok()?, port: number(endpoint.port)? })
    };
    endpoints.iter().filter_map(endpoint).collect()
}

fn number(port: u32) -> Option<u16> {
    u16::try_from(port).ok().filter(|port| *port != 0)
}

#[cfg(test)]
mod tests;
