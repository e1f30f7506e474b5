//! Which of our Gateways accept a route, and whether all that it names can be used. Entries for the Gateways of others stay as they are.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_api::gateway::reference::{self, Referrer, ServicePort};
use xebec_api::gateway::spec::{ParentRef, Reference};
use xebec_api::gateway::{CONTROLLER, Refusal, Transport};
use xebec_api::value::{list, text};

use super::conditions::{Condition, Stamp, merged};
use super::{Gateway, any_grant, asks_otherwise, labels, routes, routes_in};
use crate::action::{Action, Outcome};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::time::Moment;
use crate::world::{Entry, RouteFacts, Transition, World};

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let object = change.object;
    let concerned: Vec<&Entry> = match object.resource {
        of if of.route_kind().is_some() && asks_otherwise(change) => change.after.into_iter().collect(),
        Resource::GATEWAYS if asks_otherwise(change) => world.naming(object).collect(),
        Resource::GATEWAY_CLASSES if asks_otherwise(change) => routes(world).collect(),
        Resource::REFERENCE_GRANTS | Resource::BACKEND_TLS_POLICIES if asks_otherwise(change) => {
            world.naming_in(Resource::SERVICES, &object.namespace).collect()
        }
        Resource::NAMESPACES if change.before.map(labels) != change.after.map(labels) => {
            routes_in(world, &object.name).collect()
        }
        Resource::SERVICES if change.before.map(offer) != change.after.map(offer) => world.naming(object).collect(),
        _ => Vec::new(),
    };
    keys.extend(concerned.into_iter().map(|route| Key::new(Controller::Route, route.reference.clone())));
}

/// What routes need to know of a Service: its type and its ports.
type Offer<'a> = (Option<&'a str>, Vec<(Transport, i32)>);

fn offer(service: &Entry) -> Option<Offer<'_>> {
    let spec = &service.object.service()?.spec;
    let ports = spec.ports.iter().flatten();
    let ports = ports.filter_map(|port| Some((Transport::of(port.protocol.as_deref())?, port.port)));
    Some((spec.type_.as_deref(), ports.collect()))
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let action = world.get(object).filter(|route| !route.is_deleting()).and_then(|route| settle(world, route, now));
    Outcome::of(action.into_iter().collect())
}

fn settle(world: &World, route: &Entry, now: Moment) -> Option<Action> {
    let facts = route.facts.route()?;
    let object = route.object.to_value();
    let present = list(&object, "/status/parents");
    let now = now.stamp();
    let stamp = Stamp { now: &now, generation: route.meta().generation };
    let entry = |parent: &ParentRef| {
        let (namespace, name) = parent.gateway(&route.reference.namespace)?;
        let gateway = Gateway::of(world, world.get(&ObjectRef::new(Resource::GATEWAYS, namespace, name))?)?;
        let named = json!(parent);
        let before = present.iter().find(|entry| is_ours(entry) && entry["parentRef"] == named);
        let conditions = before.map_or(&[][..], |before| list(before, "/conditions"));
        let attached = gateway.attach(world, route, parent);
        let passes_tls = attached.as_ref().is_ok_and(|places| gateway.passes_tls(places));
        let unresolved = facts.spec.backends().find_map(|named| unresolved(world, (route, facts), named, passes_tls));
        let refusal = attached.err().or_else(|| facts.refusal().cloned());
        let conditions = merged(conditions, conditions_of(facts, refusal.as_ref(), unresolved.as_ref()), stamp);
        Some(json!({"parentRef": named, "controllerName": CONTROLLER, "conditions": conditions}))
    };
    let parents = placed(present, facts.spec.parent_refs.iter().filter_map(entry).collect());
    let patch = json!({"status": {"parents": parents}});
    (parents != present).then(|| Action::Patch { target: route.exactly(), status: true, patch })
}

fn is_ours(entry: &Value) -> bool {
    text(entry, "/controllerName") == Some(CONTROLLER)
}

/// Our entries among those of others, where they were before.
fn placed(present: &[Value], mut ours: Vec<Value>) -> Vec<Value> {
    let mut entries = Vec::new();
    for entry in present {
        if !is_ours(entry) {
            entries.push(entry.clone());
        } else if let Some(place) = ours.iter().position(|one| one["parentRef"] == entry["parentRef"]) {
            entries.push(ours.remove(place));
        }
    }
    entries.extend(ours);
    entries
}

fn conditions_of(facts: &RouteFacts, refusal: Option<&Refusal>, unresolved: Option<&Refusal>) -> Vec<Condition> {
    let dropped: Vec<String> =
        facts.refused.iter().map(|(number, refusal)| format!("{number} ({})", refusal.message)).collect();
    let told = format!("Dropped Rule {}", dropped.join(", "));
    let told = if facts.kind.is_stream() { told } else { format!("{told}: what it matches gets an error") };
    vec![
        Condition::unless("Accepted", refusal, ""),
        Condition::unless("ResolvedRefs", unresolved, ""),
        Condition::only_if(refusal.is_none() && !dropped.is_empty(), "PartiallyInvalid", "UnsupportedValue", &told),
    ]
}

/// Why a backend gets nothing. Where TLS passes through, it is spoken as a policy may want.
fn unresolved(
    world: &World,
    (route, facts): (&Entry, &RouteFacts),
    named: &Reference,
    passes_tls: bool,
) -> Option<Refusal> {
    let from = Referrer::route(facts.kind, &route.reference.namespace);
    let ServicePort { namespace, name, port } = match reference::service(named, from, &any_grant(world)) {
        Ok(found) => found,
        Err(refusal) => return Some(refusal),
    };
    let missing = |what: &str| Some(Refusal::new("BackendNotFound", format!("Service {namespace}/{name} {what}")));
    let Some((kind, ports)) = world.get(&ObjectRef::new(Resource::SERVICES, namespace, name)).and_then(offer) else {
        return missing("is not there");
    };
    if kind == Some("ExternalName") {
        return missing("is of type ExternalName, which routes do not lead to");
    }
    let transport = facts.kind.transport();
    if !ports.contains(&(transport, port.into())) {
        return missing(&format!("has no {} port {port}", transport.name()));
    }
    if passes_tls {
        return None;
    }
    let mut policies = world.in_namespace(Resource::BACKEND_TLS_POLICIES, namespace);
    policies.find_map(|policy| policy.facts.tls_policy()?.refusal(name))
}
