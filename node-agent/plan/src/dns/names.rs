//! All names that the masters have told of.
//!
//! Addresses lead back to their Services, so that a question costs the same in a cluster of ten and of ten thousand, and so does a
//! change.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use xebec_api::corefile::Corefile;

use super::own::CLUSTER_DNS;
use super::service::{Service, ServiceChange};
use crate::addresses::RangesV6;
use crate::nft::ServiceName;

/// See the module's documentation.
#[derive(Debug, Clone, Default, Eq, Serialize, Deserialize)]
#[serde(from = "SavedNames", into = "SavedNames")]
pub struct Names {
    services: BTreeMap<ServiceName, Service>,
    /// Whose an address is: the Service's own, or one of its endpoints'.
    owners: BTreeMap<IpAddr, BTreeSet<ServiceName>>,
    generation: Option<u64>,
    corefile: Corefile,
    ranges_v6: Option<RangesV6>,
    is_current: bool,
}

/// Equal records are equal, whether they came from a master or from the disk.
impl PartialEq for Names {
    fn eq(&self, other: &Names) -> bool {
        let Names { services, owners, generation, corefile, ranges_v6, is_current: _ } = self;
        (services, owners, generation, corefile, ranges_v6)
            == (&other.services, &other.owners, &other.generation, &other.corefile, &other.ranges_v6)
    }
}

/// Names as they are kept on disk.
#[derive(Serialize, Deserialize)]
struct SavedNames {
    generation: Option<u64>,
    services: Vec<(ServiceName, Service)>,
    #[serde(default)]
    corefile: Corefile,
    #[serde(default)]
    ranges_v6: Option<RangesV6>,
}

impl From<Names> for SavedNames {
    fn from(names: Names) -> SavedNames {
        let Names { generation, corefile, ranges_v6, .. } = names;
        SavedNames { generation, services: names.services.into_iter().collect(), corefile, ranges_v6 }
    }
}

impl From<SavedNames> for Names {
    fn from(saved: SavedNames) -> Names {
        let SavedNames { generation, services, corefile, ranges_v6 } = saved;
        let mut names = Names { generation, corefile, ranges_v6, ..Names::default() };
        services.into_iter().for_each(|(name, service)| names.set(name, service));
        names
    }
}

impl Names {
    /// Takes in a whole Service.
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

    /// The Service is gone.
    pub fn remove(&mut self, name: &ServiceName) {
        let Some(service) = self.services.remove(name) else { return };
        addresses(&service).into_iter().for_each(|address| self.disown(address, name));
    }

    /// There are no Services but these.
    pub fn keep(&mut self, known: &BTreeSet<ServiceName>) {
        let gone: Vec<ServiceName> = self.services.keys().filter(|name| !known.contains(*name)).cloned().collect();
        gone.iter().for_each(|name| self.remove(name));
    }

    /// Some of its endpoints have come or gone.
    pub fn change(&mut self, name: &ServiceName, change: &ServiceChange) {
        let Some(service) = self.services.get_mut(name) else { return };
        service.change(change);
        let (here, gone): (Vec<_>, Vec<_>) =
            change.addresses().into_iter().partition(|address| is_of(service, *address));
        for address in here {
            self.owners.entry(address).or_default().insert(name.clone());
        }
        gone.into_iter().for_each(|address| self.disown(address, name));
    }

    /// What people have set for names, in place of what they had.
    pub fn set_corefile(&mut self, corefile: Corefile) {
        self.corefile = corefile;
    }

    pub(super) fn corefile(&self) -> &Corefile {
        &self.corefile
    }

    /// Which addresses of IPv6 are the cluster's; absent where it has none.
    pub fn ranges_v6(&self) -> Option<RangesV6> {
        self.ranges_v6
    }

    /// A cluster may get them late, and keeps them.
    pub fn set_ranges_v6(&mut self, ranges: RangesV6) {
        self.ranges_v6 = Some(ranges);
    }

    /// Everything up to this generation has been told.
    pub fn complete(&mut self, generation: u64) {
        self.generation = self.generation.max(Some(generation));
        self.is_current = true;
    }

    /// False for records that were loaded from the disk, until a master has sent all of them again.
    pub fn is_current(&self) -> bool {
        self.is_current
    }

    /// The addresses of the cluster's name server, as its Service says, IPv4 first.
    pub fn servers(&self) -> Vec<IpAddr> {
        let (namespace, name) = CLUSTER_DNS;
        self.service(namespace, name).map(|service| service.target.addresses()).unwrap_or_default()
    }

    /// The generation that they are of; none before all have been told once.
    pub fn generation(&self) -> Option<u64> {
        self.generation
    }

    pub(super) fn service(&self, namespace: &str, name: &str) -> Option<&Service> {
        self.services.get(&ServiceName { namespace: namespace.to_owned(), name: name.to_owned() })
    }

    /// Whether any Service is in this namespace.
    pub(super) fn has_namespace(&self, namespace: &str) -> bool {
        let mut following = self.services.range(ServiceName::first_of(namespace)..);
        following.next().is_some_and(|(name, _)| name.namespace == namespace)
    }

    /// The Services that the address belongs to.
    pub(super) fn owners(&self, address: IpAddr) -> impl Iterator<Item = (&ServiceName, &Service)> {
        let owners = self.owners.get(&address).into_iter().flatten();
        owners.filter_map(|name| Some((name, self.services.get(name)?)))
    }

    fn disown(&mut self, address: IpAddr, name: &ServiceName) {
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

fn is_of(service: &Service, address: IpAddr) -> bool {
    service.target.addresses().contains(&address) || service.has(address)
}
