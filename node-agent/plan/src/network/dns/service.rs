//! The fields of a Service that DNS needs.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

use crate::network::service::{Endpoint, EndpointsChange, Port};

/// What a Service's name resolves to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// A single cluster IP.
    Address(IpAddr),
    /// One cluster IP of each family.
    Both(Ipv4Addr, Ipv6Addr),
    /// The endpoint addresses of a headless Service.
    Endpoints,
    /// The external name of an ExternalName Service.
    Name(String),
}

impl Target {
    /// Returns the cluster IPs, IPv4 first.
    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        match self {
            Target::Address(address) => vec![*address],
            Target::Both(v4, v6) => vec![(*v4).into(), (*v6).into()],
            Target::Endpoints | Target::Name(_) => Vec::new(),
        }
    }
}

/// An endpoint with its host name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Host {
    pub address: IpAddr,
    /// If empty, the endpoint is named after its address.
    pub hostname: String,
}

/// The endpoints that were added to or removed from a Service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceChange {
    /// The changes by port.
    pub ports: Vec<EndpointsChange>,
    /// The added hosts.
    pub added: Vec<Host>,
    /// The removed hosts.
    pub removed: Vec<Host>,
}

impl ServiceChange {
    /// Returns all addresses affected by the change.
    pub(super) fn addresses(&self) -> BTreeSet<IpAddr> {
        let by_port = self.ports.iter().flat_map(|port| port.added.iter().chain(&port.removed));
        let by_name = self.added.iter().chain(&self.removed);
        by_port.map(|endpoint| endpoint.address).chain(by_name.map(|host| host.address)).collect()
    }
}

/// The DNS data of one Service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    pub(super) target: Target,
    pub(super) ports: Vec<Port>,
    hosts: BTreeSet<Host>,
    /// Index of the hosts that have a host name.
    hostnames: BTreeSet<(String, IpAddr)>,
}

impl Service {
    /// Older control planes send endpoints only in `ports`, and no `hosts`.
    pub fn new(target: Target, ports: Vec<Port>, hosts: impl IntoIterator<Item = Host>) -> Service {
        let mut service = Service { target, ports, hosts: BTreeSet::new(), hostnames: BTreeSet::new() };
        hosts.into_iter().for_each(|host| service.add(host));
        service
    }

    pub(super) fn change(&mut self, change: &ServiceChange) {
        for EndpointsChange { port, protocol, added, removed } in &change.ports {
            let known = self.ports.iter_mut().find(|known| known.name == *port && known.protocol == *protocol);
            let Some(known) = known else { continue };
            for endpoint in removed {
                known.endpoints.remove(endpoint);
            }
            known.endpoints.extend(added);
        }
        for host in &change.removed {
            self.hosts.remove(host);
            self.hostnames.remove(&(host.hostname.clone(), host.address));
        }
        change.added.iter().for_each(|host| self.add(host.clone()));
    }

    fn add(&mut self, host: Host) {
        if !host.hostname.is_empty() {
            self.hostnames.insert((host.hostname.clone(), host.address));
        }
        self.hosts.insert(host);
    }

    /// Returns the addresses of all endpoints.
    pub(super) fn endpoints(&self) -> BTreeSet<IpAddr> {
        let by_port = self.ports.iter().flat_map(|port| &port.endpoints).map(|endpoint| endpoint.address);
        by_port.chain(self.hosts.iter().map(|host| host.address)).collect()
    }

    /// Whether the Service has an endpoint at this address.
    pub(super) fn has_endpoint(&self, address: IpAddr) -> bool {
        let first = Endpoint { address, port: 0 };
        let is_at = |port: &Port| port.endpoints.range(first..).next().is_some_and(|found| found.address == address);
        self.hosts_at(address).next().is_some() || self.ports.iter().any(is_at)
    }

    /// Returns the host name of the endpoint at this address, if it has one.
    pub(super) fn hostname(&self, address: IpAddr) -> Option<&str> {
        self.hosts_at(address).map(|host| host.hostname.as_str()).find(|name| !name.is_empty())
    }

    fn hosts_at(&self, address: IpAddr) -> impl Iterator<Item = &Host> {
        let first = Host { address, hostname: String::new() };
        self.hosts.range(first..).take_while(move |host| host.address == address)
    }

    /// Returns the endpoints with this host name, or else the endpoint whose address the name spells with dashes.
    pub(super) fn resolve_host(&self, name: &str) -> Vec<IpAddr> {
        let first = (name.to_owned(), IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let named = self.hostnames.range(first..).take_while(|(hostname, _)| hostname == name);
        let named: Vec<IpAddr> = named.map(|(_, address)| *address).collect();
        match parse_dashed_address(name).filter(|address| named.is_empty() && self.has_endpoint(*address)) {
            Some(address) => vec![address],
            None => named,
        }
    }
}

/// Parses an address such as `10-42-0-5` or `fd00-42--a2a-5`.
pub(super) fn parse_dashed_address(name: &str) -> Option<IpAddr> {
    let v4 = name.replace('-', ".").parse().map(IpAddr::V4);
    v4.or_else(|_| name.replace('-', ":").parse().map(IpAddr::V6)).ok()
}
