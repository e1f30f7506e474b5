//! Assigns node ports to Gateways.
//!
//! The ingress proxy listens on TCP ports 80 and 443 of the nodes and routes by hostname. Gateways share these ports,
//! and each hostname on a port belongs to the oldest Gateway that claims it. Any other node port belongs to a single
//! Gateway. A Gateway that cannot get all its ports is not exposed on the nodes, but on its own cluster address, so
//! that its routes never mix with another Gateway's.
//!
//! Each unshared Gateway port maps to a dedicated port on the proxy's pods. A per-Gateway Service records the mapping.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use xebec_model::Meta;

use super::Transport;
use super::listener::{self, ListenerValidation};
use super::protocol::{ListenerProtocol, PortProtocol};
use super::spec::{GatewaySpec, Listener};

/// The namespace of the proxy and of the per-Gateway Services.
pub const NAMESPACE: &str = "kube-system";
/// The annotation that names the Gateway of such a Service. Services without it are not managed by Xebec.
pub const GATEWAY_ANNOTATION: &str = "xebec.dev/gateway";
const SERVICE_PREFIX: &str = "gateway-";
/// The shared ports, each with its wire protocol and the name used in messages.
const SHARED_PORTS: [(u16, PortProtocol, &str); 2] =
    [(80, PortProtocol::Http, "HTTP"), (443, PortProtocol::Tls, "HTTPS")];

/// A port of a Gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Port {
    pub number: u16,
    pub transport: Transport,
}

impl Port {
    pub fn tcp(number: u16) -> Port {
        Port { number, transport: Transport::Tcp }
    }

    /// Returns the port of a listener.
    pub fn of(listener: &Listener) -> Port {
        let port_protocol = listener.listener_protocol().map(ListenerProtocol::port_protocol);
        Port { number: listener.port, transport: port_protocol.map_or(Transport::Tcp, PortProtocol::transport) }
    }

    fn shared(self) -> Option<(PortProtocol, &'static str)> {
        let shared = SHARED_PORTS.iter().find(|(number, ..)| self == Port::tcp(*number));
        shared.map(|(_, port_protocol, protocol_name)| (*port_protocol, *protocol_name))
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.transport {
            Transport::Tcp => write!(f, "{}", self.number),
            Transport::Udp => write!(f, "{}/UDP", self.number),
        }
    }
}

/// How a Gateway is exposed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exposure {
    /// The ports that the Gateway does not share.
    pub own: BTreeSet<Port>,
    /// The conflict that prevents exposing it on the nodes.
    pub obstacle: Option<String>,
}

/// Maps one port of a Gateway to a port on the proxy's pods.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TargetPort {
    /// The Gateway's UID.
    pub gateway: String,
    /// The Gateway's port.
    pub port: Port,
    /// The port on the proxy's pods.
    pub pod_port: u16,
}

/// The node ports in use, and the Gateway that owns each.
#[derive(Default)]
struct AllocatedPorts<'a> {
    /// Keyed by port and hostname.
    shared: BTreeMap<(u16, &'a str), &'a str>,
    dedicated: BTreeMap<Port, &'a str>,
}

/// Determines how each Gateway is exposed. The Gateways are given with their names, oldest first.
pub fn exposures<'a>(gateways: impl IntoIterator<Item = (&'a str, &'a GatewaySpec)>) -> Vec<Exposure> {
    let mut allocated = AllocatedPorts::default();
    gateways.into_iter().map(|(name, spec)| allocated.exposure(name, spec)).collect()
}

/// Returns the accepted listeners.
pub fn served<'a>(spec: &'a GatewaySpec, verdicts: &[ListenerValidation]) -> impl Iterator<Item = &'a Listener> {
    spec.listeners.iter().zip(verdicts).filter(|(_, verdict)| verdict.refusal.is_none()).map(|(listener, _)| listener)
}

impl<'a> AllocatedPorts<'a> {
    fn exposure(&mut self, name: &'a str, spec: &'a GatewaySpec) -> Exposure {
        let verdicts = listener::validate_listeners(spec);
        let listeners = || served(spec, &verdicts);
        if let Some(conflict) = listeners().find_map(|listener| self.conflict(listener)) {
            return Exposure { own: listeners().map(Port::of).collect(), obstacle: Some(conflict) };
        }
        for listener in listeners() {
            let port = Port::of(listener);
            if port.shared().is_some() {
                self.shared.insert((listener.port, listener.hostname.as_str()), name);
            } else {
                self.dedicated.insert(port, name);
            }
        }
        Exposure { own: listeners().map(Port::of).filter(|port| port.shared().is_none()).collect(), obstacle: None }
    }

    fn conflict(&self, listener: &Listener) -> Option<String> {
        let (port, hostname) = (Port::of(listener), listener.hostname.as_str());
        if let Some(owner) = self.dedicated.get(&port) {
            return Some(format!("port {port} on the nodes is used by Gateway {owner}"));
        }
        let (port_protocol, protocol_name) = port.shared()?;
        if listener.listener_protocol().map(ListenerProtocol::port_protocol) != Some(port_protocol) {
            return Some(format!("port {port} on the nodes is reserved for {protocol_name}"));
        }
        let owner = self.shared.get(&(port.number, hostname))?;
        let hosts = if hostname.is_empty() { "all hosts" } else { hostname };
        Some(format!("port {port} on the nodes is used by Gateway {owner} for {hosts}"))
    }
}

/// Returns the name of a Gateway's Service.
pub fn service_name(gateway_uid: &str) -> String {
    format!("{SERVICE_PREFIX}{gateway_uid}")
}

/// Returns the port mappings of a per-Gateway Service, or nothing for any other Service.
pub fn target_ports(service: &Meta, spec: &ServiceSpec) -> Vec<TargetPort> {
    let is_managed =
        service.namespace.as_deref() == Some(NAMESPACE) && service.annotations.contains_key(GATEWAY_ANNOTATION);
    let Some(gateway) = service.name.strip_prefix(SERVICE_PREFIX).filter(|_| is_managed) else { return Vec::new() };
    let target_port = |port: &ServicePort| {
        let Some(IntOrString::Int(pod_port)) = port.target_port else { return None };
        let transport = Transport::of(port.protocol.as_deref())?;
        let [number, pod_port] = [port.port, pod_port].map(|port| u16::try_from(port).ok());
        Some(TargetPort { gateway: gateway.to_owned(), port: Port { number: number?, transport }, pod_port: pod_port? })
    };
    spec.ports.iter().flatten().filter_map(target_port).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn gateway(listeners: &[(u16, &str, &str)]) -> GatewaySpec {
        let listener = |(port, protocol, hostname): &(u16, &str, &str)| {
            let name = format!("{port}{hostname}");
            json!({"name": name, "port": port, "protocol": protocol, "hostname": hostname})
        };
        serde_json::from_value(json!({"listeners": listeners.iter().map(listener).collect::<Vec<_>>()})).unwrap()
    }

    /// Asserts each Gateway's dedicated ports and conflict message.
    fn check(gateways: &[GatewaySpec], expected: &[(&[u16], &str)]) {
        let names = ["a", "b", "c", "d"];
        let found = exposures(names.into_iter().zip(gateways));
        let summary = |exposure: &Exposure| {
            (
                exposure.own.iter().map(|port| port.number).collect::<Vec<u16>>(),
                exposure.obstacle.clone().unwrap_or_default(),
            )
        };
        let expected: Vec<(Vec<u16>, String)> =
            expected.iter().map(|(dedicated, conflict)| (dedicated.to_vec(), (*conflict).to_owned())).collect();
        assert_eq!(found.iter().map(summary).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn gateways_share_node_ports_by_hostname() {
        check(
            &[
                gateway(&[(80, "HTTP", ""), (443, "HTTPS", "")]),
                gateway(&[(80, "HTTP", "a.example"), (443, "HTTPS", "*.example")]),
                gateway(&[(80, "HTTP", "b.example"), (443, "HTTPS", "*.example")]),
                gateway(&[(80, "HTTP", "b.example")]),
            ],
            &[
                (&[], ""),
                (&[], ""),
                (&[80, 443], "port 443 on the nodes is used by Gateway b for *.example"),
                (&[], ""),
            ],
        );
    }

    #[test]
    fn https_and_tls_listeners_share_port_443() {
        check(
            &[
                gateway(&[(443, "HTTPS", "a.example"), (443, "TLS", "b.example")]),
                gateway(&[(443, "TLS", "c.example")]),
                gateway(&[(443, "TLS", "a.example")]),
                gateway(&[(443, "TCP", "")]),
            ],
            &[
                (&[], ""),
                (&[], ""),
                (&[443], "port 443 on the nodes is used by Gateway a for a.example"),
                (&[443], "port 443 on the nodes is reserved for HTTPS"),
            ],
        );
    }

    #[test]
    fn udp_ports_are_separate_from_tcp() {
        check(
            &[
                gateway(&[(53, "UDP", ""), (53, "TCP", ""), (443, "UDP", "")]),
                gateway(&[(53, "TCP", "")]),
                gateway(&[(53, "UDP", "")]),
            ],
            &[
                (&[53, 53, 443], ""),
                (&[53], "port 53 on the nodes is used by Gateway a"),
                (&[53], "port 53/UDP on the nodes is used by Gateway a"),
            ],
        );
    }

    #[test]
    fn other_ports_belong_to_one_gateway() {
        check(
            &[
                gateway(&[(80, "HTTP", ""), (8080, "HTTP", "a.example"), (8080, "HTTP", "b.example")]),
                gateway(&[(8080, "HTTP", "c.example")]),
                gateway(&[(443, "HTTP", "")]),
                gateway(&[(80, "HTTP", ""), (5000, "SCTP", "")]),
            ],
            &[
                (&[8080], ""),
                (&[8080], "port 8080 on the nodes is used by Gateway a"),
                (&[443], "port 443 on the nodes is reserved for HTTPS"),
                (&[80], "port 80 on the nodes is used by Gateway a for all hosts"),
            ],
        );
    }

    #[test]
    fn service_maps_gateway_ports_to_pod_ports() {
        let target_ports = |name: &str, namespace: &str, annotation: &str| {
            let annotations = [(annotation.to_owned(), "shop/web".to_owned())].into();
            let (name, namespace) = (name.to_owned(), Some(namespace.to_owned()));
            let meta = Meta { name, namespace, annotations, ..Meta::default() };
            let spec = json!({"ports": [{"port": 80, "targetPort": 10_000}, {"port": 81, "targetPort": "http"}]});
            target_ports(&meta, &serde_json::from_value(spec).unwrap())
        };
        let target_port = TargetPort { gateway: "1-2".to_owned(), port: Port::tcp(80), pod_port: 10_000 };
        assert_eq!(target_ports(&service_name("1-2"), NAMESPACE, GATEWAY_ANNOTATION), [target_port]);
        for (name, namespace, annotation) in [
            ("web", NAMESPACE, GATEWAY_ANNOTATION),
            ("gateway-1", "shop", GATEWAY_ANNOTATION),
            ("gateway-1", NAMESPACE, "a"),
        ] {
            assert_eq!(target_ports(name, namespace, annotation), []);
        }
    }
}
