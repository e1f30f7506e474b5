//! Assigns addresses to Services of type LoadBalancer.
//!
//! If an address pool is configured (`pool.rs`), each Service gets one address from it, or one per IP family, as
//! requested (`requested_ips.rs`). One eligible node (`candidates.rs`) announces them by ARP and neighbour discovery
//! (`announcers.rs`). Without a pool, a Service gets the nodes' external addresses of its families. Every node forwards
//! traffic for the Service's ports at its own addresses to the endpoints, so the addresses work as soon as they are
//! written.
//!
//! The ingress proxy has a Service with a pool address, which the Services of Gateways share. All of them forward to
//! the proxy pods.
//!
//! Each port on the nodes belongs to one Service: the oldest, or the ingress proxy if that is older. With
//! `externalTrafficPolicy: Local`, only nodes with endpoints are listed. Services that set a class, or have addresses
//! from elsewhere, belong to another load balancer; this controller recognizes its own addresses by the ports listed
//! with them. Nodes do not serve, and are not listed for, Services that are left to another service proxy or that use
//! the cluster's reserved ports (`reserved.rs`).
//!
//! One key covers all Services: it handles node changes and the pool, where no address may be assigned twice. Without a
//! pool, a Service's own key handles changes to it and its pods, and includes the Services that request the same ports
//! (`port_conflicts.rs`).

mod announcers;
mod candidates;
pub(crate) mod pool;
mod port_conflicts;
mod requested_ips;
mod reserved;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use candidates::choose_announcers;
use k8s_openapi::api::core::v1::{LoadBalancerIngress, PortStatus, ServiceSpec};
use pool::{AddressRequest, Pool};
pub(crate) use port_conflicts::{affected_claimants, affects_proxy, proxy_conflicts, service_conflicts};
use requested_ips::address_requests;
use serde_json::json;
use xebec_model::networking::family::Family;
use xebec_model::networking::service::{ANNOUNCED_BY, ServiceInfo, families, is_ignored_by_proxy};

use crate::action::{Action, EventType, Outcome};
use crate::key::{Controller, Key};
use crate::network::proxy;
use crate::resource::{ObjectRef, Resource};
use crate::state::load_balancer::{Port, addresses, is_load_balancer, may_be_load_balancer, ports, takes_traffic};
use crate::state::{ClusterState, Entry, NodeInfo, Readiness, Transition};

/// Maximum number of Services updated per reconcile; the next batch follows immediately.
const BATCH: usize = 500;
const COMPONENT: &str = "service-lb-controller";
/// The namespace and name of the API server's Service, and of the EndpointSlice with the masters' addresses.
const API_SERVICE: (&str, &str) = ("default", "kubernetes");

/// The annotation of that EndpointSlice with the virtual address of the API.
pub const API_ADDRESS_ANNOTATION: &str = "xebec.dev/api-address";

/// A Service or the ingress proxy, with the ports that it requests on the nodes.
struct PortClaimant<'a> {
    entry: &'a Entry,
    /// `None` for the ingress proxy.
    service: Option<&'a ServiceInfo>,
    ports: Vec<Port>,
    /// The requested ports that an older claimant owns, each with its owner.
    conflicts: Vec<(Port, &'a ObjectRef)>,
}

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let affects_all = match change.object.resource {
        Resource::SERVICES if !change.sides().any(may_be_load_balancer) => false,
        Resource::SERVICES if has_pool(state) => true,
        Resource::SERVICES => {
            let affected = port_conflicts::affected_services(state, change).into_iter();
            return keys.extend(affected.map(|service| Key::new(Controller::ServiceLb, service)));
        }
        Resource::NODES => {
            let addresses = |node| takes_traffic(node).into_iter().flat_map(NodeInfo::all_ips);
            change.before.into_iter().flat_map(addresses).ne(change.after.into_iter().flat_map(addresses))
        }
        Resource::PODS => return pod_interest(state, change, keys),
        Resource::ENDPOINT_SLICES => *change.object == masters_slice(),
        _ => proxy::spec_changed(change) || pool::is_pool_config(change.object),
    };
    keys.extend(affects_all.then(all_services_key));
}

fn all_services_key() -> Key {
    Key::new(Controller::ServiceLb, ObjectRef::cluster(Resource::SERVICES, ""))
}

/// Pod changes matter only to Services with `externalTrafficPolicy: Local`.
fn pod_interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let nodes = [change.before, change.after].map(|pod| pod.and_then(serving_on));
    if nodes[0] == nodes[1] {
        return;
    }
    let is_local_lb =
        |entry: &&Entry| may_be_load_balancer(entry) && entry.object.service().is_some_and(|info| is_local(&info.spec));
    for service in change.sides().flat_map(|pod| state.selecting(Resource::SERVICES, pod)).filter(is_local_lb) {
        if !has_pool(state) {
            keys.insert(Key::new(Controller::ServiceLb, service.reference.clone()));
        } else if !keeps_announcer(state, service, nodes[0]) {
            keys.insert(all_services_key());
        }
    }
}

/// Whether the Service has an announcer that remains valid when a pod starts serving anywhere or stops serving on the
/// node `vacated`.
fn keeps_announcer(state: &ClusterState, service: &Entry, vacated: Option<&str>) -> bool {
    let Some(announcer) =
        service.meta().annotations.get(ANNOUNCED_BY).filter(|announcer| vacated != Some(announcer.as_str()))
    else {
        return false;
    };
    let is_ipv6 = |address: &str| Family::of_text(address) == Family::V6;
    let entries = service.object.service().into_iter().flat_map(|info| &info.ingress);
    let needs_ipv6 = entries.filter_map(|entry| entry.ip.as_deref()).any(is_ipv6);
    !needs_ipv6 || state.node(announcer).is_some_and(|node| node.internal_ips().any(is_ipv6))
}

fn is_local(spec: &ServiceSpec) -> bool {
    spec.external_traffic_policy.as_deref() == Some("Local")
}

/// Returns the pod's node if the pod is ready and not terminating.
pub(crate) fn serving_on(pod: &Entry) -> Option<&str> {
    let info = pod.facts.pod().filter(|info| info.ready && !pod.is_deleting())?;
    info.node.as_deref()
}

/// With `externalTrafficPolicy: Local`, returns the nodes on which the Service has serving pods.
fn nodes_with_endpoints<'a>(state: &'a ClusterState, service: &Entry, spec: &ServiceSpec) -> Option<BTreeSet<&'a str>> {
    is_local(spec).then(|| state.pods_of(&service.reference).filter_map(serving_on).collect())
}

fn node<'a>(state: &'a ClusterState, name: &str) -> Option<&'a Entry> {
    state.get(&ObjectRef::cluster(Resource::NODES, name))
}

/// Whether an address pool is configured.
pub(crate) fn has_pool(state: &ClusterState) -> bool {
    Pool::of(state).is_some()
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    if are_all_nodes_unreachable(state) {
        return Outcome::default();
    }
    let only = Some(object).filter(|object| !object.name.is_empty());
    match Pool::of(state) {
        // The pool was configured after this key was queued, which also queued the key for all Services.
        Some(_) if only.is_some() => Outcome::default(),
        Some((map, pool)) => {
            Outcome::of(pool.warning_events(map, COMPONENT).chain(assign_from_pool(state, &pool)).collect())
        }
        None => assign_node_addresses(
            state,
            only.map_or_else(|| port_conflicts::resolve_all(state), |only| port_conflicts::resolve_group(state, only)),
        ),
    }
}

/// Whether all nodes are unreachable. A partition of the masters is then more likely than a total outage, so addresses
/// and announcers are left unchanged.
fn are_all_nodes_unreachable(state: &ClusterState) -> bool {
    let is_unreachable = |node: &Entry| node.facts.node().is_some_and(|info| info.readiness == Readiness::Unknown);
    state.all(Resource::NODES).next().is_some() && state.all(Resource::NODES).all(is_unreachable)
}

/// Assigns pool addresses and an announcer to each Service.
fn assign_from_pool(state: &ClusterState, pool: &Pool) -> Vec<Action> {
    let (mut services, others): (Vec<PortClaimant<'_>>, Vec<PortClaimant<'_>>) =
        services(state).partition(|candidate| !candidate.ports.is_empty());
    services.sort_by_cached_key(age_key);
    let allocated = allocate(state, pool, &services);
    let announcers = choose_announcers(state, &services, &allocated);
    let failure_events = services.iter().zip(&allocated).flat_map(|(candidate, allocated)| {
        allocated.iter().filter_map(move |allocated| Some(no_address_event(candidate.entry, allocated.as_ref().err()?)))
    });
    let updates = services.iter().zip(&allocated).zip(announcers).filter_map(|((candidate, allocated), announcer)| {
        let desired = allocated.iter().flatten().map(|address| ingress_entry(&address.to_string(), &candidate.ports));
        update_service(candidate, &desired.collect::<Vec<_>>(), announcer)
    });
    let updates = updates.chain(others.iter().filter_map(|candidate| update_service(candidate, &[], None)));
    failure_events.take(BATCH).chain(updates.take(BATCH)).collect()
}

/// Returns, for each Service and requested address, the address or the reason why none is available.
fn allocate(state: &ClusterState, pool: &Pool, services: &[PortClaimant<'_>]) -> Vec<Vec<Result<IpAddr, String>>> {
    let requests: Vec<Vec<AddressRequest<'_>>> =
        services.iter().map(|candidate| address_requests(state, candidate, pool)).collect();
    let mut allocated = pool.allocate(&requests.concat(), is_taken(state)).into_iter();
    requests.iter().map(|service_requests| allocated.by_ref().take(service_requests.len()).collect()).collect()
}

/// Returns a check for pool addresses that must not be allocated: the nodes' and masters' own, and those assigned by
/// other load balancers.
fn is_taken(state: &ClusterState) -> impl Fn(IpAddr) -> bool {
    let services = state.load_balancer_services().filter_map(|entry| entry.object.service());
    let others = services.filter(|service| !is_managed(&service.spec, &service.ingress));
    let others = others.flat_map(|service| &service.ingress).filter_map(|ingress| ingress.ip.as_deref()?.parse().ok());
    let others: BTreeSet<IpAddr> = others.chain(reserved::addresses(state)).collect();
    move |address| others.contains(&address) || state.nodes_with_address(address).next().is_some()
}

/// Updates the Service's addresses first, then its announcer.
fn update_service(
    candidate: &PortClaimant<'_>,
    desired: &[LoadBalancerIngress],
    announcer: Option<&str>,
) -> Option<Action> {
    let current = candidate.service.map(|service| service.ingress.as_slice()).unwrap_or_default();
    let mut steps: Vec<Action> = ingress_status_patch(candidate.entry, current, desired).into_iter().collect();
    steps.extend(announce(candidate.entry, announcer));
    if steps.len() > 1 { Some(Action::InOrder(steps)) } else { steps.pop() }
}

/// Records which node announces the Service's addresses, if that changed.
fn announce(entry: &Entry, announcer: Option<&str>) -> Option<Action> {
    let current = entry.meta().annotations.get(ANNOUNCED_BY).map(String::as_str);
    let patch = json!({"metadata": {"annotations": {ANNOUNCED_BY: announcer}}});
    (current != announcer).then(|| Action::Patch { target: entry.uid_target(), status: false, patch })
}

fn no_address_event(entry: &Entry, reason: &str) -> Action {
    let message = format!("Failed to allocate a load balancer address: {reason}");
    Action::Emit(entry.event(COMPONENT, EventType::Warning, "NoAddress", message))
}

/// Assigns the nodes' addresses to each Service whose ports are free on the nodes.
fn assign_node_addresses(state: &ClusterState, claimants: Vec<PortClaimant<'_>>) -> Outcome {
    let (mut actions, mut updates) = (Vec::new(), 0);
    for claimant in claimants {
        let PortClaimant { entry, service: Some(service), ports, conflicts } = &claimant else { continue };
        let taken = conflicts.first().map(|(port, owner)| port_taken_event(entry, port, owner, COMPONENT));
        let rejection = reserved::on_nodes(state, entry, ports).or(taken);
        let is_rejected = rejection.is_some();
        let desired = match rejection {
            Some(warning) => {
                actions.push(warning);
                Vec::new()
            }
            None if ports.is_empty() => Vec::new(),
            None => node_ingress_entries(state, entry, &service.spec, ports),
        };
        if desired.is_empty()
            && !is_rejected
            && let Some((port, masters)) = reserved::on_masters(state, ports)
            && masters.iter().any(|master| takes_traffic_at(state, master))
        {
            let owner = ObjectRef::new(Resource::SERVICES, API_SERVICE.0, API_SERVICE.1);
            actions.push(port_taken_event(entry, port, &owner, COMPONENT));
        }
        let action = update_service(&claimant, &desired, None);
        updates += usize::from(action.is_some());
        actions.extend(action);
        if updates >= BATCH {
            return Outcome { actions, requeue: Some(Duration::ZERO) };
        }
    }
    Outcome::of(actions)
}

fn takes_traffic_at(state: &ClusterState, address: &str) -> bool {
    let mut nodes = address.parse().into_iter().flat_map(|address| state.nodes_with_address(address));
    nodes.any(|node| addresses(node).any(|node_address| node_address == address))
}

fn age_key(candidate: &PortClaimant<'_>) -> (Option<String>, ObjectRef) {
    (candidate.entry.meta().creation_timestamp.clone(), candidate.entry.reference.clone())
}

/// Returns the Services whose addresses this controller manages or used to manage.
fn services(state: &ClusterState) -> impl Iterator<Item = PortClaimant<'_>> {
    state.load_balancer_services().filter_map(claimant)
}

/// Returns a claimant for a Service whose addresses this controller manages or used to manage.
fn claimant(entry: &Entry) -> Option<PortClaimant<'_>> {
    let service =
        entry.object.service().filter(|service| !entry.is_deleting() && is_managed(&service.spec, &service.ingress))?;
    let needs_address = is_load_balancer(&service.spec) && !is_ignored_by_proxy(entry.meta());
    let ports = if needs_address { ports(&service.spec) } else { Vec::new() };
    Some(PortClaimant { entry, service: Some(service), ports, conflicts: Vec::new() })
}

fn is_managed(spec: &ServiceSpec, current: &[LoadBalancerIngress]) -> bool {
    spec.load_balancer_class.is_none() && (current.is_empty() || current.iter().any(|ingress| ingress.ports.is_some()))
}

fn node_ingress_entries(
    state: &ClusterState,
    service: &Entry,
    spec: &ServiceSpec,
    ports: &[Port],
) -> Vec<LoadBalancerIngress> {
    let nodes: Vec<&Entry> = match nodes_with_endpoints(state, service, spec) {
        Some(nodes_with_endpoints) => nodes_with_endpoints.into_iter().filter_map(|name| node(state, name)).collect(),
        None => state.all(Resource::NODES).collect(),
    };
    let masters = reserved::on_masters(state, ports).map(|(_, addresses)| addresses).unwrap_or_default();
    let families = families(spec);
    // Nodes behind one router may share its address, so duplicates are removed.
    let (mut node_ingress_entries, mut seen) = (Vec::new(), BTreeSet::new());
    for node in nodes.into_iter().filter_map(takes_traffic) {
        let is_masters = |family: Family| {
            node.internal_ips().any(|address| Family::of_text(address) == family && masters.contains(address))
        };
        let usable = Family::ALL.into_iter().filter(|family| families.contains(family) && !is_masters(*family));
        let external = usable.filter_map(|family| node.public_ip(family)).filter(|address| seen.insert(*address));
        node_ingress_entries.extend(external.map(|address| ingress_entry(address, ports)));
    }
    node_ingress_entries
}

/// Builds a `status.loadBalancer.ingress` entry. The ports mark it as written by this controller.
pub(crate) fn ingress_entry(address: &str, ports: &[Port]) -> LoadBalancerIngress {
    let port = |(protocol, port): &Port| PortStatus { error: None, port: *port, protocol: protocol.clone() };
    LoadBalancerIngress {
        ip: Some(address.to_owned()),
        ip_mode: Some("VIP".to_owned()),
        ports: Some(ports.iter().map(port).collect()),
        ..LoadBalancerIngress::default()
    }
}

/// Returns the reference to the EndpointSlice with the masters' addresses.
pub(crate) fn masters_slice() -> ObjectRef {
    ObjectRef::new(Resource::ENDPOINT_SLICES, API_SERVICE.0, API_SERVICE.1)
}

/// Patches `status.loadBalancer.ingress`, unless it already has the desired entries.
pub(crate) fn ingress_status_patch(
    entry: &Entry,
    current: &[LoadBalancerIngress],
    desired: &[LoadBalancerIngress],
) -> Option<Action> {
    let ingress = if desired.is_empty() { json!(null) } else { json!(desired) };
    let patch = json!({"status": {"loadBalancer": {"ingress": ingress}}});
    (current != desired).then(|| Action::Patch { target: entry.exact_target(), status: true, patch })
}

/// Builds the event for a port on the nodes that another object owns.
pub(crate) fn port_taken_event(
    loser: &Entry,
    (protocol, port): &Port,
    owner: &ObjectRef,
    component: &'static str,
) -> Action {
    let kind = owner.resource.kind().map_or("", |kind| kind.kind);
    let message =
        format!("Port {port}/{protocol} on the nodes is already used by {kind} {}/{}", owner.namespace, owner.name);
    Action::Emit(loser.event(component, EventType::Warning, "PortTaken", message))
}
