//! Gives the proxy its own address if a load balancer address pool is configured. A Service forwards that address to
//! the proxy pods; one node announces it, and another takes over if that node fails. The Services of Gateways use ports
//! on the same address.
//!
//! The Service is owned by the DaemonSet and deleted with it. User changes, such as a requested address, are preserved.

use serde_json::{Value, json};
use xebec_model::networking::service::ANNOUNCED_BY;

use super::{NAME, NAMESPACE};
use crate::action::Action;
use crate::network::{proxy, service_lb};
use crate::resource::Resource;
use crate::state::owners::owner_reference;
use crate::state::{ClusterState, Entry};

/// Name, Service port and pod port.
pub(super) const PORTS: [(&str, u16, u16); 2] = [("http", 80, 8080), ("https", 443, 8443)];

/// Returns the Service's addresses, once a node announces them.
pub(super) fn addresses(state: &ClusterState) -> Vec<&str> {
    let service = proxy::service(state).filter(|service| service.meta().annotations.contains_key(ANNOUNCED_BY));
    let info = service.and_then(|service| service.object.service());
    info.into_iter().flat_map(|info| &info.ingress).filter_map(|point| point.ip.as_deref()).collect()
}

/// Maintains the Service, with all of the cluster's IP families, while an address pool exists.
pub(super) fn reconcile_service(state: &ClusterState) -> Option<Action> {
    let set = proxy::daemon_set(state)?;
    let (is_wanted, policy) = (service_lb::has_pool(state), proxy::ip_family_policy(state));
    let Some(service) = state.get(&proxy::service_reference()) else { return is_wanted.then(|| create(set, policy)) };
    if !proxy::is_managed_service(service) || service.is_deleting() {
        return None;
    }
    if !is_wanted {
        return Some(Action::Delete { target: service.uid_target(), grace_seconds: None, propagation: None });
    }
    let current = service.object.service().and_then(|info| info.spec.ip_family_policy.as_deref());
    let patch = json!({"spec": {"ipFamilyPolicy": policy}});
    (current != Some(policy)).then(|| Action::Patch { target: service.exact_target(), status: false, patch })
}

/// Converts an entry of [`PORTS`] to a Service port.
pub(super) fn port((name, port, pod_port): (&str, u16, u16)) -> Value {
    json!({"name": name, "port": port, "targetPort": pod_port, "protocol": "TCP"})
}

fn create(set: &Entry, policy: &str) -> Action {
    // Every node runs a proxy, and the proxy must see the client's source IP.
    let spec = json!({
        "type": "LoadBalancer", "selector": proxy::labels(), "ports": PORTS.map(port), "ipFamilyPolicy": policy,
        "externalTrafficPolicy": "Local", "allocateLoadBalancerNodePorts": false,
    });
    let metadata = json!({"name": NAME, "namespace": NAMESPACE, "ownerReferences": [owner_reference(set)]});
    let object = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Action::Create { resource: Resource::SERVICES, namespace: NAMESPACE.to_owned(), object }
}
