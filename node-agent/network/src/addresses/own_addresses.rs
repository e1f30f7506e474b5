//! Decides on which of this node's addresses load balancer ports are served.
//!
//! For a load balancer that uses the nodes' addresses, the masters send one address per node: its external one.
//! Incoming traffic may be addressed to another, because the machine can be in several networks and a public address
//! can be translated by NAT. So these ports are served on every address of the machine, like node ports, except on one
//! that is explicitly assigned to another Service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use tokio::sync::watch;
use xebec_model::names::non_special_ip;
use xebec_model::networking::family::Family;
use xebec_node_plan::network::nft::Services;
use xebec_node_plan::network::service::{Service, ServiceName};

use crate::NetworkError;
use crate::netlink::Netlink;

/// Interval between reads of the machine's addresses.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the machine's addresses that other hosts can reach.
pub(crate) async fn host_addresses(netlink: &Netlink) -> Result<BTreeSet<IpAddr>, NetworkError> {
    let networks = netlink.networks().await?;
    let addresses = networks.into_iter().map(|(_, network)| network.ip());
    Ok(addresses.filter(|address| non_special_ip(&address.to_string()).is_ok()).collect())
}

/// Keeps `known` up to date for the lifetime of the network.
pub(crate) async fn watch(netlink: Netlink, known: watch::Sender<BTreeSet<IpAddr>>) {
    loop {
        tokio::time::sleep(REFRESH_INTERVAL).await;
        match host_addresses(&netlink).await {
            Ok(found) => _ = known.send_if_modified(|known| std::mem::replace(known, found.clone()) != found),
            Err(error) => {
                tracing::debug!(%error, "failed to list the machine's addresses; using the previous list")
            }
        }
    }
}

/// The addresses of a LoadBalancer Service, as received from the masters.
#[derive(Debug)]
struct ServiceAddresses {
    /// All external addresses, including the load balancer's.
    external: BTreeSet<IpAddr>,
    balancer: BTreeSet<IpAddr>,
}

/// Extends LoadBalancer Services to all of the node's addresses.
#[derive(Debug, Default)]
pub(crate) struct OwnAddresses {
    machine: BTreeSet<IpAddr>,
    /// The node's external addresses, which the machine itself may not have.
    node_external: BTreeSet<IpAddr>,
    load_balancers: BTreeMap<ServiceName, ServiceAddresses>,
}

impl OwnAddresses {
    /// Records a Service as received, and returns it extended to all addresses on which it is served here.
    pub(crate) fn add_service(&mut self, name: &ServiceName, service: Service) -> Service {
        self.remove_service(name);
        if service.balancer.is_empty() {
            return service;
        }
        let received = ServiceAddresses { external: service.external.clone(), balancer: service.balancer.clone() };
        let service = self.extend_service(&received, service);
        self.load_balancers.insert(name.clone(), received);
        service
    }

    /// Returns every address at which this node is reachable.
    pub(crate) fn of_node(&self) -> impl Iterator<Item = IpAddr> {
        self.machine.union(&self.node_external).copied()
    }

    /// Removes a deleted Service.
    pub(crate) fn remove_service(&mut self, name: &ServiceName) {
        self.load_balancers.remove(name);
    }

    /// Updates the machine's addresses.
    pub(crate) fn set_machine(&mut self, addresses: BTreeSet<IpAddr>, services: &mut Services) {
        if std::mem::replace(&mut self.machine, addresses) != self.machine {
            self.update_services(services);
        }
    }

    /// Updates the node's external addresses.
    pub(crate) fn set_node_external(&mut self, addresses: BTreeSet<IpAddr>, services: &mut Services) {
        if std::mem::replace(&mut self.node_external, addresses) != self.node_external {
            self.update_services(services);
        }
    }

    fn update_services(&self, services: &mut Services) {
        for (name, received) in &self.load_balancers {
            if let Some(service) = services.all().get(name).cloned() {
                services.set(name.clone(), self.extend_service(received, service));
            }
        }
    }

    fn extend_service(&self, received: &ServiceAddresses, service: Service) -> Service {
        let balancer = self.with_host_addresses(&received.balancer);
        let implied = balancer.difference(&received.external).copied().collect();
        Service { external: received.external.union(&balancer).copied().collect(), balancer, implied, ..service }
    }

    /// Returns these addresses and, if one of them is this node's, all of the machine's addresses in its IP family.
    fn with_host_addresses(&self, balancer: &BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
        let node_addresses =
            balancer.iter().filter(|address| self.machine.contains(*address) || self.node_external.contains(*address));
        let families: BTreeSet<Family> = node_addresses.map(|address| Family::of(*address)).collect();
        let additional = self.machine.iter().filter(|address| families.contains(&Family::of(**address)));
        balancer.iter().chain(additional).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(texts: &[&str]) -> BTreeSet<IpAddr> {
        texts.iter().map(|address| address.parse().unwrap()).collect()
    }

    fn name() -> ServiceName {
        ServiceName { namespace: "default".into(), name: "web".into() }
    }

    #[test]
    fn port_on_one_node_address_is_served_on_all_of_its_family() {
        let mut own_addresses = OwnAddresses {
            machine: addresses(&["10.0.0.1", "198.51.100.1", "2001:db8::1"]),
            node_external: addresses(&["203.0.113.1"]),
            ..OwnAddresses::default()
        };
        let mut check = |balancer: &[&str], expect: &[&str]| {
            let balancer = addresses(balancer);
            let external = balancer.union(&addresses(&["192.0.2.9"])).copied().collect();
            let balancer_addresses = balancer.clone();
            let service = own_addresses.add_service(&name(), Service { balancer, external, ..Service::default() });
            assert_eq!(service.balancer, addresses(expect));
            assert_eq!(service.implied, &service.balancer - &balancer_addresses);
            assert_eq!(service.external, addresses(&[expect, &["192.0.2.9"]].concat()));
        };
        check(&["198.51.100.1", "198.51.100.2"], &["198.51.100.1", "198.51.100.2", "10.0.0.1"]);
        check(&["203.0.113.1"], &["203.0.113.1", "198.51.100.1", "10.0.0.1"]);
        check(&["2001:db8::1"], &["2001:db8::1"]);
        check(&["198.51.100.2"], &["198.51.100.2"]);
    }

    #[test]
    fn services_are_updated_when_the_machine_addresses_change() {
        let (mut own_addresses, mut services) = (OwnAddresses::default(), Services::default());
        let received = addresses(&["203.0.113.1"]);
        let service = Service { balancer: received.clone(), external: received.clone(), ..Service::default() };
        services.set(name(), own_addresses.add_service(&name(), service));
        own_addresses.set_machine(addresses(&["10.0.0.1"]), &mut services);
        assert_eq!(services.all()[&name()].balancer, received, "the address may belong to another node");
        own_addresses.set_node_external(received.clone(), &mut services);
        assert_eq!(services.all()[&name()].external, addresses(&["10.0.0.1", "203.0.113.1"]));
        services.take_changed();
        own_addresses.set_machine(addresses(&["10.0.0.1"]), &mut services);
        assert!(services.take_changed().is_empty());
        own_addresses.set_machine(addresses(&["10.0.0.2"]), &mut services);
        assert_eq!(services.all()[&name()].external, addresses(&["10.0.0.2", "203.0.113.1"]));
        assert_eq!(services.take_changed().len(), 1);
    }
}
