//! Gives Services of type LoadBalancer their addresses.
//!
//! Where people have set addresses aside (`pool.rs`), each Service gets one of these, or one of each family, as it asks for (`wishes.rs`).
//! One of the nodes that can (`candidates.rs`) answers for them by ARP and neighbour discovery (`announcers.rs`). Else it gets those addresses
//! of the cluster's nodes that are of its families, as the world outside knows them. Each node leads what comes to a Service's ports at its
//! addresses to its endpoints, so they are good as soon as they are written.
//!
//! The proxy for Ingresses has a Service with an address of the pool, and those of Gateways are reached there too. All lead to its pods.
//!
//! A port of the nodes is one Service's: the oldest's, or that of the proxy for Ingresses if it is older. Where traffic stays on the node
//! that it reaches, only nodes with endpoints are named. Services that name a class, or have addresses from elsewhere, are another
//! balancer's; ours are known by the ports that stand beside them. Nodes do not answer for Services that are left to another proxy, nor
//! at the cluster's own ports (`reserved.rs`), and are not named for them.
//!
//! One key serves all Services: it follows the nodes, and the pool, of which no two may be given the same address. Without a pool, a Service's
//! own key follows it and its pods, and takes in those that want the same ports (`rivals.rs`).

mod announcers;
mod candidates;
pub(crate) mod pool;
mod reserved;
mod rivals;
mod wishes;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::{LoadBalancerIngress, PortStatus, ServicePort, ServiceSpec};
use serde_json::json;
use xebec_api::family::Family;
use xebec_api::service::{ANNOUNCED_BY, ServiceFacts, families, is_left_to_others};

use crate::action::{Action, EventType, Outcome};
use crate::controller::{Controller, Key};
use crate::ingress::daemon;
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, NodeFacts, Readiness, Transition, World};
use candidates::choose_announcers;
use pool::{AddressRequest, Pool};
pub(crate) use rivals::{concerns_proxy, lost_by, lost_by_proxy, rivals_of};
use wishes::wishes;

/// Nodes with this label are left out.
pub(crate) const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// Services served in one look; the next follows at once.
const BATCH: usize = 500;
const COMPONENT: &str = "service-lb-controller";
/// The Service behind which the masters are, and the slice that says where.
const MASTERS: (&str, &str) = ("default", "kubernetes");

/// Protocol and number.
pub(crate) type Port = (String, i32);

/// Who asks for ports of the nodes.
struct Claimant<'a> {
    entry: &'a Entry,
    /// Absent: it is the proxy for Ingresses.
    service: Option<&'a ServiceFacts>,
    ports: Vec<Port>,
    /// Those of them that somebody older has.
    lost: Vec<(Port, &'a ObjectRef)>,
}

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let concerns = match change.object.resource {
        Resource::SERVICES if !change.sides().any(may_be_balanced) => false,
        Resource::SERVICES if has_pool(world) => true,
        Resource::SERVICES => {
            let concerned = rivals::concerned(world, change).into_iter();
            return keys.extend(concerned.map(|service| Key::new(Controller::ServiceLb, service)));
        }
        Resource::NODES => {
            let addresses = |node| takes_traffic(node).into_iter().flat_map(NodeFacts::all_ips);
            change.before.into_iter().flat_map(addresses).ne(change.after.into_iter().flat_map(addresses))
        }
        Resource::PODS => return pod_interest(world, change, keys),
        Resource::ENDPOINT_SLICES => *change.object == masters_slice(),
        _ => daemon::differs(change) || pool::is_in(change.object),
    };
    keys.extend(concerns.then(key_of_all));
}

fn key_of_all() -> Key {
    Key::new(Controller::ServiceLb, ObjectRef::cluster(Resource::SERVICES, ""))
}

/// Pods matter to Services that only nodes with endpoints answer for.
fn pod_interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let nodes = [change.before, change.after].map(|pod| pod.and_then(serving_on));
    if nodes[0] == nodes[1] {
        return;
    }
    let leads = |one: &&Entry| may_be_balanced(one) && one.object.service().is_some_and(|facts| is_local(&facts.spec));
    for service in change.sides().flat_map(|pod| world.selecting(Resource::SERVICES, pod)).filter(leads) {
        if !has_pool(world) {
            keys.insert(Key::new(Controller::ServiceLb, service.reference.clone()));
        } else if !keeps_announcer(world, service, nodes[0]) {
            keys.insert(key_of_all());
        }
    }
}

/// Whether a node answers for a Service and will go on, when a pod comes anywhere or leaves the node `left`.
fn keeps_announcer(world: &World, service: &Entry, left: Option<&str>) -> bool {
    let Some(by) = service.meta().annotations.get(ANNOUNCED_BY).filter(|by| left != Some(by.as_str())) else {
        return false;
    };
    let is_of_ipv6 = |address: &str| Family::of_text(address) == Family::V6;
    let points = service.object.service().into_iter().flat_map(|facts| &facts.ingress);
    let needs_ipv6 = points.filter_map(|point| point.ip.as_deref()).any(is_of_ipv6);
    !needs_ipv6 || world.node(by).is_some_and(|node| node.internal_ips().any(is_of_ipv6))
}

/// Whether it has the type or the addresses of a load balancer, or a node that answered for them.
pub(crate) fn may_be_balanced(service: &Entry) -> bool {
    let is_announced = service.meta().annotations.contains_key(ANNOUNCED_BY);
    is_announced || service.object.service().is_some_and(|facts| is_balanced(&facts.spec) || !facts.ingress.is_empty())
}

fn is_balanced(spec: &ServiceSpec) -> bool {
    spec.type_.as_deref() == Some("LoadBalancer")
}

fn is_local(spec: &ServiceSpec) -> bool {
    spec.external_traffic_policy.as_deref() == Some("Local")
}

/// The facts of a node that takes traffic for others.
pub(crate) fn takes_traffic(node: &Entry) -> Option<&NodeFacts> {
    let is_excluded = node.is_deleting() || node.meta().labels.contains_key(EXCLUDED);
    node.facts.node().filter(|facts| facts.readiness == Readiness::Ready && !is_excluded)
}

/// Its addresses for other nodes, at most one of each family; none if it takes no traffic.
pub(crate) fn addresses(node: &Entry) -> impl Iterator<Item = &str> {
    takes_traffic(node).into_iter().flat_map(NodeFacts::internal_ips)
}

/// The node on which a pod answers.
pub(crate) fn serving_on(pod: &Entry) -> Option<&str> {
    let facts = pod.facts.pod().filter(|facts| facts.ready && !pod.is_deleting())?;
    facts.node.as_deref()
}

/// Where traffic stays on the node that it reaches: the nodes on which a Service's pods answer.
fn serving<'a>(world: &'a World, service: &Entry, spec: &ServiceSpec) -> Option<BTreeSet<&'a str>> {
    is_local(spec).then(|| world.pods_of(&service.reference).filter_map(serving_on).collect())
}

fn node<'a>(world: &'a World, name: &str) -> Option<&'a Entry> {
    world.get(&ObjectRef::cluster(Resource::NODES, name))
}

/// Whether people have set addresses aside.
pub(crate) fn has_pool(world: &World) -> bool {
    Pool::of(world).is_some()
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef) -> Outcome {
    if is_every_node_silent(world) {
        return Outcome::default();
    }
    let only = Some(object).filter(|object| !object.name.is_empty());
    match Pool::of(world) {
        // The pool has come since, and with it a look at all.
        Some(_) if only.is_some() => Outcome::default(),
        Some((map, pool)) => Outcome::of(pool.complaints(map, COMPONENT).chain(from_pool(world, &pool)).collect()),
        None => from_nodes(world, only.map_or_else(|| rivals::all(world), |only| rivals::of(world, only))),
    }
}

/// Then the masters are more likely cut off than all nodes down, so addresses and their announcers stay as they are.
fn is_every_node_silent(world: &World) -> bool {
    let is_silent = |node: &Entry| node.facts.node().is_some_and(|facts| facts.readiness == Readiness::Unknown);
    world.all(Resource::NODES).next().is_some() && world.all(Resource::NODES).all(is_silent)
}

/// Each Service gets addresses of the pool, and a node that answers for them.
fn from_pool(world: &World, pool: &Pool) -> Vec<Action> {
    let (mut services, others): (Vec<Claimant<'_>>, Vec<Claimant<'_>>) =
        services(world).partition(|one| !one.ports.is_empty());
    services.sort_by_cached_key(age);
    let given = give(world, pool, &services);
    let announcers = choose_announcers(world, &services, &given);
    let refusals = services.iter().zip(&given).flat_map(|(one, given)| {
        given.iter().filter_map(move |given| Some(no_address(one.entry, given.as_ref().err()?)))
    });
    let settled = services.iter().zip(&given).zip(announcers).filter_map(|((one, given), announcer)| {
        let wanted = given.iter().flatten().map(|address| point(&address.to_string(), &one.ports));
        settle_service(one, &wanted.collect::<Vec<_>>(), announcer)
    });
    let settled = settled.chain(others.iter().filter_map(|one| settle_service(one, &[], None)));
    refusals.take(BATCH).chain(settled.take(BATCH)).collect()
}

/// For each Service its addresses, and why it lacks one.
fn give(world: &World, pool: &Pool, services: &[Claimant<'_>]) -> Vec<Vec<Result<IpAddr, String>>> {
    let wishes: Vec<Vec<AddressRequest<'_>>> = services.iter().map(|one| wishes(world, one, pool)).collect();
    let mut given = pool.give(&wishes.concat(), is_taken(world)).into_iter();
    wishes.iter().map(|own| given.by_ref().take(own.len()).collect()).collect()
}

/// What of the pool is none of ours to give: the nodes' own addresses, and those of Services that others have given.
fn is_taken(world: &World) -> impl Fn(IpAddr) -> bool {
    let services = world.balanced_services().filter_map(|entry| entry.object.service());
    let others = services.filter(|service| !is_ours(&service.spec, &service.ingress));
    let others = others.flat_map(|service| &service.ingress).filter_map(|point| point.ip.as_deref()?.parse().ok());
    let others: BTreeSet<IpAddr> = others.collect();
    move |address| others.contains(&address) || world.nodes_with(address).next().is_some()
}

/// First where it is reached, then who answers for that.
fn settle_service(one: &Claimant<'_>, wanted: &[LoadBalancerIngress], announcer: Option<&str>) -> Option<Action> {
    let present = one.service.map(|service| service.ingress.as_slice()).unwrap_or_default();
    let mut steps: Vec<Action> = settle(one.entry, present, wanted).into_iter().collect();
    steps.extend(announce(one.entry, announcer));
    if steps.len() > 1 { Some(Action::InOrder(steps)) } else { steps.pop() }
}

/// Says which node answers for the Service's addresses, unless that is said.
fn announce(entry: &Entry, announcer: Option<&str>) -> Option<Action> {
    let present = entry.meta().annotations.get(ANNOUNCED_BY).map(String::as_str);
    let patch = json!({"metadata": {"annotations": {ANNOUNCED_BY: announcer}}});
    (present != announcer).then(|| Action::Patch { target: entry.anyhow(), status: false, patch })
}

fn no_address(entry: &Entry, why: &str) -> Action {
    let message = format!("The load balancer lacks an address: {why}");
    Action::Emit(entry.event(COMPONENT, EventType::Warning, "NoAddress", message))
}

/// Each Service gets the addresses of the nodes, if nobody else has its ports there.
fn from_nodes(world: &World, claimants: Vec<Claimant<'_>>) -> Outcome {
    let (mut actions, mut settled) = (Vec::new(), 0);
    for claimant in claimants {
        let Claimant { entry, service: Some(service), ports, lost } = &claimant else { continue };
        let taken = lost.first().map(|(port, owner)| port_taken(entry, port, owner, COMPONENT));
        let refusal = reserved::on_nodes(world, entry, ports).or(taken);
        let is_refused = refusal.is_some();
        let wanted = match refusal {
            Some(warning) => {
                actions.push(warning);
                Vec::new()
            }
            None if ports.is_empty() => Vec::new(),
            None => points(world, entry, &service.spec, ports),
        };
        if wanted.is_empty()
            && !is_refused
            && let Some((port, masters)) = reserved::on_masters(world, ports)
            && masters.iter().any(|master| takes_traffic_at(world, master))
        {
            let owner = ObjectRef::new(Resource::SERVICES, MASTERS.0, MASTERS.1);
            actions.push(port_taken(entry, port, &owner, COMPONENT));
        }
        let action = settle_service(&claimant, &wanted, None);
        settled += usize::from(action.is_some());
        actions.extend(action);
        if settled >= BATCH {
            return Outcome { actions, requeue: Some(Duration::ZERO) };
        }
    }
    Outcome::of(actions)
}

fn takes_traffic_at(world: &World, address: &str) -> bool {
    let mut nodes = address.parse().into_iter().flat_map(|address| world.nodes_with(address));
    nodes.any(|node| addresses(node).any(|own| own == address))
}

fn age(one: &Claimant<'_>) -> (Option<String>, ObjectRef) {
    (one.entry.meta().creation_timestamp.clone(), one.entry.reference.clone())
}

/// The Services that are ours to give addresses, or were.
fn services(world: &World) -> impl Iterator<Item = Claimant<'_>> {
    world.balanced_services().filter_map(claimant)
}

/// A Service that is ours to give addresses, or was.
fn claimant(entry: &Entry) -> Option<Claimant<'_>> {
    let service =
        entry.object.service().filter(|service| !entry.is_deleting() && is_ours(&service.spec, &service.ingress))?;
    let is_balanced = is_balanced(&service.spec) && !is_left_to_others(entry.meta());
    let ports = if is_balanced { ports(&service.spec) } else { Vec::new() };
    Some(Claimant { entry, service: Some(service), ports, lost: Vec::new() })
}

fn is_ours(spec: &ServiceSpec, present: &[LoadBalancerIngress]) -> bool {
    spec.load_balancer_class.is_none() && (present.is_empty() || present.iter().any(|point| point.ports.is_some()))
}

/// Those of a Service.
pub(crate) fn ports(spec: &ServiceSpec) -> Vec<Port> {
    let port = |port: &ServicePort| (port.protocol.clone().unwrap_or_else(|| "TCP".to_owned()), port.port);
    spec.ports.iter().flatten().map(port).collect()
}

fn points(world: &World, service: &Entry, spec: &ServiceSpec, ports: &[Port]) -> Vec<LoadBalancerIngress> {
    let nodes: Vec<&Entry> = match serving(world, service, spec) {
        Some(serving) => serving.into_iter().filter_map(|name| node(world, name)).collect(),
        None => world.all(Resource::NODES).collect(),
    };
    let masters = reserved::on_masters(world, ports).map(|(_, addresses)| addresses).unwrap_or_default();
    let families = families(spec);
    // Nodes behind one router may be known by its address.
    let (mut points, mut known) = (Vec::new(), BTreeSet::new());
    for node in nodes.into_iter().filter_map(takes_traffic) {
        let is_masters = |family: Family| {
            node.internal_ips().any(|address| Family::of_text(address) == family && masters.contains(address))
        };
        let meant = Family::ALL.into_iter().filter(|family| families.contains(family) && !is_masters(*family));
        let reached = meant.filter_map(|family| node.outside_ip(family)).filter(|address| known.insert(*address));
        points.extend(reached.map(|address| point(address, ports)));
    }
    points
}

/// An address at which a Service is reached. The ports say that it is from us.
pub(crate) fn point(address: &str, ports: &[Port]) -> LoadBalancerIngress {
    let port = |(protocol, port): &Port| PortStatus { error: None, port: *port, protocol: protocol.clone() };
    LoadBalancerIngress {
        ip: Some(address.to_owned()),
        ip_mode: Some("VIP".to_owned()),
        ports: Some(ports.iter().map(port).collect()),
        ..LoadBalancerIngress::default()
    }
}

/// The slice that says where the masters are.
pub(crate) fn masters_slice() -> ObjectRef {
    ObjectRef::new(Resource::ENDPOINT_SLICES, MASTERS.0, MASTERS.1)
}

/// Says in an object's status that it is reached at the wanted points, unless they are there.
pub(crate) fn settle(entry: &Entry, present: &[LoadBalancerIngress], wanted: &[LoadBalancerIngress]) -> Option<Action> {
    let ingress = if wanted.is_empty() { json!(null) } else { json!(wanted) };
    let patch = json!({"status": {"loadBalancer": {"ingress": ingress}}});
    (present != wanted).then(|| Action::Patch { target: entry.exactly(), status: true, patch })
}

/// Tells that a port of the nodes leads to somebody else.
pub(crate) fn port_taken(loser: &Entry, (protocol, port): &Port, owner: &ObjectRef, component: &'static str) -> Action {
    let kind = owner.resource.kind().map_or("", |kind| kind.kind);
    let message = format!("Port {port}/{protocol} of the nodes is that of {kind} {}/{}", owner.namespace, owner.name);
    Action::Emit(loser.event(component, EventType::Warning, "PortTaken", message))
}
