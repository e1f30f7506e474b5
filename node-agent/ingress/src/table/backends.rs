//! The pods behind a Service's port.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::api::discovery::v1::EndpointPort;
use k8s_openapi::api::networking::v1::IngressServiceBackend;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use xebec_api::Meta;
use xebec_api::endpoint_slice::{EndpointFacts, SliceFacts};
use xebec_api::gateway::{RouteKind, Transport};
use xebec_api::hosts::Namespaces;

use super::destinations::ALLOW_FROM;
use super::world::Name;

const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// The label of EndpointSlices that list the pods which a Service selects.
const MANAGED_BY: (&str, &str) = ("endpointslice.kubernetes.io/managed-by", "endpointslice-controller.k8s.io");
/// The port's `appProtocol` for HTTP/2 without TLS.
const H2C: &str = "kubernetes.io/h2c";

/// What pods speak.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// HTTP/1.1.
    #[default]
    Http,
    /// HTTP/1.1 over TLS, whatever certificate the pod shows.
    Https,
    /// HTTP/2 without TLS.
    H2c,
    /// HTTP/2 over TLS, whatever certificate the pod shows.
    H2,
}

/// Who gets the requests of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backend {
    /// What they speak.
    pub protocol: Protocol,
    /// Those that are ready. While nobody is, those that are ending and still answer.
    pub endpoints: Vec<SocketAddr>,
    /// In place of them: a host that DNS knows, and its port.
    pub outside: Option<(String, u16)>,
}

impl Backend {
    /// Whether there may be somebody.
    pub fn is_there(&self) -> bool {
        self.outside.is_some() || !self.endpoints.is_empty()
    }
}

/// A port of a Service, as a rule names it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ServicePortRef {
    pub(super) service: Name,
    port: PortRef,
    transport: Transport,
    /// Said by the rule. Absent: the Service's port says it.
    protocol: Option<Protocol>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PortRef {
    Name(String),
    Number(i32),
}

impl fmt::Display for PortRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PortRef::Name(name) => write!(f, "{name:?}"),
            PortRef::Number(number) => write!(f, "{number}"),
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

    /// As a route of this kind names it.
    pub(super) fn by_route(kind: RouteKind, service: Name, port: u16) -> ServicePortRef {
        let protocol = (kind == RouteKind::Grpc).then_some(Protocol::H2c);
        ServicePortRef { service, port: PortRef::Number(port.into()), transport: kind.transport(), protocol }
    }

    /// Its number. Rules that name the same backend share it.
    pub(super) fn number(self, known: &mut BTreeMap<ServicePortRef, usize>) -> usize {
        let next = known.len();
        *known.entry(self).or_insert(next)
    }

    fn is(&self, port: &Port) -> bool {
        let is_named = match &self.port {
            PortRef::Name(name) => port.name == *name,
            PortRef::Number(number) => port.number == *number,
        };
        is_named && port.transport == self.transport
    }
}

/// A Service, as far as it matters.
pub(super) struct Service {
    ports: Vec<Port>,
    /// The host that it leads to, if that is out of the cluster.
    pub(super) outside: Option<String>,
    /// Its cluster addresses.
    pub(super) addresses: Vec<IpAddr>,
    /// Other namespaces whose Ingresses may lead to it.
    pub(super) allows: Namespaces,
}

struct Port {
    name: String,
    number: i32,
    /// Of the host outside.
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
        let is_outside = spec.type_.as_deref() == Some("ExternalName");
        let addresses = spec.cluster_ips.iter().flatten().chain(&spec.cluster_ip);
        Service {
            addresses: addresses.filter_map(|address| address.parse().ok()).collect(),
            allows: Namespaces::from_annotation(&meta.annotations, ALLOW_FROM),
            ports: spec.ports.iter().flatten().filter_map(port).collect(),
            outside: is_outside.then(|| spec.external_name.clone().unwrap_or_default()),
        }
    }
}

/// An EndpointSlice, as far as it matters.
pub(super) struct Slice {
    service: Name,
    ports: Vec<(String, Transport, u16)>,
    /// Of the endpoints that are ready. One that is ending is not.
    ready: Vec<IpAddr>,
    /// Of those that are ending, and answer until then.
    leaving: Vec<IpAddr>,
    /// Its addresses are somebody's word, not those of selected pods.
    is_hand_written: bool,
}

impl Slice {
    pub(super) fn new(meta: &Meta, slice: &SliceFacts) -> Slice {
        let port = |port: &EndpointPort| {
            let number = port.port.and_then(|number| u16::try_from(number).ok()).filter(|number| *number > 0);
            Some((port.name.clone().unwrap_or_default(), Transport::of(port.protocol.as_deref())?, number?))
        };
        let addresses = |is_meant: fn(&EndpointFacts<'_>) -> bool| -> Vec<IpAddr> {
            slice.endpoints().filter(is_meant).filter_map(|endpoint| endpoint.address.parse().ok()).collect()
        };
        Slice {
            service: Name::new(
                meta.namespace.as_deref().unwrap_or_default(),
                meta.labels.get(SERVICE_LABEL).map(String::as_str).unwrap_or_default(),
            ),
            ports: slice.ports.iter().filter_map(port).collect(),
            ready: addresses(|endpoint| endpoint.is_ready),
            leaving: addresses(|endpoint| endpoint.is_leaving),
            is_hand_written: meta.labels.get(MANAGED_BY.0).is_none_or(|manager| manager != MANAGED_BY.1),
        }
    }

    /// These of its addresses, at a port.
    fn endpoints<'a>(&'a self, addresses: &'a [IpAddr], of: &'a Port) -> impl Iterator<Item = SocketAddr> + 'a {
        let ports =
            self.ports.iter().filter(move |(name, transport, _)| (name, transport) == (&of.name, &of.transport));
        ports.flat_map(move |(.., port)| addresses.iter().map(move |address| SocketAddr::new(*address, *port)))
    }
}

/// EndpointSlices by the Services that they are of: who looks for the pods of one sees no others.
#[derive(Default)]
pub(super) struct Slices {
    of_services: BTreeMap<Name, BTreeMap<Name, Slice>>,
    /// Which Service each is of.
    services: BTreeMap<Name, Name>,
}

impl Slices {
    /// Gives the Services whose pods may have changed.
    pub(super) fn set(&mut self, name: &Name, slice: Slice) -> impl Iterator<Item = Name> + use<> {
        let (before, service) = (self.remove(name), slice.service.clone());
        self.services.insert(name.clone(), service.clone());
        self.of_services.entry(service.clone()).or_default().insert(name.clone(), slice);
        before.into_iter().chain([service])
    }

    /// Gives the Service that it was of.
    pub(super) fn remove(&mut self, name: &Name) -> Option<Name> {
        let service = self.services.remove(name)?;
        if let Some(slices) = self.of_services.get_mut(&service) {
            slices.remove(name);
            if slices.is_empty() {
                self.of_services.remove(&service);
            }
        }
        Some(service)
    }

    pub(super) fn has_hand_written(&self, service: &Name) -> bool {
        self.of(service).any(|slice| slice.is_hand_written)
    }

    /// The addresses of the pods that a Service selects and that take requests.
    pub(super) fn pod_addresses(&self, service: &Name) -> impl Iterator<Item = IpAddr> {
        let selected = self.of(service).filter(|slice| !slice.is_hand_written);
        selected.flat_map(|slice| slice.ready.iter().chain(&slice.leaving)).copied()
    }

    fn of(&self, service: &Name) -> impl Iterator<Item = &Slice> {
        self.of_services.get(service).into_iter().flat_map(BTreeMap::values)
    }
}

/// Whether rules name a port of this Service.
pub(super) fn is_wanted(wanted: &BTreeMap<ServicePortRef, usize>, service: &Name) -> bool {
    // No port is called so: it comes before all of them.
    let port = PortRef::Name(String::new());
    let first = ServicePortRef { service: service.clone(), port, transport: Transport::Tcp, protocol: None };
    wanted.range(first..).next().is_some_and(|(one, _)| one.service == *service)
}

/// Who stands behind what rules name, in the order of the numbers, and why it is nobody where the Service is to blame. Some rules may lead
/// out of the cluster.
pub(super) fn find(
    wanted: &BTreeMap<ServicePortRef, usize>,
    services: &BTreeMap<Name, Service>,
    slices: &Slices,
    may_lead_out: bool,
) -> Vec<(Backend, Option<String>)> {
    let mut wanted: Vec<(&ServicePortRef, &usize)> = wanted.iter().collect();
    wanted.sort_by_key(|(_, number)| **number);
    let find = |one: &ServicePortRef| match port(one, services) {
        Ok(PortTarget::Outside(..)) if !may_lead_out => {
            (Backend::default(), Some(format!("Service {} leads out of the cluster", one.service)))
        }
        Ok(PortTarget::Outside(host, port)) => {
            let protocol = one.protocol.unwrap_or_default();
            (Backend { protocol, endpoints: Vec::new(), outside: Some((host, port)) }, None)
        }
        Ok(PortTarget::Inside(port)) => {
            let ready = slices.of(&one.service).flat_map(|slice| slice.endpoints(&slice.ready, port));
            let mut endpoints: Vec<SocketAddr> = ready.collect();
            if endpoints.is_empty() {
                endpoints.extend(slices.of(&one.service).flat_map(|slice| slice.endpoints(&slice.leaving, port)));
            }
            endpoints.sort_unstable();
            endpoints.dedup();
            // A pod of both families is in a slice of each: one way to it is enough, and IPv4 is always there.
            if endpoints.first().is_some_and(SocketAddr::is_ipv4) {
                endpoints.retain(SocketAddr::is_ipv4);
            }
            let told = if port.is_h2c { Protocol::H2c } else { Protocol::Http };
            (Backend { protocol: one.protocol.unwrap_or(told), endpoints, outside: None }, None)
        }
        Err(problem) => (Backend::default(), Some(problem)),
    };
    wanted.into_iter().map(|(one, _)| find(one)).collect()
}

/// Where a port of a Service leads.
enum PortTarget<'a> {
    Inside(&'a Port),
    Outside(String, u16),
}

fn port<'a>(wanted: &ServicePortRef, services: &'a BTreeMap<Name, Service>) -> Result<PortTarget<'a>, String> {
    let name = &wanted.service;
    let service = services.get(name).ok_or_else(|| format!("there is no Service {name}"))?;
    let port = service.ports.iter().find(|port| wanted.is(port));
    let Some(host) = &service.outside else {
        let missing = || format!("Service {name} has no {} port {}", wanted.transport.name(), wanted.port);
        return port.map(PortTarget::Inside).ok_or_else(missing);
    };
    let host = host.trim_end_matches('.');
    // The proxy itself is at these.
    let is_own = host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback());
    if host.is_empty() || is_own {
        return Err(format!("Service {name} is of type ExternalName and names no host that an Ingress may lead to"));
    }
    // Such a Service need not say its ports.
    let number = match (&wanted.port, port) {
        (_, Some(port)) => Some(port.target),
        (PortRef::Number(number), None) if service.ports.is_empty() => Some(*number),
        _ => None,
    };
    let number = number.and_then(|number| u16::try_from(number).ok()).filter(|number| *number > 0);
    let number = number.ok_or_else(|| format!("Service {name} has no port {}", wanted.port))?;
    Ok(PortTarget::Outside(host.to_owned(), number))
}
