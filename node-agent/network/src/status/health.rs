//! Serves HTTP health checks for load balancers, on any path: 200 means that this node should get traffic, 503 that it
//! should not.
//!
//! For a Service with `externalTrafficPolicy: Local`, a load balancer must know which nodes have endpoints, and checks
//! each node on the Service's `healthCheckNodePort`. For other Services it checks kube-proxy's health port, which
//! reports whether the node forwards traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use jiff::Timestamp;
use serde_json::json;
use tokio::sync::watch;
use xebec_node_plan::network::nft::NodeNetwork;
use xebec_node_plan::network::service::{Service, ServiceName};

use super::server::{StatusServer, response};
use crate::sysctl;

/// kube-proxy's health check port.
const NODE_HEALTH_PORT: u16 = xebec_model::networking::reserved_ports::NODE_HEALTH;

/// The health check server of one Service.
struct ServiceHealthCheck {
    address: SocketAddr,
    endpoints: watch::Sender<usize>,
    _server: StatusServer,
}

/// All health check servers of the node.
#[derive(Default)]
pub(crate) struct HealthChecks {
    services: BTreeMap<ServiceName, ServiceHealthCheck>,
    _node: Option<StatusServer>,
}

impl HealthChecks {
    /// Starts the node's health check, which passes while `ready` is true.
    pub(crate) fn of_node(ready: watch::Receiver<bool>) -> HealthChecks {
        let address = SocketAddr::new(wildcard_address(sysctl::has_ipv6()), NODE_HEALTH_PORT);
        let server =
            StatusServer::open("the node".to_owned(), address, move |_| of_node(*ready.borrow(), Timestamp::now()));
        HealthChecks { _node: Some(server), ..HealthChecks::default() }
    }

    /// Updates the health check of a changed Service; `None` means that it was deleted. A pod with an address in each
    /// IP family counts once.
    pub(crate) fn set(&mut self, name: &ServiceName, service: Option<&Service>, local_networks: &[NodeNetwork]) {
        let Some(service) = service.filter(|service| service.health_check_port != 0) else {
            self.services.remove(name);
            return;
        };
        let endpoints = || service.ports.iter().flat_map(|port| &port.endpoints);
        let count = |local_networks: &NodeNetwork| {
            let found =
                endpoints().filter(|endpoint| local_networks.is_local(endpoint)).map(|endpoint| endpoint.address);
            found.collect::<BTreeSet<_>>().len()
        };
        let count = local_networks.iter().map(count).max().unwrap_or_default();
        let is_dual_stack = service.cluster_ip_v6.is_some() && local_networks.len() > 1;
        let address = SocketAddr::new(wildcard_address(is_dual_stack), service.health_check_port);
        match self.services.get(name).filter(|check| check.address == address) {
            Some(check) => {
                check.endpoints.send_replace(count);
            }
            None => {
                self.services.remove(name);
                let (endpoints, counted) = watch::channel(count);
                let (description, service_name) = (format!("service {}/{}", name.namespace, name.name), name.clone());
                let _server = StatusServer::open(description, address, move |_| {
                    service_response(&service_name, *counted.borrow())
                });
                self.services.insert(name.clone(), ServiceHealthCheck { address, endpoints, _server });
            }
        }
    }
}

/// Returns the wildcard address for IPv4, or for both IP families.
fn wildcard_address(is_dual_stack: bool) -> IpAddr {
    if is_dual_stack { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

fn service_response(ServiceName { namespace, name }: &ServiceName, endpoints: usize) -> String {
    let service = json!({"namespace": namespace, "name": name});
    let body = json!({"service": service, "localEndpoints": endpoints, "serviceProxyHealthy": true}).to_string();
    health_response(endpoints > 0, &format!("X-Load-Balancing-Endpoint-Weight: {endpoints}\r\n"), &body)
}

/// Updates from the masters take effect at once, so a ready node reports its rules as updated just now.
fn of_node(is_ready: bool, now: Timestamp) -> String {
    let updated = is_ready.then(|| now.to_string());
    health_response(is_ready, "", &json!({"lastUpdated": updated, "currentTime": now.to_string()}).to_string())
}

fn health_response(is_healthy: bool, header: &str, body: &str) -> String {
    let status = if is_healthy { "200 OK" } else { "503 Service Unavailable" };
    response(status, &format!("Content-Type: application/json\r\n{header}"), body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_health_response_matches_kube_proxy() {
        let now = "2030-01-01T00:00:00Z";
        let [healthy, unhealthy] = [true, false].map(|is_ready| of_node(is_ready, now.parse().unwrap()));
        assert!(
            healthy.starts_with("HTTP/1.1 200 OK\r\n") && healthy.contains(&format!("\"lastUpdated\":\"{now}\"")),
            "{healthy}"
        );
        assert!(unhealthy.starts_with("HTTP/1.1 503 ") && unhealthy.contains("\"lastUpdated\":null"), "{unhealthy}");
    }
}
