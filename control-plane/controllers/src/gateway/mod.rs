//! The status of what the Gateway API's kinds ask for. The proxy for Ingresses serves them too, and reads them by itself; what they mean,
//! both are told by [`xebec_api::gateway`]. Decided here are
//!
//! - what is true of a GatewayClass (class.rs),
//! - which Gateways have an address or ports of their own (services.rs),
//! - where they are reached, and what is true of their listeners (status.rs),
//! - and which Gateways accept a route (route.rs).
//!
//! None of these kinds is there before people install its definition; from then on the world shows its objects.

pub(crate) mod class;
mod conditions;
pub(crate) mod route;
pub(crate) mod services;
pub(crate) mod status;

use std::collections::BTreeSet;

use xebec_api::StringMap;
use xebec_api::gateway::attach::{Applicant, attach};
use xebec_api::gateway::listener::{self, Verdict};
use xebec_api::gateway::protocol::ListenerProtocol;
use xebec_api::gateway::reference::{self, Referrer, Test};
use xebec_api::gateway::spec::{GatewaySpec, ParentRef};
use xebec_api::gateway::{CONTROLLER, Refusal, RouteKind};

use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, RouteFacts, Transition, World};

/// A Gateway with what is true of its listeners.
struct Gateway<'a> {
    entry: &'a Entry,
    spec: &'a GatewaySpec,
    verdicts: Vec<Verdict>,
}

impl<'a> Gateway<'a> {
    /// If it is of a class of ours.
    fn of(world: &World, entry: &'a Entry) -> Option<Self> {
        let spec = wish(world, entry)?;
        Some(Gateway { entry, spec, verdicts: listener::judge(spec) })
    }

    /// The places of the listeners that take a route; or why none does.
    fn attach(&self, world: &World, route: &Entry, parent: &ParentRef) -> Result<Vec<usize>, Refusal> {
        let namespace = &*route.reference.namespace;
        let labels = || world.get(&ObjectRef::cluster(Resource::NAMESPACES, namespace)).map(labels);
        let Some(RouteFacts { kind, spec, .. }) = route.facts.route() else { return Ok(Vec::new()) };
        let route = Applicant { kind: *kind, namespace, labels: &labels, hostnames: &spec.hostnames };
        attach(parent, route, (&self.entry.reference.namespace, self.spec), &self.verdicts)
    }

    /// Whether the listeners at these places all leave TLS to the pods.
    fn passes_tls(&self, places: &[usize]) -> bool {
        places
            .iter()
            .all(|place| self.spec.listeners[*place].listener_protocol() == Some(ListenerProtocol::Passthrough))
    }
}

/// What a Gateway asks for, if it is of a class of ours and there to stay.
fn wish<'a>(world: &World, gateway: &'a Entry) -> Option<&'a GatewaySpec> {
    let spec = gateway.facts.gateway().filter(|_| !gateway.is_deleting())?;
    let class = world.get(&ObjectRef::cluster(Resource::GATEWAY_CLASSES, &spec.gateway_class_name))?;
    class.facts.gateway_class().filter(|class| class.controller_name == CONTROLLER).map(|_| spec)
}

/// The same if the proxy serves it.
fn served_wish<'a>(world: &World, gateway: &'a Entry) -> Option<&'a GatewaySpec> {
    wish(world, gateway).filter(|spec| listener::refusal(spec).is_none())
}

/// Whether the proxy serves any Gateway.
pub(crate) fn is_any_served(world: &World) -> bool {
    world.all(Resource::GATEWAYS).any(|gateway| served_wish(world, gateway).is_some())
}

/// The Secrets of a namespace from which Gateways may have certificates.
pub(crate) fn certificates<'a>(world: &'a World, namespace: &'a str) -> BTreeSet<&'a str> {
    let mut certificates = BTreeSet::new();
    for gateway in world.naming_in(Resource::SECRETS, namespace) {
        let from = Referrer::gateway(&gateway.reference.namespace);
        let named = served_wish(world, gateway).into_iter().flat_map(GatewaySpec::certificates);
        let allowed = named.filter_map(|named| reference::secret(named, from, &any_grant(world)).ok());
        certificates.extend(allowed.filter(|(place, _)| *place == namespace).map(|(_, name)| name));
    }
    certificates
}

/// Looks through the ReferenceGrants of a namespace.
fn any_grant(world: &World) -> impl Fn(&str, Test<'_>) -> bool {
    move |namespace, test| {
        let mut grants = world.in_namespace(Resource::REFERENCE_GRANTS, namespace);
        grants.any(|entry| entry.facts.grant().is_some_and(test))
    }
}

/// All routes.
pub(crate) fn routes(world: &World) -> impl Iterator<Item = &Entry> {
    RouteKind::ALL.into_iter().flat_map(move |kind| world.all(Resource::routes(kind)))
}

/// Those of a namespace.
pub(crate) fn routes_in<'a>(world: &'a World, namespace: &'a str) -> impl Iterator<Item = &'a Entry> {
    RouteKind::ALL.into_iter().flat_map(move |kind| world.in_namespace(Resource::routes(kind), namespace))
}

pub(crate) fn labels(entry: &Entry) -> &StringMap {
    &entry.meta().labels
}

/// Whether an object asks for something else by this change. Their status changes more often.
pub(crate) fn asks_otherwise(change: &Transition<'_>) -> bool {
    let wish = |entry: &Entry| (entry.meta().uid.clone(), entry.meta().generation, entry.is_deleting());
    change.before.map(wish) != change.after.map(wish)
}
