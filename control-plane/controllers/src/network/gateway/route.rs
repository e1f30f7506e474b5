//! Route status: which of this controller's Gateways accept a route, and whether its references resolve. Entries
//! written by other controllers are preserved.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_gateway::reference::{self, Referrer, ServicePort};
use xebec_gateway::spec::{ParentRef, Reference};
use xebec_gateway::{CONTROLLER, Rejection, Transport};
use xebec_model::value::{list, text};

use super::Gateway;
use super::conditions::{Condition, ConditionStamp, merged};
use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::network::gateway_lookup::{any_grant, labels, routes, routes_in};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, RouteInfo, Transition};
use crate::time::ClockReading;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let object = change.object;
    let affected: Vec<&Entry> = match object.resource {
        resource if resource.route_kind().is_some() && change.spec_changed() => change.after.into_iter().collect(),
        Resource::GATEWAYS if change.spec_changed() => state.referrers(object).collect(),
        Resource::GATEWAY_CLASSES if change.spec_changed() => routes(state).collect(),
        Resource::REFERENCE_GRANTS | Resource::BACKEND_TLS_POLICIES if change.spec_changed() => {
            state.referrers_in(Resource::SERVICES, &object.namespace).collect()
        }
        Resource::NAMESPACES if change.before.map(labels) != change.after.map(labels) => {
            routes_in(state, &object.name).collect()
        }
        Resource::SERVICES if change.before.map(service_summary) != change.after.map(service_summary) => {
            state.referrers(object).collect()
        }
        _ => Vec::new(),
    };
    keys.extend(affected.into_iter().map(|route| Key::new(Controller::Route, route.reference.clone())));
}

/// The parts of a Service that matter to routes: its type and ports.
type ServiceSummary<'a> = (Option<&'a str>, Vec<(Transport, i32)>);

fn service_summary(service: &Entry) -> Option<ServiceSummary<'_>> {
    let spec = &service.object.service()?.spec;
    let ports = spec.ports.iter().flatten();
    let ports = ports.filter_map(|port| Some((Transport::of(port.protocol.as_deref())?, port.port)));
    Some((spec.type_.as_deref(), ports.collect()))
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let action =
        state.get(object).filter(|route| !route.is_deleting()).and_then(|route| status_patch(state, route, now));
    Outcome::of(action.into_iter().collect())
}

fn status_patch(state: &ClusterState, route: &Entry, now: ClockReading) -> Option<Action> {
    let info = route.facts.route()?;
    let object = route.object.to_value();
    let current = list(&object, "/status/parents");
    let now = now.rfc3339();
    let stamp = ConditionStamp { now: &now, generation: route.meta().generation };
    let entry = |parent: &ParentRef| {
        let (namespace, name) = parent.gateway(&route.reference.namespace)?;
        let gateway = Gateway::of(state, state.get(&ObjectRef::new(Resource::GATEWAYS, namespace, name))?)?;
        let reference = json!(parent);
        let before = current.iter().find(|entry| is_own_entry(entry) && entry["parentRef"] == reference);
        let conditions = before.map_or(&[][..], |before| list(before, "/conditions"));
        let attached = gateway.attach(state, route, parent);
        let is_passthrough = attached.as_ref().is_ok_and(|indexes| gateway.is_tls_passthrough(indexes));
        let unresolved =
            info.spec.backends().find_map(|reference| unresolved(state, (route, info), reference, is_passthrough));
        let rejection = attached.err().or_else(|| info.rejection().cloned());
        let conditions = merged(conditions, conditions_of(info, rejection.as_ref(), unresolved.as_ref()), stamp);
        Some(json!({"parentRef": reference, "controllerName": CONTROLLER, "conditions": conditions}))
    };
    let parents = merge_parents(current, info.spec.parent_refs.iter().filter_map(entry).collect());
    let patch = json!({"status": {"parents": parents}});
    (parents != current).then(|| Action::Patch { target: route.exact_target(), status: true, patch })
}

fn is_own_entry(entry: &Value) -> bool {
    text(entry, "/controllerName") == Some(CONTROLLER)
}

/// Merges this controller's parent entries with those of other controllers, preserving the existing order.
fn merge_parents(current: &[Value], mut own_entries: Vec<Value>) -> Vec<Value> {
    let mut entries = Vec::new();
    for entry in current {
        if !is_own_entry(entry) {
            entries.push(entry.clone());
        } else if let Some(index) = own_entries.iter().position(|existing| existing["parentRef"] == entry["parentRef"])
        {
            entries.push(own_entries.remove(index));
        }
    }
    entries.extend(own_entries);
    entries
}

fn conditions_of(info: &RouteInfo, rejection: Option<&Rejection>, unresolved: Option<&Rejection>) -> Vec<Condition> {
    let dropped: Vec<String> =
        info.refused.iter().map(|(number, rejection)| format!("{number} ({})", rejection.message)).collect();
    let message = format!("Dropped Rule {}", dropped.join(", "));
    let message =
        if info.kind.is_stream() { message } else { format!("{message}: matching requests receive an error response") };
    vec![
        Condition::true_unless("Accepted", rejection, ""),
        Condition::true_unless("ResolvedRefs", unresolved, ""),
        Condition::only_if(
            rejection.is_none() && !dropped.is_empty(),
            "PartiallyInvalid",
            "UnsupportedValue",
            &message,
        ),
    ]
}

/// Returns the reason why a backend cannot receive traffic, if any. With TLS passthrough the connection to the backend
/// is already TLS, so a BackendTLSPolicy is no obstacle.
fn unresolved(
    state: &ClusterState,
    (route, info): (&Entry, &RouteInfo),
    backend: &Reference,
    is_passthrough: bool,
) -> Option<Rejection> {
    let from = Referrer::route(info.kind, &route.reference.namespace);
    let ServicePort { namespace, name, port } = match reference::service(backend, from, &any_grant(state)) {
        Ok(found) => found,
        Err(rejection) => return Some(rejection),
    };
    let missing =
        |problem: &str| Some(Rejection::new("BackendNotFound", format!("Service {namespace}/{name} {problem}")));
    let Some((kind, ports)) = state.get(&ObjectRef::new(Resource::SERVICES, namespace, name)).and_then(service_summary)
    else {
        return missing("not found");
    };
    if kind == Some("ExternalName") {
        return missing("is of type ExternalName, which is not supported as a route backend");
    }
    let transport = info.kind.transport();
    if !ports.contains(&(transport, port.into())) {
        return missing(&format!("has no {} port {port}", transport.name()));
    }
    if is_passthrough {
        return None;
    }
    let mut policies = state.in_namespace(Resource::BACKEND_TLS_POLICIES, namespace);
    policies.find_map(|policy| policy.facts.tls_policy()?.rejection(name))
}
