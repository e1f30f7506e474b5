//! Resolves a Service port and its ready endpoints, and decides which addresses may be dialed.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use xebec_model::networking::endpoint_slice::{EndpointInfo, SliceInfo};

/// A port of a Service, by its number or its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortRef {
    /// The Service port, not the target port.
    Number(u16),
    /// The port's name. An empty name selects the unnamed port.
    Name(String),
}

impl PortRef {
    /// Parses a number; anything else is a name.
    pub fn parse(text: &str) -> PortRef {
        text.parse().map_or_else(|_| PortRef::Name(text.to_owned()), PortRef::Number)
    }

    /// Finds the matching TCP port.
    pub(super) fn find<'a>(&self, spec: &'a ServiceSpec) -> Option<&'a ServicePort> {
        let is_match = |port: &&ServicePort| match self {
            PortRef::Number(number) => port.port == i32::from(*number),
            PortRef::Name(name) => port.name.as_deref().unwrap_or_default() == name,
        };
        spec.ports.iter().flatten().filter(|port| is_tcp(port.protocol.as_deref())).find(is_match)
    }
}

impl fmt::Display for PortRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PortRef::Number(number) => write!(f, "{number}"),
            PortRef::Name(name) => write!(f, "{name:?}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EndpointAddress {
    /// A pod in the slice's namespace.
    Pod { name: String, uid: Option<String>, port: u16 },
    /// An address that is not a pod.
    Address(SocketAddr),
}

/// Returns the ready endpoints of the named port.
pub(super) fn ready(slice: &SliceInfo, port_name: &str) -> Vec<EndpointAddress> {
    let mut addresses = Vec::new();
    for port in &slice.ports {
        let is_match = port.name.as_deref().unwrap_or_default() == port_name && is_tcp(port.protocol.as_deref());
        let number = port.port.and_then(|number| u16::try_from(number).ok());
        let Some(number) = number.filter(|number| is_match && *number > 0) else { continue };
        addresses.extend(
            slice.endpoints().filter(|endpoint| endpoint.is_ready).filter_map(|e| endpoint_address(&e, number)),
        );
    }
    addresses
}

fn endpoint_address(endpoint: &EndpointInfo<'_>, port: u16) -> Option<EndpointAddress> {
    if !endpoint.is_pod {
        return Some(EndpointAddress::Address(SocketAddr::new(endpoint.address.parse().ok()?, port)));
    }
    let [name, uid] = [endpoint.name, endpoint.uid].map(|text| Some(text.to_owned()).filter(|text| !text.is_empty()));
    Some(EndpointAddress::Pod { name: name?, uid, port })
}

fn is_tcp(protocol: Option<&str>) -> bool {
    matches!(protocol, None | Some("TCP"))
}

/// Whether a master may dial an address on behalf of a user. Users must not reach loopback or link-local addresses
/// through the master.
pub(super) fn is_allowed_for_users(address: IpAddr) -> bool {
    is_allowed_for_admins(address) && !address.to_canonical().is_loopback()
}

/// Whether a master may dial an address that an administrator configured. Loopback is allowed. Link-local addresses are
/// not, since cloud metadata services are there; their few other addresses are blocked too.
pub(super) fn is_allowed_for_admins(address: IpAddr) -> bool {
    xebec_model::networking::addresses::may_be_dialled(address)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::Object;

    use super::*;

    #[test]
    fn tcp_ports_are_found_by_number_or_name() {
        let spec: ServiceSpec = serde_json::from_value(json!({"ports": [
            {"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "web", "port": 80}, {"port": 81}]}))
        .unwrap();
        let found = |text: &str| PortRef::parse(text).find(&spec).map(|port| port.port);
        assert_eq!([found("80"), found("web"), found("")], [Some(80), Some(80), Some(81)]);
        assert_eq!([found("53"), found("dns"), found("8080")], [None, None, None]);
    }

    #[test]
    fn only_ready_endpoints_count() {
        let slice = Object::from_value(json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": {},
            "addressType": "IPv4", "ports": [{"name": "web", "port": 8080}, {"name": "web", "port": 53, "protocol": "UDP"}],
            "endpoints": [
                {"addresses": ["10.0.0.1"], "targetRef": {"kind": "Pod", "name": "a", "uid": "u"}},
                {"addresses": ["10.0.0.2"], "conditions": {"ready": false}, "targetRef": {"kind": "Pod", "name": "b"}},
                {"addresses": ["192.0.2.7"], "conditions": {"ready": true}},
                {"addresses": ["192.0.2.8"], "targetRef": {"kind": "Pod", "apiVersion": "mesh.example/v1", "name": "a"}},
            ],
        }))
        .unwrap();
        let slice = slice.endpoint_slice().unwrap();
        let pod = EndpointAddress::Pod { name: "a".into(), uid: Some("u".into()), port: 8080 };
        let outside = |address: &str| EndpointAddress::Address(address.parse().unwrap());
        assert_eq!(ready(slice, "web"), [pod, outside("192.0.2.7:8080"), outside("192.0.2.8:8080")]);
        assert_eq!(ready(slice, ""), []);
    }

    #[test]
    fn loopback_link_local_and_metadata_addresses_are_blocked() {
        let check = |text: &str| is_allowed_for_users(text.parse().unwrap());
        for bad in [
            "127.0.0.1",
            "::1",
            "::ffff:127.0.0.1",
            "169.254.169.254",
            "fe80::1",
            "0.0.0.0",
            "::",
            "224.0.0.1",
            "255.255.255.255",
        ] {
            assert!(!check(bad), "{bad}");
        }
        assert!(check("10.0.0.1") && check("192.0.2.1") && check("2001:db8::1"));
        let named = |text: &str| is_allowed_for_admins(text.parse().unwrap());
        for bad in ["169.254.169.254", "64:ff9b::a9fe:a9fe", "100.100.100.200", "fd00:ec2::254", "fe80::1", "::"] {
            assert!(!named(bad), "{bad}");
        }
        assert!(named("127.0.0.1") && named("::1") && named("10.0.0.1"));
    }
}
