//! The EndpointSlice controller: publishes the addresses of a Service's pods, in slices of up to 100.
//!
//! Pods are grouped by their resolved ports, because a named port can have a different number in each pod. Existing
//! endpoints stay in their slice; new ones fill free space first, then new slices. So a change to one pod updates one
//! slice. Slices of a Service without a selector are managed by others; [`mirror`] creates them from user-managed
//! Endpoints.

mod endpoint;
mod hints;
pub(crate) mod mirror;
mod ports;
mod slices;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use endpoint::{EndpointGroup, desired_groups};
use k8s_openapi::api::core::v1::ServiceSpec;
use xebec_model::networking::family::Family;
pub(crate) use xebec_model::networking::service::HEADLESS_LABEL;
use xebec_model::networking::service::families;

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

/// The label that names a slice's Service.
pub(crate) const SERVICE_LABEL: &str = "kubernetes.io/service-name";
const MANAGED_BY_LABEL: &str = "endpointslice.kubernetes.io/managed-by";
const MANAGED_BY: &str = "endpointslice-controller.k8s.io";

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::SERVICES if change.after.is_some() => {
            keys.insert(key(change.object.clone()));
        }
        Resource::PODS => {
            keys.extend(change.sides().flat_map(|pod| services_of_pod(state, pod)).cloned().map(key));
        }
        Resource::NODES if change.before.and_then(zone) != change.after.and_then(zone) => {
            let pods = state.pods_on(&change.object.name);
            keys.extend(pods.flat_map(|pod| services_of_pod(state, pod)).cloned().map(key));
        }
        Resource::ENDPOINT_SLICES => keys.extend(change.sides().filter_map(service_of).map(key)),
        _ => {}
    }
}

fn zone(node: &Entry) -> Option<&str> {
    node.facts.node()?.zone.as_deref()
}

fn key(service: ObjectRef) -> Key {
    Key::new(Controller::EndpointSlice, service)
}

/// Returns the Services that select a pod.
pub(crate) fn services_of_pod<'a>(state: &'a ClusterState, pod: &'a Entry) -> impl Iterator<Item = &'a ObjectRef> {
    state.selecting(Resource::SERVICES, pod).map(|service| &service.reference)
}

/// Returns the Service of a slice that this controller manages.
fn service_of(slice: &Entry) -> Option<ObjectRef> {
    let service = slice.meta().labels.get(SERVICE_LABEL)?;
    is_managed(slice).then(|| slice.reference.sibling(Resource::SERVICES, service))
}

fn is_managed(slice: &Entry) -> bool {
    slice.meta().labels.get(MANAGED_BY_LABEL).map(String::as_str) == Some(MANAGED_BY)
}

/// Returns the Service's spec if its endpoints come from its pod selector.
pub(crate) fn spec_with_selector(service: &Entry) -> Option<&ServiceSpec> {
    let spec = &service.object.service()?.spec;
    let selects = spec.selector.as_ref().is_some_and(|selector| !selector.is_empty());
    (selects && spec.type_.as_deref() != Some("ExternalName") && !service.is_deleting()).then_some(spec)
}

/// Whether the Service has no cluster IP, so that clients resolve its pods' addresses.
pub(crate) fn is_headless(spec: &ServiceSpec) -> bool {
    spec.cluster_ip.as_deref() == Some("None")
}

/// A Service without endpoints has one empty slice per IP family, so that watchers can distinguish "no endpoints" from
/// "not reconciled yet".
pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let Some(spec) = spec_with_selector(entry) else { return Outcome::default() };
    let mut desired = desired_groups(state, object, spec);
    for family in families(spec).into_iter().map(Family::name) {
        if desired.keys().all(|(other, _)| *other != family) {
            desired.insert((family, Vec::new()), EndpointGroup::default());
        }
    }
    Outcome::of(slices::reconcile_slices(state, entry, labels(entry, spec), desired))
}

fn labels(service: &Entry, spec: &ServiceSpec) -> BTreeMap<String, String> {
    let mut labels = service.meta().labels.to_map();
    labels.insert(SERVICE_LABEL.into(), service.reference.name.to_string());
    labels.insert(MANAGED_BY_LABEL.into(), MANAGED_BY.into());
    if is_headless(spec) {
        labels.insert(HEADLESS_LABEL.into(), String::new());
    }
    labels
}
