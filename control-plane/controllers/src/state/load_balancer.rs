//! Which Services are load balancers, and which nodes can receive their traffic. The indexes and the controllers that
//! read them share these rules.

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use xebec_model::networking::service::ANNOUNCED_BY;

use super::{Entry, NodeInfo, Readiness};

/// Nodes with this label receive no load balancer traffic.
pub(crate) const EXCLUDE_FROM_LB_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// Protocol and number.
pub(crate) type Port = (String, i32);

/// Whether the Service has type LoadBalancer, load balancer addresses or an announcer.
pub(crate) fn may_be_load_balancer(service: &Entry) -> bool {
    let is_announced = service.meta().annotations.contains_key(ANNOUNCED_BY);
    is_announced
        || service.object.service().is_some_and(|info| is_load_balancer(&info.spec) || !info.ingress.is_empty())
}

pub(crate) fn is_load_balancer(spec: &ServiceSpec) -> bool {
    spec.type_.as_deref() == Some("LoadBalancer")
}

/// Returns a Service's ports.
pub(crate) fn ports(spec: &ServiceSpec) -> Vec<Port> {
    let port = |port: &ServicePort| (port.protocol.clone().unwrap_or_else(|| "TCP".to_owned()), port.port);
    spec.ports.iter().flatten().map(port).collect()
}

/// Returns the node's info if it is eligible for load balancer traffic.
pub(crate) fn takes_traffic(node: &Entry) -> Option<&NodeInfo> {
    let is_excluded = node.is_deleting() || node.meta().labels.contains_key(EXCLUDE_FROM_LB_LABEL);
    node.facts.node().filter(|info| info.readiness == Readiness::Ready && !is_excluded)
}

/// Returns the node's internal addresses, at most one per family, or none if it is not eligible for traffic.
pub(crate) fn addresses(node: &Entry) -> impl Iterator<Item = &str> {
    takes_traffic(node).into_iter().flat_map(NodeInfo::internal_ips)
}
