//! Where an Ingress is reached: at the proxy's own address, or else at the nodes with a proxy that is ready. A Service of type LoadBalancer
//! that is older than the proxy may have a port of theirs; then the Ingress is told so.
//!
//! One key serves all Ingresses, since they share the nodes and their ports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::{LoadBalancerIngress, LoadBalancerStatus};
use serde::Deserialize;
use xebec_api::family::Family;

use super::{daemon, served, service};
use crate::action::{Action, EventType, Outcome};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::service_lb::{self, Port, pool, serving_on, takes_traffic};
use crate::world::{Entry, IngressFacts, Transition, World};

const COMPONENT: &str = "ingress-controller";
const HTTP: i32 = 80;
const HTTPS: i32 = 443;
/// Ingresses that are written to in one look; the next follows at once.
const BATCH: usize = 500;

/// What is read of an Ingress beside its facts.
#[derive(Deserialize)]
struct Status {
    status: Option<IngressStatus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct IngressStatus {
    load_balancer: Option<LoadBalancerStatus>,
}

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let concerns = match change.object.resource {
        // A status that somebody else has written is left: they would write it again.
        Resource::INGRESSES => change.before.and_then(facts) != change.after.and_then(facts),
        Resource::INGRESS_CLASSES => true,
        _ => moves_proxy(world, change),
    };
    if concerns {
        keys.insert(Key::new(Controller::IngressStatus, ObjectRef::cluster(Resource::INGRESSES, "")));
    }
}

/// Whether by this change the proxy may be reached elsewhere, or at other ports.
pub(crate) fn moves_proxy(world: &World, change: &Transition<'_>) -> bool {
    match change.object.resource {
        Resource::NODES => all_addresses(change.before) != all_addresses(change.after),
        Resource::PODS => {
            change.before.and_then(serving_on) != change.after.and_then(serving_on) && change.sides().any(daemon::has)
        }
        Resource::SERVICES => service_lb::concerns_proxy(world, change),
        _ => daemon::differs(change) || pool::is_in(change.object),
    }
}

fn facts(ingress: &Entry) -> Option<&IngressFacts> {
    ingress.facts.ingress()
}

fn all_addresses(node: Option<&Entry>) -> Vec<&str> {
    node.map(|node| reached_at(node, &Family::ALL)).unwrap_or_default()
}

/// The addresses of a node that takes traffic for others, as the world outside knows it, of these families.
fn reached_at<'a>(node: &'a Entry, families: &[Family]) -> Vec<&'a str> {
    let Some(facts) = takes_traffic(node) else { return Vec::new() };
    families.iter().filter_map(|family| facts.outside_ip(*family)).collect()
}

pub(crate) fn reconcile(world: &World) -> Outcome {
    let mut ingresses = served(world).filter(|ingress| !ingress.is_deleting()).peekable();
    let mut outcome = Outcome::default();
    if ingresses.peek().is_none() {
        return outcome;
    }
    let (proxy, mut written) = (IngressProxy::of(world), 0);
    for ingress in ingresses {
        let actions = proxy.settle(ingress);
        written += actions.iter().filter(|action| action.patches(&ingress.reference)).count();
        outcome.actions.extend(actions);
        if written >= BATCH {
            outcome.look_again(Some(Duration::ZERO));
            break;
        }
    }
    outcome
}

/// What all Ingresses share.
struct IngressProxy<'a> {
    /// The DaemonSet of the name is not the proxy's.
    is_strange: bool,
    /// The ports that Services have.
    taken: Vec<(Port, &'a ObjectRef)>,
    points: Vec<LoadBalancerIngress>,
}

impl<'a> IngressProxy<'a> {
    fn of(world: &'a World) -> Self {
        let is_strange = daemon::stranger(world).is_some();
        IngressProxy { is_strange, taken: service_lb::lost_by_proxy(world), points: points(world) }
    }

    /// Tells an Ingress which ports it has to do without, and writes where it is reached.
    fn settle(&self, ingress: &Entry) -> Vec<Action> {
        let Some(facts) = facts(ingress) else { return Vec::new() };
        if self.is_strange {
            return vec![tell_of_stranger(ingress)];
        }
        let needed = needed(facts);
        let taken: Vec<_> = self.taken.iter().filter(|((_, port), _)| needed.contains(port)).collect();
        let wanted = if taken.len() < needed.len() { self.points.as_slice() } else { &[] };
        let told = taken.iter().map(|(port, owner)| service_lb::port_taken(ingress, port, owner, COMPONENT));
        let read = ingress.object.decode::<Status>().ok();
        let present = read.and_then(|read| read.status?.load_balancer?.ingress).unwrap_or_default();
        told.chain(service_lb::settle(ingress, &present, wanted)).collect()
    }
}

fn needed(facts: &IngressFacts) -> &'static [i32] {
    if facts.has_tls { &[HTTP, HTTPS] } else { &[HTTP] }
}

fn points(world: &World) -> Vec<LoadBalancerIngress> {
    let point = |address: &str| LoadBalancerIngress { ip: Some(address.to_owned()), ..LoadBalancerIngress::default() };
    addresses(world).into_iter().map(point).collect()
}

/// Where the world outside reaches the proxy.
pub(crate) fn addresses(world: &World) -> Vec<&str> {
    let own = service::addresses(world);
    if own.is_empty() { of_nodes(world).collect() } else { own }
}

/// Those of the nodes with a proxy that is ready, of the families that it has. Nodes behind one router may be known by its address.
fn of_nodes(world: &World) -> impl Iterator<Item = &str> {
    let pods = daemon::present(world).into_iter().flat_map(|set| world.dependents(&set.meta().uid));
    let nodes: BTreeMap<&str, Vec<Family>> = pods.filter_map(|pod| Some((serving_on(pod)?, families(pod)))).collect();
    let all = nodes.into_iter().flat_map(move |(name, families)| {
        let node = world.get(&ObjectRef::cluster(Resource::NODES, name));
        node.map(|node| reached_at(node, &families)).unwrap_or_default()
    });
    let mut known = BTreeSet::new();
    all.filter(move |address| known.insert(*address))
}

fn families(pod: &Entry) -> Vec<Family> {
    let addresses = || pod.facts.pod().into_iter().flat_map(|facts| facts.addresses.iter());
    let has = |family: &Family| addresses().any(|address| Family::of_text(address) == *family);
    Family::ALL.into_iter().filter(has).collect()
}

fn tell_of_stranger(ingress: &Entry) -> Action {
    let message = format!("Nobody serves this: DaemonSet {}/{} is not the proxy's", super::NAMESPACE, super::NAME);
    Action::Emit(ingress.event(COMPONENT, EventType::Warning, "NameTaken", message))
}
