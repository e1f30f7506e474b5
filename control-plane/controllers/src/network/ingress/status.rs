//! Publishes the addresses of each Ingress: the proxy's own address, or else those of the nodes with a ready proxy. If
//! a LoadBalancer Service that is older than the proxy owns one of its ports, the Ingress gets an event.
//!
//! One key covers all Ingresses, because they share the nodes and their ports. Each Ingress also has a key for its own
//! changes.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::{LoadBalancerIngress, LoadBalancerStatus};
use serde::Deserialize;
use xebec_model::networking::family::Family;

use super::{COMPONENT, daemon, is_served, missing_class, nodes, served_classes, service};
use crate::action::{Action, EventType, Outcome};
use crate::key::{Controller, Key};
use crate::network::service_lb::{pool, serving_on};
use crate::network::{proxy, service_lb};
use crate::resource::{ObjectRef, Resource};
use crate::state::load_balancer::{Port, takes_traffic};
use crate::state::{ClusterState, DaemonNode, DaemonNodes, Entry, IngressInfo, Transition};

const HTTP: i32 = 80;
const HTTPS: i32 = 443;
/// Maximum number of Ingresses patched per reconcile; the next batch follows immediately.
const BATCH: usize = 500;
/// Events expire, so the warnings that no node runs the proxy and that a class is missing are repeated.
const WARNING_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// The Ingress status, which the cached info does not include.
#[derive(Deserialize)]
struct Status {
    status: Option<IngressStatus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct IngressStatus {
    load_balancer: Option<LoadBalancerStatus>,
}

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let orphaned = missing_class::affected(state, change).into_iter();
    keys.extend(orphaned.map(|ingress| Key::new(Controller::IngressStatus, ingress.reference.clone())));
    let object = match change.object.resource {
        // A status written by another controller is not reverted, because that controller would write it again.
        Resource::INGRESSES if change.before.and_then(info) != change.after.and_then(info) => change.object.clone(),
        resource if resource == Resource::INGRESS_CLASSES || affects_proxy_address(state, change) => {
            ObjectRef::cluster(Resource::INGRESSES, "")
        }
        _ if nodes::is_relabelled(change) && nodes::no_node_allowed(state) => {
            ObjectRef::cluster(Resource::INGRESSES, "")
        }
        _ => return,
    };
    keys.insert(Key::new(Controller::IngressStatus, object));
}

/// Whether the change can affect the proxy's addresses or ports.
pub(crate) fn affects_proxy_address(state: &ClusterState, change: &Transition<'_>) -> bool {
    let uses_node_addresses = || service::addresses(state).is_empty();
    match change.object.resource {
        Resource::NODES => {
            let has_proxy = || {
                proxy_nodes(state).and_then(|daemon_nodes| daemon::serving_pod(daemon_nodes.node(&change.object.name)?))
            };
            all_addresses(change.before) != all_addresses(change.after)
                && has_proxy().is_some()
                && uses_node_addresses()
        }
        Resource::PODS => {
            let has_moved = change.before.and_then(serving_on) != change.after.and_then(serving_on);
            has_moved && change.sides().any(proxy::owns) && uses_node_addresses()
        }
        Resource::SERVICES => proxy::has_service_name(change.object) || service_lb::affects_proxy(state, change),
        _ => proxy::spec_changed(change) || pool::is_pool_config(change.object),
    }
}

fn proxy_nodes(state: &ClusterState) -> Option<&DaemonNodes> {
    state.daemon_nodes(proxy::daemon_set(state)?)
}

fn info(ingress: &Entry) -> Option<&IngressInfo> {
    ingress.facts.ingress()
}

fn all_addresses(node: Option<&Entry>) -> Vec<&str> {
    node.map(|node| external_addresses(node, &Family::ALL)).unwrap_or_default()
}

/// Returns a node's external addresses of these families, unless the node is excluded from load balancing.
fn external_addresses<'a>(node: &'a Entry, families: &[Family]) -> Vec<&'a str> {
    let Some(info) = takes_traffic(node) else { return Vec::new() };
    families.iter().filter_map(|family| info.public_ip(*family)).collect()
}

/// Reconciles one Ingress, or all of them for an empty name.
pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let served_ingresses =
        served_classes(state).filter(|_| object.name.is_empty()).flat_map(|class| state.ingresses_of(class));
    let single = state.get(object).filter(|ingress| is_served(state, ingress));
    let mut ingresses = served_ingresses.chain(single).filter(|ingress| !ingress.is_deleting()).peekable();
    let mut outcome = Outcome::default();
    if ingresses.peek().is_none() {
        return state.get(object).and_then(|ingress| report_missing_class(state, ingress)).unwrap_or_default();
    }
    let (proxy, mut patched) = (IngressProxy::of(state), 0);
    outcome.requeue_within(proxy.lacks_nodes.then_some(WARNING_INTERVAL));
    for ingress in ingresses {
        let actions = proxy.reconcile_ingress(ingress);
        patched += actions.iter().filter(|action| action.patches(&ingress.reference)).count();
        outcome.actions.extend(actions);
        if patched >= BATCH {
            outcome.requeue_within(Some(Duration::ZERO));
            break;
        }
    }
    outcome
}

/// The warning is not repeated for an Ingress with an address, because some controllers need no IngressClass.
fn report_missing_class(state: &ClusterState, ingress: &Entry) -> Option<Outcome> {
    let warning = missing_class::warning(state, ingress).filter(|_| !ingress.is_deleting())?;
    let mut outcome = Outcome::of(vec![warning]);
    outcome.requeue_within(published(ingress).is_empty().then_some(WARNING_INTERVAL));
    Some(outcome)
}

fn published(ingress: &Entry) -> Vec<LoadBalancerIngress> {
    let read = ingress.object.decode::<Status>().ok();
    read.and_then(|read| read.status?.load_balancer?.ingress).unwrap_or_default()
}

/// The proxy state that all Ingresses share.
struct IngressProxy<'a> {
    /// Whether a DaemonSet that is not the proxy's has its name.
    is_name_taken: bool,
    /// No node is allowed to run the proxy.
    lacks_nodes: bool,
    /// The proxy's ports that are owned by Services.
    taken: Vec<(Port, &'a ObjectRef)>,
    points: Vec<LoadBalancerIngress>,
}

impl<'a> IngressProxy<'a> {
    fn of(state: &'a ClusterState) -> Self {
        let (is_name_taken, lacks_nodes) = (proxy::foreign_daemon_set(state).is_some(), nodes::no_node_allowed(state));
        IngressProxy { is_name_taken, lacks_nodes, taken: service_lb::proxy_conflicts(state), points: points(state) }
    }

    /// Emits events for the ports that the Ingress cannot use, and updates its addresses.
    fn reconcile_ingress(&self, ingress: &Entry) -> Vec<Action> {
        let Some(info) = info(ingress) else { return Vec::new() };
        if self.is_name_taken {
            return vec![name_taken_event(ingress)];
        }
        let needed_ports = needed_ports(info);
        let taken: Vec<_> = self.taken.iter().filter(|((_, port), _)| needed_ports.contains(port)).collect();
        let desired = if taken.len() < needed_ports.len() { self.points.as_slice() } else { &[] };
        let conflict_events =
            taken.iter().map(|(port, owner)| service_lb::port_taken_event(ingress, port, owner, COMPONENT));
        let current = published(ingress);
        let warning = self.lacks_nodes.then(|| nodes::no_proxy_node(ingress));
        conflict_events.chain(warning).chain(service_lb::ingress_status_patch(ingress, &current, desired)).collect()
    }
}

fn needed_ports(info: &IngressInfo) -> &'static [i32] {
    if info.has_tls { &[HTTP, HTTPS] } else { &[HTTP] }
}

fn points(state: &ClusterState) -> Vec<LoadBalancerIngress> {
    let point = |address: &str| LoadBalancerIngress { ip: Some(address.to_owned()), ..LoadBalancerIngress::default() };
    addresses(state).map(point).collect()
}

/// Returns the proxy's external addresses: its own, or else those of the nodes where it is ready, in node name order.
/// Removes duplicates, because nodes behind one router may share its address.
pub(crate) fn addresses(state: &ClusterState) -> impl Iterator<Item = &str> {
    let proxy_addresses = service::addresses(state);
    let nodes = proxy_nodes(state).filter(|_| proxy_addresses.is_empty()).into_iter().flat_map(DaemonNodes::by_name);
    let mut seen = BTreeSet::new();
    proxy_addresses
        .into_iter()
        .chain(nodes.flat_map(|node| node_addresses(state, node)))
        .filter(move |address| seen.insert(*address))
}

/// Whether `address` is one of the proxy's external addresses.
pub(crate) fn is_proxy_address(state: &ClusterState, address: &str) -> bool {
    let proxy_addresses = service::addresses(state);
    let nodes = address.parse().into_iter().flat_map(|address| state.nodes_with_address(address));
    let mut nodes = nodes.filter_map(|node| proxy_nodes(state)?.node(&node.reference.name));
    if proxy_addresses.is_empty() {
        nodes.any(|node| node_addresses(state, node).contains(&address))
    } else {
        proxy_addresses.contains(&address)
    }
}

/// Returns a node's addresses in the families of its proxy pod, if that pod is ready.
fn node_addresses<'a>(state: &'a ClusterState, node: DaemonNode<'_>) -> Vec<&'a str> {
    let entry = state.get(&ObjectRef::cluster(Resource::NODES, node.name));
    entry
        .zip(daemon::serving_pod(node))
        .map(|(entry, pod)| external_addresses(entry, &families(pod)))
        .unwrap_or_default()
}

fn families(pod: &Entry) -> Vec<Family> {
    let addresses = || pod.facts.pod().into_iter().flat_map(|info| info.addresses.iter());
    let has_family = |family: &Family| addresses().any(|address| Family::of_text(address) == *family);
    Family::ALL.into_iter().filter(has_family).collect()
}

fn name_taken_event(ingress: &Entry) -> Action {
    let message = format!(
        "This Ingress is not served: DaemonSet {}/{} already exists and is not the ingress proxy",
        super::NAMESPACE,
        super::NAME
    );
    Action::Emit(ingress.event(COMPONENT, EventType::Warning, "NameTaken", message))
}
