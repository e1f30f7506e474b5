//! Writes who answers for a Service: its pods' addresses, in slices of up to a hundred.
//!
//! Pods are grouped by the ports they answer on, since a named port may be another number in each pod. A group's
//! endpoints stay in the slice they are in; newcomers fill the room there is, then new slices. So one pod's change
//! touches one slice. A Service without selector is somebody else's to fill; [`mirror`] helps who does it by Endpoints.

mod endpoint;
mod hints;
pub(crate) mod mirror;
mod ports;
mod slices;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ServiceSpec;
use xebec_api::family::Family;
use xebec_api::service::families;

use crate::action::Outcome;
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, Transition, World};

pub(crate) use endpoint::{Group, wanted};
pub(crate) use xebec_api::service::HEADLESS_LABEL;

/// Says which Service a slice belongs to.
pub(crate) const SERVICE_LABEL: &str = "kubernetes.io/service-name";
const MANAGED_BY_LABEL: &str = "endpointslice.kubernetes.io/managed-by";
const MANAGED_BY: &str = "endpointslice-controller.k8s.io";

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    match change.object.resource {
        Resource::SERVICES if change.after.is_some() => {
            keys.insert(key(change.object.clone()));
        }
        Resource::PODS => {
            keys.extend(change.sides().flat_map(|pod| services_of_pod(world, pod)).cloned().map(key));
        }
        Resource::NODES if change.before.and_then(zone) != change.after.and_then(zone) => {
            let pods = world.pods_on(&change.object.name);
            keys.extend(pods.flat_map(|pod| services_of_pod(world, pod)).cloned().map(key));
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

/// The Services that select a pod.
pub(crate) fn services_of_pod<'a>(world: &'a World, pod: &'a Entry) -> impl Iterator<Item = &'a ObjectRef> {
    world.selecting(Resource::SERVICES, pod).map(|service| &service.reference)
}

/// The Service a slice of ours belongs to.
fn service_of(slice: &Entry) -> Option<ObjectRef> {
    let service = slice.meta().labels.get(SERVICE_LABEL)?;
    is_ours(slice).then(|| slice.reference.sibling(Resource::SERVICES, service))
}

fn is_ours(slice: &Entry) -> bool {
    slice.meta().labels.get(MANAGED_BY_LABEL).map(String::as_str) == Some(MANAGED_BY)
}

/// What a Service asks for, if its endpoints are the pods that it selects.
pub(crate) fn selecting(service: &Entry) -> Option<&ServiceSpec> {
    let spec = &service.object.service()?.spec;
    let selects = spec.selector.as_ref().is_some_and(|selector| !selector.is_empty());
    (selects && spec.type_.as_deref() != Some("ExternalName") && !service.is_deleting()).then_some(spec)
}

/// Whether a Service has no address of its own: clients are told those of its pods.
pub(crate) fn is_headless(spec: &ServiceSpec) -> bool {
    spec.cluster_ip.as_deref() == Some("None")
}

/// A Service without endpoints keeps one empty slice of each of its families, so that whoever watches sees that it is served by nobody
/// rather than not looked at yet.
pub(crate) fn reconcile(world: &World, object: &ObjectRef) -> Outcome {
    let Some(entry) = world.get(object) else { return Outcome::default() };
    let Some(spec) = selecting(entry) else { return Outcome::default() };
    let mut wanted = wanted(world, object, spec);
    for family in families(spec).into_iter().map(Family::name) {
        if wanted.keys().all(|(other, _)| *other != family) {
            wanted.insert((family, Vec::new()), Group::default());
        }
    }
    Outcome::of(slices::settle(world, entry, labels(entry, spec), wanted))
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
