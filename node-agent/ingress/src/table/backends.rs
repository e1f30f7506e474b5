//! Resolves Service ports to the pods behind them.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::api::discovery::v1::EndpointPort;
use k8s_openapi::api::networking::v1::IngressServiceBackend;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use xebec_gateway::hosts::Namespaces;
use xebec_gateway::{RouteKind, Transport};
use xebec_model::Meta;
use xebec_model::networking::endpoint_slice::{EndpointInfo, SliceInfo};

use super::destinations::ALLOW_FROM;
use super::state::Name;

const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// The label of EndpointSlices that list the pods selected by a Service.
const MANAGED_BY: (&str, &str) = ("endpointslice.kubernetes.io/managed-by", "endpointslice-controller.k8s.io");
/// The port's `appProtocol` for HTTP/2 without TLS.
const H2C: &str = "kubernetes.io/h2c";

/// The protocol used to connect to pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// HTTP/1.1.
    #[default]
    Http,
    /// HTTP/1.1 over TLS, without certificate verification.
    Https,
    /// HTTP/2 without TLS.
    H2c,
    /// HTTP/2 over TLS, without certificate verification.
    H2,
}

/// The destination of a route's requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backend {
    pub protocol: Protocol,
    /// The ready endpoints or, if there are none, those that are terminating but still serving.
    pub endpoints: Vec<SocketAddr>,
    /// The external host and port of an ExternalName Service, used instead of `endpoints`.
    pub outside: Option<(String, u16)>,
}

impl Backend {
    /// Whether the backend has endpoints or an external host.
    pub fn has_targets(&self) -> bool {
        self.outside.is_some() || !self.endpoints.is_empty()
    }
}

/// A rule's reference to a Service port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ServicePortRef {
    pub(super) service: Name,
    port: PortRef,
    transport: Transport,
    /// Set by the rule. If `None`, the Service port determines it.
    protocol: Option<Protocol>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PortRef {
    Name(String),
    Number(i32),
    First,
}

impl fmt::Display for PortRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PortRef::Name(name) => write!(f, "{name:?}"),
            PortRef::Number(number) => write!(f, "{number}"),
            PortRef::First => f.write_str("at all"),
        }
    }
}

impl ServicePortRef {
    pub(super) fn new(namespace: &str, named: &IngressServiceBackend, protocol: Option<Protocol>) -> ServicePortRef {
        let port = named.port.clone().unwrap_or_default();
        let port = match port.name.filter(|name| !name.is_empty()) {
            Some(name) => PortRef::Name(name),
            None => PortRef::Number(port.number.unwrap_or_default()),
        };
        ServicePortRef { service: Name::new(namespace, &named.name), port, transport: Transport::Tcp, protocol }
    }

    pub(super) fn first_port(service: Name) -> ServicePortRef {
        ServicePortRef { service, port: PortRef::First, transport: Transport::Tcp, protocol: None }
    }

    /// Returns the reference for a Gateway API route of this kind.
    pub(super) fn for_route(kind: RouteKind, service: Name, port: u16) -> ServicePortRef {
        let protocol = (kind == RouteKind::Grpc).then_some(Protocol::H2c);
        ServicePortRef { service, port: PortRef::Number(port.into()), transport: kind.transport(), protocol }
    }

    /// Returns the backend's index, assigning the next one if it is new. Rules that reference the same backend share an
    /// index.
    pub(super) fn backend_index(self, indices: &mut BTreeMap<ServicePortRef, usize>) -> usize {
        let next = indices.len();
        *indices.entry(self).or_insert(next)
    }

    fn matches(&self, port: &Port) -> bool {
        let port_matches = match &self.port {
            PortRef::Name(name) => port.name == *name,
            PortRef::Number(number) => port.number == *number,
            PortRef::First => true,
        };
        port_matches && port.transport == self.transport
    }
}

/// The fields of a Service that routing needs.
pub(super) struct Service {
    ports: Vec<Port>,
    /// The host of an ExternalName Service.
    pub(super) external: Option<String>,
    /// The cluster IPs.
    pub(super) addresses: Vec<IpAddr>,
    /// Other namespaces whose Ingresses may route to this Service.
    pub(super) allowed_namespaces: Namespaces,
}

struct Port {
    name: String,
    number: i32,
    /// The port on the external host.
    target: i32,
    transport: Transport,
    is_h2c: bool,
}

impl Service {
    pub(super) fn new(meta: &Meta, spec: &ServiceSpec) -> Service {
        let port = |port: &ServicePort| {
            let target = match &port.target_port {
                Some(IntOrString::Int(target)) if *target > 0 => *target,
                _ => port.port,
            };
            Some(Port {
                target,
                name: port.name.clone().unwrap_or_default(),
                number: port.port,
                transport: Transport::of(port.protocol.as_deref())?,
                is_h2c: port.app_protocol.as_deref() == Some(H2C),
            })
        };
        let is_external = spec.type_.as_deref() == Some("ExternalName");
        let addresses = spec.cluster_ips.iter().flatten().chain(&spec.cluster_ip);
        Service {
            addresses: addresses.filter_map(|address| address.parse().ok()).collect(),
            allowed_namespaces: Namespaces::from_annotation(&meta.annotations, ALLOW_FROM),
            ports: spec.ports.iter().flatten().filter_map(port).collect(),
            external: is_external.then(|| spec.external_name.clone().unwrap_or_default()),
        }
    }
}

/// The fields of an EndpointSlice that routing needs.
pub(super) struct Slice {
    service: Name,
    ports: Vec<(String, Transport, u16)>,
    /// Addresses of ready endpoints. Terminating endpoints are not ready.
    ready: Vec<IpAddr>,
    /// Addresses of endpoints that are terminating but still serving.
    terminating: Vec<IpAddr>,
    /// Whether the slice is not managed by the EndpointSlice controller, so its addresses are arbitrary.
    is_unmanaged: bool,
}

impl Slice {
    pub(super) fn new(meta: &Meta, slice: &SliceInfo) -> Slice {
        let port = |port: &EndpointPort| {
            let number = port.port.and_then(|number| u16::try_from(number).ok()).filter(|number| *number > 0);
            Some((port.name.clone().unwrap_or_default(), Transport::of(port.protocol.as_deref())?, number?))
        };
        let addresses = |predicate: fn(&EndpointInfo<'_>) -> bool| -> Vec<IpAddr> {
            slice.endpoints().filter(predicate).filter_map(|endpoint| endpoint.address.parse().ok()).collect()
        };
        Slice {
            service: Name::new(
                meta.namespace.as_deref().unwrap_or_default(),
                meta.labels.get(SERVICE_LABEL).map(String::as_str).unwrap_or_default(),
            ),
            ports: slice.ports.iter().filter_map(port).collect(),
            ready: addresses(|endpoint| endpoint.is_ready),
            terminating: addresses(|endpoint| endpoint.is_leaving),
            is_unmanaged: meta.labels.get(MANAGED_BY.0).is_none_or(|manager| manager != MANAGED_BY.1),
        }
    }

    /// Combines `addresses` with the slice's port numbers for a Service port.
    fn endpoints<'a>(
        &'a self,
        addresses: &'a [IpAddr],
        service_port: &'a Port,
    ) -> impl Iterator<Item = SocketAddr> + 'a {
        let ports = self
            .ports
            .iter()
            .filter(move |(name, transport, _)| (name, transport) == (&service_port.name, &service_port.transport));
        ports.flat_map(move |(.., port)| addresses.iter().map(move |address| SocketAddr::new(*address, *port)))
    }
}

/// EndpointSlices indexed by Service, so that a lookup does not scan those of other Services.
#[derive(Default)]
pub(super) struct Slices {
    by_service: BTreeMap<Name, BTreeMap<Name, Slice>>,
    /// The Service of each slice.
    services: BTreeMap<Name, Name>,
}

impl Slices {
    /// Adds or replaces a slice. Returns the Services whose endpoints may have changed.
    pub(super) fn set(&mut self, name: &Name, slice: Slice) -> impl Iterator<Item = Name> + use<> {
        let (before, service) = (self.remove(name), slice.service.clone());
        self.services.insert(name.clone(), service.clone());
        self.by_service.entry(service.clone()).or_default().insert(name.clone(), slice);
        before.into_iter().chain([service])
    }

    /// Removes a slice and returns its Service.
    pub(super) fn remove(&mut self, name: &Name) -> Option<Name> {
        let service = self.services.remove(name)?;
        if let Some(slices) = self.by_service.get_mut(&service) {
            slices.remove(name);
            if slices.is_empty() {
                self.by_service.remove(&service);
            }
        }
        Some(service)
    }

    pub(super) fn has_unmanaged(&self, service: &Name) -> bool {
        self.for_service(service).any(|slice| slice.is_unmanaged)
    }

    /// Returns the addresses of the serving pods that a Service selects.
    pub(super) fn pod_addresses(&self, service: &Name) -> impl Iterator<Item = IpAddr> {
        let selected = self.for_service(service).filter(|slice| !slice.is_unmanaged);
        selected.flat_map(|slice| slice.ready.iter().chain(&slice.terminating)).copied()
    }

    fn for_service(&self, service: &Name) -> impl Iterator<Item = &Slice> {
        self.by_service.get(service).into_iter().flat_map(BTreeMap::values)
    }
}

/// Whether any rule references a port of this Service.
pub(super) fn is_referenced(referenced: &BTreeMap<ServicePortRef, usize>, service: &Name) -> bool {
    // The empty name sorts before all real ports.
    let port = PortRef::Name(String::new());
    let first = ServicePortRef { service: service.clone(), port, transport: Transport::Tcp, protocol: None };
    referenced.range(first..).next().is_some_and(|(port_ref, _)| port_ref.service == *service)
}

/// Resolves all referenced ports to backends, in index order, each with an error message if its Service is missing or
/// invalid. `allows_external` allows ExternalName Services.
pub(super) fn find(
    referenced: &BTreeMap<ServicePortRef, usize>,
    services: &BTreeMap<Name, Service>,
    slices: &Slices,
    allows_external: bool,
) -> Vec<(Backend, Option<String>)> {
    let mut referenced: Vec<(&ServicePortRef, &usize)> = referenced.iter().collect();
    referenced.sort_by_key(|(_, number)| **number);
    let find = |port_ref: &ServicePortRef| match port(port_ref, services) {
        Ok(PortTarget::External(..)) if !allows_external => {
            (Backend::default(), Some(format!("Service {} points outside the cluster", port_ref.service)))
        }
        Ok(PortTarget::External(host, port)) => {
            let protocol = port_ref.protocol.unwrap_or_default();
            (Backend { protocol, endpoints: Vec::new(), outside: Some((host, port)) }, None)
        }
        Ok(PortTarget::Cluster(port)) => {
            let ready = slices.for_service(&port_ref.service).flat_map(|slice| slice.endpoints(&slice.ready, port));
            let mut endpoints: Vec<SocketAddr> = ready.collect();
            if endpoints.is_empty() {
                endpoints.extend(
                    slices.for_service(&port_ref.service).flat_map(|slice| slice.endpoints(&slice.terminating, port)),
                );
            }
            endpoints.sort_unstable();
            endpoints.dedup();
            // A dual-stack pod appears in one slice per IP family. One address is enough, and IPv4 is always available.
            if endpoints.first().is_some_and(SocketAddr::is_ipv4) {
                endpoints.retain(SocketAddr::is_ipv4);
            }
            let default_protocol = if port.is_h2c { Protocol::H2c } else { Protocol::Http };
            (Backend { protocol: port_ref.protocol.unwrap_or(default_protocol), endpoints, outside: None }, None)
        }
        Err(problem) => (Backend::default(), Some(problem)),
    };
    referenced.into_iter().map(|(port_ref, _)| find(port_ref)).collect()
}

/// The target of a Service port.
enum PortTarget<'a> {
    Cluster(&'a Port),
    External(String, u16),
}

fn port<'a>(referenced: &ServicePortRef, services: &'a BTreeMap<Name, Service>) -> Result<PortTarget<'a>, String> {
    let name = &referenced.service;
    let service = services.get(name).ok_or_else(|| format!("Service {name} not found"))?;
    let port = service.ports.iter().find(|port| referenced.matches(port));
    let Some(host) = &service.external else {
        let missing = || format!("Service {name} has no {} port {}", referenced.transport.name(), referenced.port);
        return port.map(PortTarget::Cluster).ok_or_else(missing);
    };
    let host = host.trim_end_matches('.');
    // These would point back at the proxy.
    let is_loopback = host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback());
    if host.is_empty() || is_loopback {
        return Err(format!(
            "Service {name} is of type ExternalName and its host is empty or not allowed for an Ingress"
        ));
    }
    // An ExternalName Service does not have to list its ports.
    let number = match (&referenced.port, port) {
        (_, Some(port)) => Some(port.target),
        (PortRef::Number(number), None) if service.ports.is_empty() => Some(*number),
        _ => None,
    };
    let number = number.and_then(|number| u16::try_from(number).ok()).filter(|number| *number > 0);
    let number = number.ok_or_else(|| format!("Service {name} has no port {}", referenced.port))?;
    Ok(PortTarget::External(host.to_owned(), number))
}
