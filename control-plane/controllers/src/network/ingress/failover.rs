//! Failover for ports 80 and 443 of a node whose proxy is not ready, for example during an update: the ready proxies of
//! other nodes take the traffic.
//!
//! ```text
//!  node without a ready proxy ─▶ its addresses in the status of Service `ingress-failover` ─▶ its ports forward to ready proxies
//! ```
//!
//! In a node's nftables rules, load balancer ports take precedence over `hostPort`. Once the node's addresses are
//! removed from the Service, `hostPort` sends traffic to the local proxy again. Open connections are not moved. A
//! terminating proxy accepts new connections for a few more seconds, so no client is refused before the node has
//! observed the change. The Service exists only while a node needs it.
//!
//! The other proxies see the node's address instead of the client's. So failover is disabled if an Ingress restricts
//! source IPs, or if the proxy trusts an upstream load balancer by its address.

use std::time::Duration;

use serde_json::{Value, json};
use xebec_model::fit::PodRequirements;
use xebec_model::settings::network_settings;

use super::service::{PORTS, port};
use super::{CONTROLLER, NAMESPACE, daemon, served_classes};
use crate::action::Action;
use crate::network::service_lb::{ingress_entry, serving_on};
use crate::network::{proxy, service_lb};
use crate::resource::{ObjectRef, Resource};
use crate::state::daemons::fit::{NodeFit, may_affect_fit};
use crate::state::load_balancer::{self, Port, addresses, takes_traffic};
use crate::state::owners::owner_reference;
use crate::state::{ClusterState, Entry, NodeGroup, Transition};
use crate::time::ClockReading;

const SERVICE: &str = "ingress-failover";
/// Above this many nodes without a proxy, the proxy is being newly deployed, as for the first Ingress, rather than
/// updated. The limit matters because every node needs a rule for each pair of address and ready proxy.
const MAX_NODES: usize = 32;
/// Keys in the network ConfigMap that indicate an upstream proxy that passes on client addresses.
const UPSTREAM_PROXY_KEYS: [&str; 2] = [network_settings::FORWARDED_HEADERS, network_settings::PROXY_PROTOCOL];

fn reference() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, NAMESPACE, SERVICE)
}

/// Whether the change can start or end a node's need for failover.
pub(super) fn is_affected_by(state: &ClusterState, change: &Transition<'_>) -> bool {
    match change.object.resource {
        Resource::NODES => {
            may_affect_fit(change)
                || change.before.into_iter().flat_map(addresses).ne(change.after.into_iter().flat_map(addresses))
        }
        Resource::PODS => change.before.and_then(occupied_node) != change.after.and_then(occupied_node),
        Resource::SERVICES => *change.object == reference() || service_lb::affects_proxy(state, change),
        _ => false,
    }
}

/// Returns the pod's node if the pod is a serving proxy, or uses host ports that the proxy may need.
fn occupied_node(pod: &Entry) -> Option<&str> {
    if proxy::owns(pod) {
        return serving_on(pod);
    }
    let info = pod.facts.pod().filter(|info| !info.demand.host_ports.is_empty() && !info.phase.is_final())?;
    info.node.as_deref()
}

/// Maintains the Service, with the addresses of all nodes that need failover, while there are any.
pub(super) fn reconcile_service(state: &ClusterState, now: ClockReading) -> Option<Action> {
    let set = proxy::daemon_set(state)?;
    let addresses = if needs_source_ip(state) { Vec::new() } else { addresses_needing_failover(state, set, now) };
    let ports = if addresses.is_empty() { Vec::new() } else { ports(state, set) };
    let Some(service) = state.get(&reference()) else {
        return (!ports.is_empty()).then(|| create(set, &ports, proxy::ip_family_policy(state)));
    };
    let info = service.object.service().filter(|_| proxy::owns(service) && !service.is_deleting())?;
    if ports.is_empty() || load_balancer::ports(&info.spec) != ports {
        // If different ports are needed, the next reconcile recreates it.
        return Some(Action::Delete { target: service.uid_target(), grace_seconds: None, propagation: None });
    }
    let ingress_entries: Vec<_> = addresses.iter().map(|address| ingress_entry(address, &ports)).collect();
    service_lb::ingress_status_patch(service, &info.ingress, &ingress_entries)
}

/// Whether the proxy must see the real source IP of connections.
fn needs_source_ip(state: &ClusterState) -> bool {
    let map = ObjectRef::new(Resource::CONFIG_MAPS, network_settings::NAMESPACE, network_settings::NAME);
    let settings = state.get(&map).map(|map| map.object.to_value()).unwrap_or_default();
    let is_set = |key: &&str| settings["data"][*key].as_str().is_some_and(network_settings::is_true);
    UPSTREAM_PROXY_KEYS.iter().any(is_set)
        || served_classes(state).any(|class| state.has_source_restricted_ingress(class))
}

/// Returns the addresses of nodes that should have a ready proxy but do not, provided that another node has one.
fn addresses_needing_failover<'a>(state: &'a ClusterState, set: &'a Entry, now: ClockReading) -> Vec<&'a str> {
    let Some(daemon_nodes) = state.daemon_nodes(set) else { return Vec::new() };
    let groups = daemon_nodes.groups(Duration::ZERO, now).into_iter();
    let (served, others): (Vec<_>, Vec<_>) = groups.partition(|group| daemon::serving_pod(group.first).is_some());
    if served.is_empty() {
        return Vec::new();
    }
    let eligible = others.iter().filter(|group| group.first.fit == NodeFit::ShouldRun).flat_map(NodeGroup::nodes);
    let eligible = eligible.filter_map(|node| state.get(&ObjectRef::cluster(Resource::NODES, node.name)));
    let needs_failover =
        |node: &&Entry| takes_traffic(node).is_some() && !has_port_conflict(state, daemon_nodes.demand(), node);
    let mut nodes: Vec<&Entry> = eligible.filter(needs_failover).take(MAX_NODES + 1).collect();
    nodes.sort_by_key(|node| &node.reference.name);
    if nodes.len() > MAX_NODES { Vec::new() } else { nodes.into_iter().flat_map(addresses).collect() }
}

/// Whether another pod on the node uses a host port that the proxy requests.
fn has_port_conflict(state: &ClusterState, demand: &PodRequirements, node: &Entry) -> bool {
    let others = state.pods_on(&node.reference.name).filter(|pod| !proxy::owns(pod) && occupied_node(pod).is_some());
    let mut taken = others.filter_map(|pod| pod.facts.pod()).flat_map(|info| &info.demand.host_ports);
    taken.any(|taken| demand.host_ports.iter().any(|port| port.conflicts(taken)))
}

/// Returns the host ports that the proxy requests, except those owned by Services.
fn ports(state: &ClusterState, set: &Entry) -> Vec<Port> {
    let (requested, taken_by_services) = (proxy::host_ports(set), service_lb::proxy_conflicts(state));
    let ports = PORTS.iter().map(|(_, number, _)| ("TCP".to_owned(), i32::from(*number)));
    ports.filter(|port| requested.contains(port) && taken_by_services.iter().all(|(taken, _)| taken != port)).collect()
}

fn create(set: &Entry, ports: &[Port], policy: &str) -> Action {
    let is_forwarded =
        |(_, number, _): &&(&str, u16, u16)| ports.iter().any(|(_, forwarded)| *forwarded == i32::from(*number));
    let ports: Vec<Value> = PORTS.iter().filter(is_forwarded).copied().map(port).collect();
    // The class makes load balancer controllers ignore this Service.
    let spec = json!({
        "type": "LoadBalancer", "loadBalancerClass": CONTROLLER, "selector": proxy::labels(), "ports": ports,
        "ipFamilyPolicy": policy, "allocateLoadBalancerNodePorts": false,
    });
    let metadata = json!({"name": SERVICE, "namespace": NAMESPACE, "ownerReferences": [owner_reference(set)]});
    let object = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Action::Create { resource: Resource::SERVICES, namespace: NAMESPACE.to_owned(), object }
}
