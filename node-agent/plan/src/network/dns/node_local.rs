//! Routes DNS queries from a node's pods to the node-local DNS server.
//!
//! The cluster DNS Service has no pods: its traffic is redirected to the agent on the node where the query originates.
//! If the user runs their own DNS server behind that Service, its pods get the queries instead.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use xebec_model::networking::family::Family;

use crate::network::service::{Endpoint, Protocol, Service, ServiceName};
use crate::network::table::TABLE;

/// Namespace and name of the cluster DNS Service, as in other distributions.
pub(super) const CLUSTER_DNS: (&str, &str) = ("kube-system", "kube-dns");
const DNS_PORT: u16 = 53;

/// Where each agent listens. The address is node-local, like the adjacent gateway address. The port avoids conflicts
/// with DNS servers that listen on all addresses.
pub const LISTEN: Endpoint = Endpoint { address: IpAddr::V4(Ipv4Addr::new(169, 254, 1, 53)), port: 1053 };
/// The listen address if the cluster DNS Service has an IPv6 address. It is a unique local address that spells `xebec`
/// in ASCII.
pub const LISTEN_V6: Endpoint =
    Endpoint { address: IpAddr::V6(Ipv6Addr::new(0xfd78, 0x6562, 0x6563, 0, 0, 0, 0, 0x53)), port: LISTEN.port };

/// Returns the listen address for an IP family.
pub(crate) fn listen(family: Family) -> Endpoint {
    match family {
        Family::V4 => LISTEN,
        Family::V6 => LISTEN_V6,
    }
}

/// Returns the key under which the rules for the node-local DNS server are stored. No real Service has this name.
pub fn node_local_service_name() -> ServiceName {
    ServiceName { namespace: String::new(), name: "name-server".to_owned() }
}

/// Returns the cluster DNS Service with the node-local server as its endpoint, or `None` if the Service has endpoints
/// or does not exist.
pub fn node_local_service(services: &BTreeMap<ServiceName, Service>) -> Option<Service> {
    let (namespace, name) = CLUSTER_DNS;
    let service = services.get(&ServiceName { namespace: namespace.to_owned(), name: name.to_owned() })?;
    if service.ports.iter().any(|port| !port.endpoints.is_empty()) || !service.leaving.is_empty() {
        return None;
    }
    let Service { cluster_ip, cluster_ip_v6, .. } = *service;
    let mut local = Service { cluster_ip, cluster_ip_v6, ..Service::default() };
    let listen: BTreeSet<Endpoint> = [LISTEN].into_iter().chain(cluster_ip_v6.map(|_| LISTEN_V6)).collect();
    for port in service.ports.iter().filter(|port| port.port == DNS_PORT && port.protocol != Protocol::Sctp) {
        let mut port = port.clone();
        (port.node_port, port.endpoints) = (0, listen.clone());
        local.ports.push(port);
    }
    Some(local)
}

/// Returns the nftables rules that keep the listen address inside the node. They also drop ICMP errors while the agent
/// is being replaced, so that clients retry instead of giving up.
pub(crate) fn isolation_rules(family: Family) -> String {
    let Endpoint { address, .. } = listen(family);
    format!(
        r#"add chain ip {TABLE} name-server {{ type filter hook prerouting priority -300; policy accept; }}
add rule ip {TABLE} name-server iifname != "lo" ip daddr {address} drop
add chain ip {TABLE} name-server-away {{ type filter hook output priority 0; policy accept; }}
add rule ip {TABLE} name-server-away ip saddr {address} icmp type destination-unreachable drop
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::service::Port;

    fn port(port: u16, endpoints: &[Endpoint]) -> Port {
        let endpoints = endpoints.iter().copied().collect();
        Port { name: format!("p{port}"), protocol: Protocol::Udp, port, node_port: 30_053, endpoints }
    }

    fn services(ports: Vec<Port>) -> BTreeMap<ServiceName, Service> {
        let name = ServiceName { namespace: "kube-system".into(), name: "kube-dns".into() };
        let service = Service { cluster_ip: Some([10, 43, 0, 10].into()), ports, ..Service::default() };
        BTreeMap::from([(name, service)])
    }

    #[test]
    fn queries_stay_on_the_node_unless_the_service_has_endpoints() {
        assert_eq!(node_local_service(&BTreeMap::new()), None);
        let local = node_local_service(&services(vec![port(53, &[]), port(9153, &[])])).unwrap();
        assert_eq!(local.ports, [Port { node_port: 0, ..port(53, &[LISTEN]) }]);
        let pod = Endpoint { address: [10, 42, 0, 7].into(), port: 53 };
        assert_eq!(node_local_service(&services(vec![port(53, &[pod])])), None);
        let mut terminating = services(vec![port(53, &[])]);
        for service in terminating.values_mut() {
            service.leaving.insert((Protocol::Udp, 53), BTreeSet::from([pod]));
        }
        assert_eq!(node_local_service(&terminating), None, "a terminating endpoint still counts as an endpoint");
        let mut both = services(vec![port(53, &[])]);
        both.values_mut().for_each(|service| service.cluster_ip_v6 = Some("fd00:43::a".parse().unwrap()));
        assert_eq!(node_local_service(&both).unwrap().ports, [Port { node_port: 0, ..port(53, &[LISTEN, LISTEN_V6]) }]);
    }
}
