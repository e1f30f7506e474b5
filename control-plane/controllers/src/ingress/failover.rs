//! Who answers at a node's ports 80 and 443 while its own proxy is not ready, as when that is replaced: the ready ones of other nodes.
//!
//! ```text
//!  node without a ready proxy ─▶ its addresses in the status of Service `ingress-failover` ─▶ its ports lead to ready proxies
//! ```
//!
//! In a node's rules the ports of load balancers come before those of pods (`hostPort`), which lead to its own proxy again once the Service
//! lets go of them. Connections that are open stay where they are. A proxy that ends takes new ones for a few seconds more, so nobody is
//! refused before the node has heard. The Service is there only while a node needs it.
//!
//! Those proxies see the node's address in place of the client's. So there is none where that would let somebody in, or where the proxy has
//! to know who is in front of it.

use std::time::Duration;

use serde_json::{Value, json};
use xebec_api::fit::Demand;
use xebec_api::network_settings;

use super::service::{PORTS, port};
use super::{CONTROLLER, NAMESPACE, daemon, served_classes};
use crate::action::Action;
use crate::daemon_set::fit::{Fit, may_differ};
use crate::gateway::services::policy;
use crate::resource::{ObjectRef, Resource};
use crate::service_lb::{self, Port, addresses, point, serving_on, takes_traffic};
use crate::time::Moment;
use crate::workload::owners::owner_reference;
use crate::world::{Entry, NodeGroup, Transition, World};

const SERVICE: &str = "ingress-failover";
/// Where more nodes are without a proxy, it is not replaced there but new, as when the first Ingress comes. Each node has a rule for each
/// address with each ready proxy.
const MOST: usize = 32;
/// What says that something in front of the proxy speaks for its clients, in the ConfigMap of the network.
const FRONT: [&str; 2] = [network_settings::FORWARDED_HEADERS, network_settings::PROXY_PROTOCOL];

fn reference() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, NAMESPACE, SERVICE)
}

/// Whether by this change a node may need others, or need them no longer.
pub(super) fn concerns(world: &World, change: &Transition<'_>) -> bool {
    match change.object.resource {
        Resource::NODES => {
            may_differ(change)
                || change.before.into_iter().flat_map(addresses).ne(change.after.into_iter().flat_map(addresses))
        }
        Resource::PODS => change.before.and_then(holds) != change.after.and_then(holds),
        Resource::SERVICES => *change.object == reference() || service_lb::concerns_proxy(world, change),
        _ => false,
    }
}

/// The node on which a pod is the proxy and answers, or has ports of the node that the proxy may want.
fn holds(pod: &Entry) -> Option<&str> {
    if daemon::has(pod) {
        return serving_on(pod);
    }
    let facts = pod.facts.pod().filter(|facts| !facts.demand.host_ports.is_empty() && !facts.phase.is_final())?;
    facts.node.as_deref()
}

/// Has the Service while a node needs it, with the addresses of all that do.
pub(super) fn settle(world: &World, now: Moment) -> Option<Action> {
    let set = daemon::present(world)?;
    let addresses = if needs_clients(world) { Vec::new() } else { unserved(world, set, now) };
    let ports = if addresses.is_empty() { Vec::new() } else { ports(world, set) };
    let Some(service) = world.get(&reference()) else {
        return (!ports.is_empty()).then(|| create(set, &ports, policy(world)));
    };
    let facts = service.object.service().filter(|_| daemon::has(service) && !service.is_deleting())?;
    if ports.is_empty() || service_lb::ports(&facts.spec) != ports {
        // Where others are needed, the next look makes another one.
        return Some(Action::Delete { target: service.anyhow(), grace_seconds: None, propagation: None });
    }
    let points: Vec<_> = addresses.iter().map(|address| point(address, &ports)).collect();
    service_lb::settle(service, &facts.ingress, &points)
}

/// Whether the proxy has to see who is connected.
fn needs_clients(world: &World) -> bool {
    let map = ObjectRef::new(Resource::CONFIG_MAPS, network_settings::NAMESPACE, network_settings::NAME);
    let settings = world.get(&map).map(|map| map.object.to_value()).unwrap_or_default();
    let is_set = |key: &&str| settings["data"][*key].as_str().is_some_and(network_settings::is_true);
    FRONT.iter().any(is_set) || served_classes(world).any(|class| world.has_restricting(class))
}

/// The addresses of the nodes that should have a ready proxy and have none, if any other has one.
fn unserved<'a>(world: &'a World, set: &'a Entry, now: Moment) -> Vec<&'a str> {
    let Some(all) = world.daemon_nodes(set) else { return Vec::new() };
    let groups = all.groups(Duration::ZERO, now).into_iter();
    let (served, others): (Vec<_>, Vec<_>) = groups.partition(|group| daemon::serving(group.first).is_some());
    if served.is_empty() {
        return Vec::new();
    }
    let meant = others.iter().filter(|group| group.first.fit == Fit::Runs).flat_map(NodeGroup::nodes);
    let meant = meant.filter_map(|node| world.get(&ObjectRef::cluster(Resource::NODES, node.name)));
    let is_unserved = |node: &&Entry| takes_traffic(node).is_some() && !is_taken(world, all.demand(), node);
    let mut nodes: Vec<&Entry> = meant.filter(is_unserved).take(MOST + 1).collect();
    nodes.sort_by_key(|node| &node.reference.name);
    if nodes.len() > MOST { Vec::new() } else { nodes.into_iter().flat_map(addresses).collect() }
}

/// Whether a pod of somebody else has a port of the node that the proxy asks for.
fn is_taken(world: &World, demand: &Demand, node: &Entry) -> bool {
    let others = world.pods_on(&node.reference.name).filter(|pod| !daemon::has(pod) && holds(pod).is_some());
    let mut taken = others.filter_map(|pod| pod.facts.pod()).flat_map(|facts| &facts.demand.host_ports);
    taken.any(|taken| demand.host_ports.iter().any(|port| port.conflicts(taken)))
}

/// The ports of the nodes that the proxy asks for, without those that Services have.
fn ports(world: &World, set: &Entry) -> Vec<Port> {
    let (asked, lost) = (daemon::ports(set), service_lb::lost_by_proxy(world));
    let ports = PORTS.iter().map(|(_, number, _)| ("TCP".to_owned(), i32::from(*number)));
    ports.filter(|port| asked.contains(port) && lost.iter().all(|(lost, _)| lost != port)).collect()
}

fn create(set: &Entry, ports: &[Port], policy: &str) -> Action {
    let is_led = |(_, number, _): &&(&str, u16, u16)| ports.iter().any(|(_, led)| *led == i32::from(*number));
    let ports: Vec<Value> = PORTS.iter().filter(is_led).copied().map(port).collect();
    // By the class, whoever gives load balancers their addresses knows that this one is not his.
    let spec = json!({
        "type": "LoadBalancer", "loadBalancerClass": CONTROLLER, "selector": daemon::labels(), "ports": ports,
        "ipFamilyPolicy": policy, "allocateLoadBalancerNodePorts": false,
    });
    let metadata = json!({"name": SERVICE, "namespace": NAMESPACE, "ownerReferences": [owner_reference(set)]});
    let object = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Action::Create { resource: Resource::SERVICES, namespace: NAMESPACE.to_owned(), object }
}
