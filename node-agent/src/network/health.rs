//! Tells load balancers over HTTP, whatever the path, whether to send traffic to this node: 200 is yes, 503 is no.
//!
//! Where a Service leads traffic from outside to endpoints of the same node only, a balancer must know which nodes have any. It asks each
//! node at the Service's `healthCheckNodePort`. For other Services it asks where kube-proxy would say whether the node leads on.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use jiff::Timestamp;
use serde_json::json;
use tokio::sync::watch;
use xebec_node_plan::nft::{NodeNetwork, Service, ServiceName};

use super::page::{Page, response};
use super::sysctl;

/// Where balancers ask kube-proxy.
const NODE: u16 = xebec_api::reserved_ports::NODE_HEALTH;

/// One Service's answers.
struct Check {
    at: SocketAddr,
    endpoints: watch::Sender<usize>,
    _page: Page,
}

/// Whatever is asked about.
#[derive(Default)]
pub(super) struct HealthChecks {
    services: BTreeMap<ServiceName, Check>,
    _node: Option<Page>,
}

impl HealthChecks {
    /// Of a node that leads to Services when it is ready.
    pub(super) fn of_node(ready: watch::Receiver<bool>) -> HealthChecks {
        let at = SocketAddr::new(anywhere(sysctl::has_ipv6()), NODE);
        let page = Page::open("the node".to_owned(), at, move |_| of_node(*ready.borrow(), Timestamp::now()));
        HealthChecks { _node: Some(page), ..HealthChecks::default() }
    }

    /// Takes in a changed Service; absent when it is gone. A pod with an address of each family counts once.
    pub(super) fn set(&mut self, name: &ServiceName, service: Option<&Service>, here: &[NodeNetwork]) {
        let Some(service) = service.filter(|service| service.health_check_port != 0) else {
            self.services.remove(name);
            return;
        };
        let endpoints = || service.ports.iter().flat_map(|port| &port.endpoints);
        let count = |here: &NodeNetwork| {
            let found = endpoints().filter(|endpoint| here.has(endpoint)).map(|endpoint| endpoint.address);
            found.collect::<BTreeSet<_>>().len()
        };
        let count = here.iter().map(count).max().unwrap_or_default();
        let of_both = service.cluster_ip_v6.is_some() && here.len() > 1;
        let at = SocketAddr::new(anywhere(of_both), service.health_check_port);
        match self.services.get(name).filter(|check| check.at == at) {
            Some(check) => {
                check.endpoints.send_replace(count);
            }
            None => {
                self.services.remove(name);
                let (endpoints, counted) = watch::channel(count);
                let (whose, of) = (format!("service {}/{}", name.namespace, name.name), name.clone());
                let _page = Page::open(whose, at, move |_| of_service(&of, *counted.borrow()));
                self.services.insert(name.clone(), Check { at, endpoints, _page });
            }
        }
    }
}

/// At all addresses, of IPv4 or of both families.
fn anywhere(of_both: bool) -> IpAddr {
    if of_both { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

fn of_service(ServiceName { namespace, name }: &ServiceName, endpoints: usize) -> String {
    let service = json!({"namespace": namespace, "name": name});
    let body = json!({"service": service, "localEndpoints": endpoints, "serviceProxyHealthy": true}).to_string();
    verdict(endpoints > 0, &format!("X-Load-Balancing-Endpoint-Weight: {endpoints}\r\n"), &body)
}

/// What the masters say takes effect at once, so the rules of a node that is ready are those of this moment.
fn of_node(is_ready: bool, now: Timestamp) -> String {
    let updated = is_ready.then(|| now.to_string());
    verdict(is_ready, "", &json!({"lastUpdated": updated, "currentTime": now.to_string()}).to_string())
}

fn verdict(is_yes: bool, header: &str, body: &str) -> String {
    let status = if is_yes { "200 OK" } else { "503 Service Unavailable" };
    response(status, &format!("Content-Type: application/json\r\n{header}"), body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_answers_as_kube_proxy_does() {
        let now = "2030-01-01T00:00:00Z";
        let [yes, no] = [true, false].map(|is_ready| of_node(is_ready, now.parse().unwrap()));
        assert!(yes.starts_with("HTTP/1.1 200 OK\r\n") && yes.contains(&format!("\"lastUpdated\":\"{now}\"")), "{yes}");
        assert!(no.starts_with("HTTP/1.1 503 ") && no.contains("\"lastUpdated\":null"), "{no}");
    }
}
