//! The Service fields needed on every change, decoded once for the controllers, the scheduler, delivery to nodes and
//! callers of the Service.

use k8s_openapi::api::core::v1::{LoadBalancerIngress, LoadBalancerStatus, ServiceSpec};
use serde::Deserialize;

use crate::Meta;
use crate::networking::family::Family;

/// The label that assigns a Service to another service proxy.
const PROXY_NAME_LABEL: &str = "service.kubernetes.io/service-proxy-name";
/// The label on a Service that no proxy handles, and on the EndpointSlices and Endpoints of a headless Service.
pub const HEADLESS_LABEL: &str = "service.kubernetes.io/headless";

/// The annotation that names the node which answers ARP requests for a Service's load balancer addresses.
pub const ANNOUNCED_BY: &str = "xebec.dev/announced-by";

/// The legacy, comma-separated annotation form of `loadBalancerSourceRanges`.
pub const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// Returns the source ranges that may connect to a Service's load balancer, as written. Empty allows all clients. The
/// field takes precedence over the annotation.
pub fn source_ranges<'a>(service: &'a Meta, spec: &'a ServiceSpec) -> Vec<&'a str> {
    match spec.load_balancer_source_ranges.as_deref().unwrap_or_default() {
        [] => service.annotations.get(SOURCE_RANGES).into_iter().flat_map(|text| annotated_ranges(text)).collect(),
        listed => listed.iter().map(|range| range.trim()).collect(),
    }
}

/// Splits the value of [`SOURCE_RANGES`].
pub fn annotated_ranges(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|range| !range.is_empty())
}

/// Whether the nodes' built-in service proxy ignores the Service. It keeps its DNS name and endpoints.
pub fn is_ignored_by_proxy(service: &Meta) -> bool {
    [PROXY_NAME_LABEL, HEADLESS_LABEL].iter().any(|label| service.labels.contains_key(label))
}

/// Returns the IP families of a Service, primary family first.
pub fn families(spec: &ServiceSpec) -> Vec<Family> {
    let named: Vec<Family> = spec.ip_families.iter().flatten().filter_map(|name| Family::from_name(name)).collect();
    if named.is_empty() { vec![spec.cluster_ip.as_deref().map_or(Family::V4, Family::of_text)] } else { named }
}

/// The frequently read fields of a Service.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceInfo {
    pub spec: ServiceSpec,
    /// The ingress points of its load balancer.
    pub ingress: Vec<LoadBalancerIngress>,
}

/// The decoded part of the status. Conditions are skipped: they are not needed, and other controllers may omit fields
/// that their type requires.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReportedServiceStatus {
    load_balancer: Option<LoadBalancerStatus>,
}

impl ServiceInfo {
    /// Returns `None` if the Service has no spec.
    pub(crate) fn new(spec: Option<ServiceSpec>, status: Option<ReportedServiceStatus>) -> Option<Self> {
        let balancer = status.and_then(|status| status.load_balancer);
        Some(Self { spec: spec?, ingress: balancer.and_then(|balancer| balancer.ingress).unwrap_or_default() })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Object;

    #[test]
    fn service_info_matches_stored_service() {
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
            "spec": {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}]},
            "status": {"conditions": [{"type": "Odd"}], "loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}},
        });
        let object = Object::from_value(service.clone()).unwrap();
        let info = object.service().unwrap();
        assert_eq!(json!(info.spec), service["spec"]);
        assert_eq!(json!(info.ingress), service["status"]["loadBalancer"]["ingress"]);
    }

    #[test]
    fn service_without_spec_has_no_info() {
        let object = Object::from_value(json!({"apiVersion": "v1", "kind": "Service", "metadata": {}})).unwrap();
        assert_eq!(object.service(), None);
    }
}
