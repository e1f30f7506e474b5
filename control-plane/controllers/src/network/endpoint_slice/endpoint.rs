//! Computes a Service's desired endpoints, grouped by address family and ports.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ServiceSpec;
use serde_json::{Value, json};
use xebec_model::networking::family::Family;
use xebec_model::networking::service::families;
use xebec_model::value::text;

use super::hints::hints;
use super::ports::{self, Ports};
use crate::resource::ObjectRef;
use crate::state::{ClusterState, Entry, PodInfo};

/// Endpoints that can share a slice.
#[derive(Default)]
pub(crate) struct EndpointGroup {
    pub(crate) ports: Ports,
    /// Keyed by [`identity`].
    pub(crate) endpoints: BTreeMap<String, Value>,
}

/// Groups by address family (`IPv4`, `IPv6`) and ports.
pub(crate) type EndpointGroups = BTreeMap<(&'static str, Vec<String>), EndpointGroup>;

/// Returns the stable key of an endpoint: the UID of its target, if any, and its address.
pub(super) fn identity(endpoint: &Value) -> String {
    let [uid, address] = ["/targetRef/uid", "/addresses/0"].map(|pointer| text(endpoint, pointer).unwrap_or_default());
    identity_from_parts(uid, address)
}

/// Builds the key of [`identity`] from its parts.
pub(super) fn identity_from_parts(uid: &str, address: &str) -> String {
    format!("{uid} {address}")
}

/// Returns the endpoints of the pods that a Service selects.
pub(crate) fn desired_groups(state: &ClusterState, service: &ObjectRef, spec: &ServiceSpec) -> EndpointGroups {
    let (mut groups, families) = (EndpointGroups::new(), families(spec));
    for pod in state.pods_of(service) {
        let Some(info) = pod.facts.pod().filter(|info| !info.phase.is_final()) else { continue };
        for family in families.iter().copied() {
            let Some(endpoint) = endpoint(state, service, spec, (pod, info), family) else { continue };
            let ports = ports::resolve(spec, info);
            let group = groups.entry((family.name(), ports::fingerprint(&ports))).or_default();
            group.ports = ports;
            group.endpoints.insert(identity(&endpoint), endpoint);
        }
    }
    groups
}

/// Returns a pod's endpoint, if the pod has an address of this family.
fn endpoint(
    state: &ClusterState,
    service: &ObjectRef,
    spec: &ServiceSpec,
    (pod, info): (&Entry, &PodInfo),
    family: Family,
) -> Option<Value> {
    let address = info.addresses.iter().find(|address| Family::of_text(address) == family)?;
    let terminating = pod.is_deleting();
    let ready = info.ready && !terminating || spec.publish_not_ready_addresses == Some(true);
    let mut endpoint = json!({
        "addresses": [address],
        "conditions": {"ready": ready, "serving": info.ready, "terminating": terminating},
        "targetRef": {
            "kind": "Pod", "namespace": &*pod.reference.namespace, "name": &*pod.reference.name, "uid": pod.meta().uid,
        },
    });
    if let Some(node) = &info.node {
        endpoint["nodeName"] = json!(&**node);
        let zone = state.node(node).and_then(|node| node.zone.as_deref());
        if let Some(zone) = zone {
            endpoint["zone"] = json!(zone);
        }
        if let Some(hints) = hints(spec.traffic_distribution.as_deref(), node, zone).filter(|_| ready) {
            endpoint["hints"] = hints;
        }
    }
    if let Some(hostname) = info.hostname.as_ref().filter(|_| info.subdomain.as_deref() == Some(&service.name)) {
        endpoint["hostname"] = json!(hostname);
    }
    Some(endpoint)
}
