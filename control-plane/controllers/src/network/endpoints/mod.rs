//! The Endpoints controller: publishes a Service's addresses in the Endpoints object of the same name, for clients that
//! do not support EndpointSlices. Xebec itself does not read these objects.
//!
//! One object holds all addresses, so the cost of an update grows with the number of pods. Updates of large objects are
//! therefore rate limited.

mod subsets;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::ServiceSpec;
use serde_json::{Value, json};

use crate::action::{Action, Outcome};
use crate::diff::merge_diff;
use crate::key::{Controller, Key};
use crate::network::endpoint_slice;
use crate::network::endpoint_slice::{HEADLESS_LABEL, mirror};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};
use crate::time::{ClockReading, parse};

const MANAGED_BY_LABEL: &str = "endpoints.kubernetes.io/managed-by";
const MANAGED_BY: &str = "endpoint-controller";
const CHANGED_ANNOTATION: &str = "endpoints.kubernetes.io/last-change-trigger-time";
const OVER_CAPACITY_ANNOTATION: &str = "endpoints.kubernetes.io/over-capacity";
/// Objects with up to this many addresses are updated without delay.
const MAX_UNTHROTTLED_ADDRESSES: usize = 100;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key = |service: ObjectRef| Key::new(Controller::Endpoints, service);
    match change.object.resource {
        Resource::SERVICES => drop(keys.insert(key(change.object.clone()))),
        Resource::ENDPOINTS => {
            keys.insert(key(change.object.sibling(Resource::SERVICES, &change.object.name)));
        }
        Resource::PODS => {
            let services = change.sides().flat_map(|pod| endpoint_slice::services_of_pod(state, pod));
            keys.extend(services.cloned().map(key));
        }
        _ => {}
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let endpoints = object.sibling(Resource::ENDPOINTS, &object.name);
    let existing = state.get(&endpoints);
    let Some(service) = state.get(object) else {
        return Outcome::of(existing.filter(|entry| is_left_over(state, entry)).map(delete).into_iter().collect());
    };
    let Some(spec) = endpoint_slice::spec_with_selector(service) else { return Outcome::default() };
    let (subsets, is_truncated) = subsets::desired(state, object, spec);
    let desired = contents(labels(service, spec), is_truncated.then_some("truncated"), subsets);
    match existing {
        None => Outcome::of(vec![create(&endpoints, desired, now)]),
        Some(entry) if entry.is_deleting() => Outcome::default(),
        Some(entry) => update(entry, &desired, now),
    }
}

/// Whether Endpoints without a Service should be deleted: those that this controller manages, and mirrored ones, since
/// mirroring shows that they had a Service. Other Endpoints may serve other purposes.
fn is_left_over(state: &ClusterState, endpoints: &Entry) -> bool {
    let is_managed = endpoints.meta().labels.get(MANAGED_BY_LABEL).is_some_and(|manager| manager == MANAGED_BY);
    (is_managed || mirror::is_mirrored(state, endpoints)) && !endpoints.is_deleting()
}

fn delete(endpoints: &Entry) -> Action {
    Action::Delete { target: endpoints.exact_target(), grace_seconds: None, propagation: None }
}

fn labels(service: &Entry, spec: &ServiceSpec) -> BTreeMap<String, String> {
    let mut labels = service.meta().labels.to_map();
    labels.insert(MANAGED_BY_LABEL.into(), MANAGED_BY.into());
    if endpoint_slice::is_headless(spec) {
        labels.insert(HEADLESS_LABEL.into(), String::new());
    }
    labels
}

/// Builds the fields that this controller owns. Omits `subsets` when empty, to match the stored form.
fn contents(labels: BTreeMap<String, String>, over_capacity: Option<&str>, subsets: Vec<Value>) -> Value {
    let annotations: BTreeMap<&str, &str> =
        over_capacity.map(|text| (OVER_CAPACITY_ANNOTATION, text)).into_iter().collect();
    let mut fields = json!({"metadata": {"labels": labels, "annotations": annotations}});
    if !subsets.is_empty() {
        fields["subsets"] = Value::Array(subsets);
    }
    fields
}

fn create(endpoints: &ObjectRef, mut object: Value, now: ClockReading) -> Action {
    let namespace = endpoints.namespace.to_string();
    object["apiVersion"] = json!("v1");
    object["kind"] = json!("Endpoints");
    object["metadata"]["name"] = json!(&*endpoints.name);
    object["metadata"]["namespace"] = json!(namespace);
    object["metadata"]["annotations"][CHANGED_ANNOTATION] = json!(now.wall.to_string());
    Action::Create { resource: Resource::ENDPOINTS, namespace, object }
}

fn update(entry: &Entry, desired: &Value, now: ClockReading) -> Outcome {
    let meta = entry.meta();
    let over_capacity = meta.annotations.get(OVER_CAPACITY_ANNOTATION).map(String::as_str);
    let subsets = entry.object.to_value()["subsets"].as_array().cloned().unwrap_or_default();
    let addresses = subsets::count(&subsets);
    let current = contents(meta.labels.to_map(), over_capacity, subsets);
    let Some(mut patch) = merge_diff(&current, desired) else { return Outcome::default() };
    if let Some(wait) = remaining_delay(entry, addresses, now) {
        return Outcome::requeue_after(wait);
    }
    patch["metadata"]["annotations"][CHANGED_ANNOTATION] = json!(now.wall.to_string());
    Outcome::of(vec![Action::Patch { target: entry.exact_target(), status: false, patch }])
}

/// Returns the remaining delay before a large object may be updated: one millisecond per address, counted from its last
/// change.
fn remaining_delay(entry: &Entry, addresses: usize, now: ClockReading) -> Option<Duration> {
    let changed = parse(entry.meta().annotations.get(CHANGED_ANNOTATION)?)?;
    let delay = Duration::from_millis(u64::try_from(addresses).ok()?);
    // A timestamp in the future comes from another clock and is ignored.
    if addresses <= MAX_UNTHROTTLED_ADDRESSES || changed > now.wall { None } else { now.until(changed, delay) }
}
