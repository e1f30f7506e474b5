//! The DNS records received from the control plane.
//!
//! Addresses are indexed back to their Services, so the cost of a query or a change is the same with ten Services as
//! with ten thousand.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use xebec_corefile::Corefile;

use super::node_local::CLUSTER_DNS;
use super::service::{Service, ServiceChange};
use crate::network::addresses::RangesV6;
use crate::network::service::ServiceName;

/// The records of all Services.
#[derive(Debug, Clone, Default, Eq, Serialize, Deserialize)]
#[serde(from = "SavedRecords", into = "SavedRecords")]
pub struct Names {
    services: BTreeMap<ServiceName, Service>,
    /// The Services that have an address as their cluster IP or as an endpoint.
    owners: BTreeMap<IpAddr, BTreeSet<ServiceName>>,
    generation: Option<u64>,
    corefile: Corefile,
    ranges_v6: Option<RangesV6>,
    is_current: bool,
}

/// Ignores whether the records came from the control plane or from disk.
impl PartialEq for Names {
    fn eq(&self, other: &Names) -> bool {
        let Names { services, owners, generation, corefile, ranges_v6, is_current: _ } = self;
        (services, owners, generation, corefile, ranges_v6)
            == (&other.services, &other.owners, &other.generation, &other.corefile, &other.ranges_v6)
    }
}

/// The on-disk form of the records.
#[derive(Serialize, Deserialize)]
struct SavedRecords {
    generation: Option<u64>,
    services: Vec<(ServiceName, Service)>,
    #[serde(default)]
    corefile: Corefile,
    #[serde(default)]
    ranges_v6: Option<RangesV6>,
}

impl From<Names> for SavedRecords {
    fn from(names: Names) -> SavedRecords {
        let Names { generation, corefile, ranges_v6, .. } = names;
        SavedRecords { generation, services: names.services.into_iter().collect(), corefile, ranges_v6 }
    }
}

impl From<SavedRecords> for Names {
    fn from(saved: SavedRecords) -> Names {
        let SavedRecords { generation, services, corefile, ranges_v6 } = saved;
        let mut names = Names { generation, corefile, ranges_v6, ..Names::default() };
        services.into_iter().for_each(|(name, service)| names.set(name, service));
        names
    }
}

impl Names {
    /// Adds or replaces a Service.
    pub fn set(&mut self, name: ServiceName, service: Service) {
        if self.services.get(&name) == Some(&service) {
            return;
        }
        self.remove(&name);
        for address in addresses(&service) {
            self.owners.entry(address).or_default().insert(name.clone());
        }
        self.services.insert(name, service);
    }

    /// Removes a deleted Service.
    pub fn remove(&mut self, name: &ServiceName) {
        let Some(service) = self.services.remove(name) else { return };
        addresses(&service).into_iter().for_each(|address| self.unindex(address, name));
    }

    /// Removes all Services that are not in `known`.
    pub fn retain(&mut self, known: &BTreeSet<ServiceName>) {
        let removed: Vec<ServiceName> = self.services.keys().filter(|name| !known.contains(*name)).cloned().collect();
        removed.iter().for_each(|name| self.remove(name));
    }

    /// Applies an incremental change to a Service's endpoints.
    pub fn change(&mut self, name: &ServiceName, delta: &ServiceChange) {
        let Some(service) = self.services.get_mut(name) else { return };
        service.change(delta);
        let (present, removed): (Vec<_>, Vec<_>) =
            delta.addresses().into_iter().partition(|address| has_address(service, *address));
        for address in present {
            self.owners.entry(address).or_default().insert(name.clone());
        }
        removed.into_iter().for_each(|address| self.unindex(address, name));
    }

    /// Replaces the custom DNS configuration.
    pub fn set_corefile(&mut self, corefile: Corefile) {
        self.corefile = corefile;
    }

    pub(super) fn corefile(&self) -> &Corefile {
        &self.corefile
    }

    /// Returns the cluster's IPv6 ranges, if it has any.
    pub fn ranges_v6(&self) -> Option<RangesV6> {
        self.ranges_v6
    }

    /// Sets the IPv6 ranges. They may be added to an existing cluster, but are never removed.
    pub fn set_ranges_v6(&mut self, ranges: RangesV6) {
        self.ranges_v6 = Some(ranges);
    }

    /// Marks the records as complete up to this generation.
    pub fn complete(&mut self, generation: u64) {
        self.generation = self.generation.max(Some(generation));
        self.is_current = true;
    }

    /// False for records loaded from disk, until the control plane has sent all of them again.
    pub fn is_current(&self) -> bool {
        self.is_current
    }

    /// Returns the cluster IPs of the cluster DNS Service, IPv4 first.
    pub fn servers(&self) -> Vec<IpAddr> {
        let (namespace, name) = CLUSTER_DNS;
        self.service(namespace, name).map(|service| service.target.addresses()).unwrap_or_default()
    }

    /// Returns the generation of the records, or `None` before the first complete sync.
    pub fn generation(&self) -> Option<u64> {
        self.generation
    }

    pub(super) fn service(&self, namespace: &str, name: &str) -> Option<&Service> {
        self.services.get(&ServiceName { namespace: namespace.to_owned(), name: name.to_owned() })
    }

    /// Whether the namespace has any Service.
    pub(super) fn has_namespace(&self, namespace: &str) -> bool {
        let mut following = self.services.range(ServiceName::first_of(namespace)..);
        following.next().is_some_and(|(name, _)| name.namespace == namespace)
    }

    /// Returns the Services that the address belongs to.
    pub(super) fn owners(&self, address: IpAddr) -> impl Iterator<Item = (&ServiceName, &Service)> {
        let owners = self.owners.get(&address).into_iter().flatten();
        owners.filter_map(|name| Some((name, self.services.get(name)?)))
    }

    fn unindex(&mut self, address: IpAddr, name: &ServiceName) {
        let Some(owners) = self.owners.get_mut(&address) else { return };
        owners.remove(name);
        if owners.is_empty() {
            self.owners.remove(&address);
        }
    }
}

fn addresses(service: &Service) -> BTreeSet<IpAddr> {
    let mut addresses = service.endpoints();
    addresses.extend(service.target.addresses());
    addresses
}

fn has_address(service: &Service, address: IpAddr) -> bool {
    service.target.addresses().contains(&address) || service.has_endpoint(address)
}
