//! Implements `hostPort`: forwards ports of the node to its pods.
//!
//! Only traffic addressed to the node is forwarded, so traffic that pods send to the same port elsewhere is unaffected.
//! A port on loopback is forwarded only if the pod explicitly requests that address. The kernel must then allow
//! loopback addresses on the pod's interface, and the rules must block other senders from reaching what listens on
//! loopback.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use k8s_openapi::api::core::v1::{ContainerPort, PodSpec};
use serde::{Deserialize, Serialize};

use super::Element;
use crate::network::addresses::Addresses;
use crate::network::service::{Endpoint, Protocol};

/// A port of the node that is forwarded to a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HostPort {
    /// The node address. `None` means all addresses of the pod's family except loopback.
    pub address: Option<IpAddr>,
    pub protocol: Protocol,
    pub port: u16,
    /// The pod's address and port.
    pub to: Endpoint,
}

impl HostPort {
    /// Returns the host ports that a pod with these addresses requests, those of regular containers first.
    pub fn of(spec: &PodSpec, pod: Addresses) -> Vec<HostPort> {
        ports(spec).flat_map(|port| pod.all().filter_map(move |pod| read(port, pod))).collect()
    }

    /// Returns the requested host IPs that cannot be served, because the pod has no address of their family.
    pub fn unservable_addresses(spec: &PodSpec, pod: Addresses) -> BTreeSet<IpAddr> {
        let requested = ports(spec)
            .filter(|port| port.host_port.is_some())
            .filter_map(|port| port.host_ip.as_deref()?.parse::<IpAddr>().ok());
        let is_unservable = |address: &IpAddr| {
            *address != IpAddr::V6(Ipv6Addr::UNSPECIFIED)
                && pod.all().all(|pod_address| pod_address.is_ipv4() != address.is_ipv4())
        };
        requested.filter(is_unservable).collect()
    }

    /// Whether the two host ports overlap.
    fn conflicts(&self, other: &HostPort) -> bool {
        let is_distinct = self.address.is_some() && other.address.is_some() && self.address != other.address;
        !is_distinct && self.key() == other.key()
    }

    /// Returns the IP family, protocol and port, which identify the host port regardless of its address.
    fn key(&self) -> (bool, Protocol, u16) {
        (self.to.address.is_ipv4(), self.protocol, self.port)
    }

    /// Whether the port is on loopback, and so reachable only from the node.
    pub fn is_at_loopback(&self) -> bool {
        self.address.is_some_and(|address| address.is_loopback())
    }

    /// Returns the elements that forward the port. Replies pass through this node anyway, so clients are not
    /// masqueraded.
    pub(super) fn elements(&self) -> [Element; 2] {
        [Element::HostPort(*self), Element::HostEndpoint { protocol: self.protocol, to: self.to }]
    }
}

fn ports(spec: &PodSpec) -> impl Iterator<Item = &ContainerPort> {
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    containers.flat_map(|container| container.ports.iter().flatten())
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.port, self.protocol)
    }
}

/// As with sockets, `::` covers both families. The kernel does not route from IPv6 loopback, so a port on `::1` is not
/// forwarded.
fn read(port: &ContainerPort, pod: IpAddr) -> Option<HostPort> {
    let number = |port: i32| u16::try_from(port).ok().filter(|port| *port != 0);
    let address = port.host_ip.as_deref().and_then(|text| text.parse::<IpAddr>().ok());
    let address = address.filter(|address| *address != IpAddr::V6(Ipv6Addr::UNSPECIFIED));
    let is_unservable =
        |address: IpAddr| address.is_ipv4() != pod.is_ipv4() || address == IpAddr::V6(Ipv6Addr::LOCALHOST);
    if address.is_some_and(is_unservable) {
        return None;
    }
    Some(HostPort {
        address: address.filter(|address| !address.is_unspecified()),
        protocol: Protocol::parse(port.protocol.as_deref().unwrap_or_default())?,
        port: number(port.host_port?)?,
        to: Endpoint { address: pod, port: number(port.container_port)? },
    })
}

/// The host ports of the node's pods, by pod UID.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostPorts(BTreeMap<String, Vec<HostPort>>);

impl HostPorts {
    /// Replaces a pod's host ports. Fails with the first port that another pod already uses.
    pub fn publish(&mut self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), HostPort> {
        let others = || self.0.iter().filter(|(uid, _)| *uid != pod_uid).flat_map(|(_, ports)| ports);
        if let Some(conflicting) = ports.iter().find(|port| others().any(|other| other.conflicts(port))) {
            return Err(*conflicting);
        }
        if ports.is_empty() {
            self.0.remove(pod_uid);
        } else {
            self.0.insert(pod_uid.to_owned(), ports);
        }
        Ok(())
    }

    /// Removes the ports of all pods that are not in `live`.
    pub fn retain(&mut self, live: &BTreeSet<&str>) {
        self.0.retain(|uid, _| live.contains(uid.as_str()));
    }

    /// Returns all host ports. If an init container and a regular container of a pod request the same port, the first
    /// one listed wins, because a rule can have only one target.
    pub fn all(&self) -> BTreeSet<HostPort> {
        let mut taken = BTreeSet::new();
        let ports = self.0.values().flatten().copied();
        ports.filter(|port| taken.insert((port.address, port.key()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn host_port_belongs_to_one_pod_at_a_time() {
        let spec =
            |port: serde_json::Value| serde_json::from_value(json!({"containers": [{"name": "c", "ports": [port]}]}));
        let host_ports = |port, pod: &str| HostPort::of(&spec(port).unwrap(), pod.parse::<IpAddr>().unwrap().into());
        let web = host_ports(json!({"containerPort": 8080, "hostPort": 80, "hostIP": "0.0.0.0"}), "10.42.1.2");
        let text = web[0].elements().map(|element| format!("{} {}", element.set_name(), element.entry()));
        assert_eq!(text, ["host-ports tcp . 80 : 10.42.1.2 . 8080", "host-endpoints 10.42.1.2 . tcp . 8080"]);
        assert_eq!(host_ports(json!({"containerPort": 8080}), "10.42.1.2"), []);
        let mut ports = HostPorts::default();
        ports.publish("a", web.clone()).unwrap();
        ports.publish("a", web.clone()).unwrap();
        let port_at = |address: &str, protocol: &str| {
            host_ports(
                json!({"containerPort": 1, "hostPort": 80, "hostIP": address, "protocol": protocol}),
                "10.42.1.3",
            )
        };
        assert_eq!(ports.publish("b", port_at("192.0.2.1", "TCP")).unwrap_err().to_string(), "80/tcp");
        ports.publish("b", port_at("192.0.2.1", "UDP")).unwrap();
        ports.publish("c", port_at("192.0.2.2", "UDP")).unwrap();
        assert_eq!(ports.all().len(), 3);
        ports.retain(&BTreeSet::from(["c"]));
        ports.publish("b", port_at("192.0.2.1", "TCP")).unwrap();
        assert_eq!(ports.all().len(), 2);
    }

    #[test]
    fn port_shared_with_an_init_container_goes_to_the_regular_container() {
        let container = |port: u16| json!({"name": "c", "ports": [{"containerPort": port, "hostPort": 80}]});
        let spec = json!({"initContainers": [container(8080)], "containers": [container(9090)]});
        let mut ports = HostPorts::default();
        let requested = HostPort::of(&serde_json::from_value(spec).unwrap(), [10, 42, 1, 2].into());
        ports.publish("a", requested).unwrap();
        let targets: Vec<u16> = ports.all().iter().map(|port| port.to.port).collect();
        assert_eq!(targets, [9090], "duplicate keys would make nft reject the whole transaction");
    }

    #[test]
    fn host_ip_selects_the_ip_families() {
        let pod = Addresses { v6: Some("fd00::2".parse().unwrap()), ..[10, 42, 1, 2].into() };
        let port_at = |address: &str| {
            let port = json!({"containerPort": 8080, "hostPort": 80, "hostIP": address});
            let spec = json!({"containers": [{"name": "c", "ports": [port]}]});
            let mut ports = HostPorts::default();
            ports.publish("a", HostPort::of(&serde_json::from_value(spec).unwrap(), pod)).unwrap();
            let entries = ports.all().into_iter().map(|port| port.elements()[0].entry());
            entries.collect::<Vec<_>>()
        };
        let (v4, v6) = ("tcp . 80 : 10.42.1.2 . 8080", "tcp . 80 : fd00::2 . 8080");
        assert_eq!(port_at(""), [v4, v6]);
        assert_eq!(port_at("::"), [v4, v6]);
        assert_eq!(port_at("0.0.0.0"), [v4]);
        assert_eq!(port_at("2001:db8::1"), ["2001:db8::1 . tcp . 80 : fd00::2 . 8080"]);
        assert_eq!(port_at("::1"), [""; 0]);
        let port = json!({"containerPort": 8080, "hostPort": 80, "hostIP": "2001:db8::1"});
        let spec = serde_json::from_value(json!({"containers": [{"name": "c", "ports": [port]}]})).unwrap();
        assert!(HostPort::unservable_addresses(&spec, pod).is_empty());
        assert_eq!(
            HostPort::unservable_addresses(&spec, [10, 42, 1, 2].into()),
            BTreeSet::from(["2001:db8::1".parse().unwrap()])
        );
    }
}
