//! What is asked of a Service at every change, read once for controllers, scheduler, delivery and whoever calls it.

use k8s_openapi::api::core::v1::{LoadBalancerIngress, LoadBalancerStatus, ServiceSpec};
use serde::Deserialize;

use crate::Meta;
use crate::family::Family;

/// Names another proxy that serves the Service.
const PROXY_NAME_LABEL: &str = "service.kubernetes.io/service-proxy-name";
/// Marks a Service that no proxy serves, and the slices and Endpoints of one without an address of its own.
pub const HEADLESS_LABEL: &str = "service.kubernetes.io/headless";

/// The annotation that names the node which answers ARP for the addresses of a Service's load balancer.
pub const ANNOUNCED_BY: &str = "xebec.dev/announced-by";

/// The annotation that says `loadBalancerSourceRanges` in the form of old, with commas between.
pub const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// Who may connect to a Service's load balancer, as it is written; none: everybody. The field counts rather than the annotation.
pub fn source_ranges<'a>(service: &'a Meta, spec: &'a ServiceSpec) -> Vec<&'a str> {
    match spec.load_balancer_source_ranges.as_deref().unwrap_or_default() {
        [] => service.annotations.get(SOURCE_RANGES).into_iter().flat_map(|text| annotated_ranges(text)).collect(),
        listed => listed.iter().map(|range| range.trim()).collect(),
    }
}

/// The ranges in the value of [`SOURCE_RANGES`].
pub(crate) fn annotated_ranges(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|range| !range.is_empty())
}

/// Whether the nodes' own proxy leaves the Service alone. Its name stays, and so do its endpoints.
pub fn is_left_to_others(service: &Meta) -> bool {
    [PROXY_NAME_LABEL, HEADLESS_LABEL].iter().any(|label| service.labels.contains_key(label))
}

/// Of which families a Service's addresses are, the first one's first.
pub fn families(spec: &ServiceSpec) -> Vec<Family> {
    let named: Vec<Family> = spec.ip_families.iter().flatten().filter_map(|name| Family::named(name)).collect();
    if named.is_empty() { vec![spec.cluster_ip.as_deref().map_or(Family::V4, Family::of_text)] } else { named }
}

/// What is asked of Services at every change.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceFacts {
    /// What is asked for.
    pub spec: ServiceSpec,
    /// Where its load balancer takes traffic.
    pub ingress: Vec<LoadBalancerIngress>,
}

/// What is read of the status. Others may write conditions into it that are of no concern here, and lack what their type asks for.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReportedServiceStatus {
    load_balancer: Option<LoadBalancerStatus>,
}

impl ServiceFacts {
    /// `None` if it asks for nothing at all.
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
    fn facts_are_what_the_service_says() {
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
            "spec": {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}]},
            "status": {"conditions": [{"type": "Odd"}], "loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}},
        });
        let object = Object::from_value(service.clone()).unwrap();
        let facts = object.service().unwrap();
        assert_eq!(json!(facts.spec), service["spec"]);
        assert_eq!(json!(facts.ingress), service["status"]["loadBalancer"]["ingress"]);
    }

    #[test]
    fn a_service_without_a_spec_has_none() {
        let object = Object::from_value(json!({"apiVersion": "v1", "kind": "Service", "metadata": {}})).unwrap();
        assert_eq!(object.service(), None);
    }
}
