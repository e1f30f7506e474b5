//! Mirrors user-managed Endpoints to EndpointSlices. They would have no effect otherwise, because nodes and all other
//! callers of a Service read only slices.
//!
//! Applies to Services without a selector. Skips Endpoints with the `skip-mirror` label and those used for leader
//! election.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use xebec_model::networking::family::Family;
use xebec_model::value::{list, text};

use super::endpoint::{EndpointGroups, identity};
use super::ports::{self, Ports};
use super::{MANAGED_BY_LABEL, SERVICE_LABEL, slices};
use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::controlled;
use crate::state::{ClusterState, Entry, Transition};

const MANAGED_BY: &str = "endpointslicemirroring-controller.k8s.io";
const SKIP_LABEL: &str = "endpointslice.kubernetes.io/skip-mirror";
const LEADER_ANNOTATION: &str = "control-plane.alpha.kubernetes.io/leader";

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut add = |endpoints: ObjectRef| {
        if state.get(&endpoints).is_some() {
            keys.insert(Key::new(Controller::EndpointSliceMirroring, endpoints));
        }
    };
    match change.object.resource {
        Resource::ENDPOINTS => add(change.object.clone()),
        Resource::SERVICES => add(change.object.sibling(Resource::ENDPOINTS, &change.object.name)),
        Resource::ENDPOINT_SLICES => change.sides().filter_map(mirrored_from).for_each(add),
        _ => {}
    }
}

/// Returns the Endpoints that a mirrored slice was created from.
fn mirrored_from(slice: &Entry) -> Option<ObjectRef> {
    let endpoints = slice.meta().labels.get(SERVICE_LABEL)?;
    is_mirror(slice).then(|| slice.reference.sibling(Resource::ENDPOINTS, endpoints))
}

fn is_mirror(slice: &Entry) -> bool {
    slice.meta().labels.get(MANAGED_BY_LABEL).map(String::as_str) == Some(MANAGED_BY)
}

/// Whether these Endpoints have mirrored slices, which implies that a Service exists or existed for them.
pub(crate) fn is_mirrored(state: &ClusterState, endpoints: &Entry) -> bool {
    controlled(state, endpoints, Resource::ENDPOINT_SLICES).any(is_mirror)
}

/// Does nothing without a Service: the Endpoints of a deleted Service are deleted too.
pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(endpoints) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let Some(service) = state.get(&object.sibling(Resource::SERVICES, &object.name)) else { return Outcome::default() };
    let desired =
        if should_mirror(endpoints, service) { groups(&endpoints.object.to_value()) } else { EndpointGroups::new() };
    Outcome::of(slices::reconcile_slices(state, endpoints, labels(endpoints), desired))
}

fn should_mirror(endpoints: &Entry, service: &Entry) -> bool {
    let meta = endpoints.meta();
    let is_skipped = meta.labels.get(SKIP_LABEL).is_some_and(|value| value == "true");
    service.facts.pod_selector().is_none() && !is_skipped && !meta.annotations.contains_key(LEADER_ANNOTATION)
}

fn labels(endpoints: &Entry) -> BTreeMap<String, String> {
    let mut labels = endpoints.meta().labels.to_map();
    labels.insert(SERVICE_LABEL.into(), endpoints.reference.name.to_string());
    labels.insert(MANAGED_BY_LABEL.into(), MANAGED_BY.into());
    labels
}

fn groups(endpoints: &Value) -> EndpointGroups {
    let mut groups = EndpointGroups::new();
    for subset in list(endpoints, "/subsets") {
        let ports: Ports = list(subset, "/ports").iter().map(port).collect();
        let fingerprint = ports::fingerprint(&ports);
        let lists = [("/addresses", true), ("/notReadyAddresses", false)].into_iter();
        let endpoints = lists.flat_map(|(field, is_ready)| {
            list(subset, field).iter().filter_map(move |address| endpoint(address, is_ready))
        });
        for (family, endpoint) in endpoints {
            let group = groups.entry((family, fingerprint.clone())).or_default();
            group.ports.clone_from(&ports);
            group.endpoints.insert(identity(&endpoint), endpoint);
        }
    }
    groups
}

fn endpoint(address: &Value, is_ready: bool) -> Option<(&'static str, Value)> {
    let ip = text(address, "/ip")?;
    let family = Family::of_text(ip).name();
    let mut endpoint = json!({"addresses": [ip], "conditions": {"ready": is_ready}});
    for field in ["hostname", "nodeName", "targetRef"] {
        if let Some(value) = address.get(field) {
            endpoint[field] = value.clone();
        }
    }
    Some((family, endpoint))
}

/// Defaults the port name to the empty string, because slices always include it.
fn port(port: &Value) -> Value {
    let mut port = port.clone();
    if port.get("name").is_none() {
        port["name"] = json!("");
    }
    port
}
