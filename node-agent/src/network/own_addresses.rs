//! At which addresses of this node load balancers answer.
//!
//! Of a load balancer that has the nodes' addresses, the masters tell one of each node: that by which the world outside knows it. What
//! comes to the node may be for another one, since the machine may be in several networks, and a public address may be translated on the
//! way. So these ports answer at every address of the machine, as node ports do, but for one that another Service was given itself.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use tokio::sync::watch;
use xebec_api::family::Family;
use xebec_api::names::address_for_all;
use xebec_node_plan::nft::{Service, ServiceName, Services};

use super::NetworkError;
use super::netlink::Netlink;

/// Between two looks at the machine's addresses.
const LOOK: Duration = Duration::from_secs(10);

/// Those of the machine at which others can reach it.
pub(super) async fn of_machine(netlink: &Netlink) -> Result<BTreeSet<IpAddr>, NetworkError> {
    let networks = netlink.networks().await?;
    let addresses = networks.into_iter().map(|(_, network)| network.ip());
    Ok(addresses.filter(|address| address_for_all(&address.to_string()).is_ok()).collect())
}

/// Keeps what is known of them true, for as long as the network runs.
pub(super) async fn watch(netlink: Netlink, known: watch::Sender<BTreeSet<IpAddr>>) {
    loop {
        tokio::time::sleep(LOOK).await;
        match of_machine(&netlink).await {
            Ok(found) => _ = known.send_if_modified(|known| std::mem::replace(known, found.clone()) != found),
            Err(error) => {
                tracing::debug!(%error, "the machine's addresses cannot be listed; they stay as they are known")
            }
        }
    }
}

/// What the masters tell of a service with a load balancer.
#[derive(Debug)]
struct ServiceAddresses {
    /// All further addresses, with the load balancer's.
    external: BTreeSet<IpAddr>,
    balancer: BTreeSet<IpAddr>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct OwnAddresses {
    machine: BTreeSet<IpAddr>,
    /// By which the world outside knows the node. The machine itself may not have them.
    outside: BTreeSet<IpAddr>,
    balanced: BTreeMap<ServiceName, ServiceAddresses>,
}

impl OwnAddresses {
    /// A service as it is told becomes one that answers at all addresses that it has here.
    pub(super) fn take(&mut self, name: &ServiceName, service: Service) -> Service {
        self.forget(name);
        if service.balancer.is_empty() {
            return service;
        }
        let told = ServiceAddresses { external: service.external.clone(), balancer: service.balancer.clone() };
        let service = self.widen(&told, service);
        self.balanced.insert(name.clone(), told);
        service
    }

    /// Every address at which this node is reached.
    pub(super) fn of_node(&self) -> impl Iterator<Item = IpAddr> {
        self.machine.union(&self.outside).copied()
    }

    /// The service is gone.
    pub(super) fn forget(&mut self, name: &ServiceName) {
        self.balanced.remove(name);
    }

    /// The machine has these addresses.
    pub(super) fn set_machine(&mut self, addresses: BTreeSet<IpAddr>, services: &mut Services) {
        if std::mem::replace(&mut self.machine, addresses) != self.machine {
            self.settle(services);
        }
    }

    /// The world outside knows it by these.
    pub(super) fn set_outside(&mut self, addresses: BTreeSet<IpAddr>, services: &mut Services) {
        if std::mem::replace(&mut self.outside, addresses) != self.outside {
            self.settle(services);
        }
    }

    fn settle(&self, services: &mut Services) {
        for (name, told) in &self.balanced {
            if let Some(service) = services.all().get(name).cloned() {
                services.set(name.clone(), self.widen(told, service));
            }
        }
    }

    fn widen(&self, told: &ServiceAddresses, service: Service) -> Service {
        let balancer = self.all(&told.balancer);
        let implied = balancer.difference(&told.external).copied().collect();
        Service { external: told.external.union(&balancer).copied().collect(), balancer, implied, ..service }
    }

    /// These addresses, and where one of them is this node's, all that the machine has of its family.
    fn all(&self, balancer: &BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
        let own = balancer.iter().filter(|address| self.machine.contains(*address) || self.outside.contains(*address));
        let families: BTreeSet<Family> = own.map(|address| Family::of(*address)).collect();
        let further = self.machine.iter().filter(|address| families.contains(&Family::of(**address)));
        balancer.iter().chain(further).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(all: &[&str]) -> BTreeSet<IpAddr> {
        all.iter().map(|address| address.parse().unwrap()).collect()
    }

    fn name() -> ServiceName {
        ServiceName { namespace: "default".into(), name: "web".into() }
    }

    #[test]
    fn a_port_at_one_address_of_the_node_is_at_all_of_the_family() {
        let mut own = OwnAddresses {
            machine: addresses(&["10.0.0.1", "198.51.100.1", "2001:db8::1"]),
            outside: addresses(&["203.0.113.1"]),
            ..OwnAddresses::default()
        };
        let mut check = |balancer: &[&str], expect: &[&str]| {
            let balancer = addresses(balancer);
            let external = balancer.union(&addresses(&["192.0.2.9"])).copied().collect();
            let given = balancer.clone();
            let service = own.take(&name(), Service { balancer, external, ..Service::default() });
            assert_eq!(service.balancer, addresses(expect));
            assert_eq!(service.implied, &service.balancer - &given);
            assert_eq!(service.external, addresses(&[expect, &["192.0.2.9"]].concat()));
        };
        check(&["198.51.100.1", "198.51.100.2"], &["198.51.100.1", "198.51.100.2", "10.0.0.1"]);
        check(&["203.0.113.1"], &["203.0.113.1", "198.51.100.1", "10.0.0.1"]);
        check(&["2001:db8::1"], &["2001:db8::1"]);
        check(&["198.51.100.2"], &["198.51.100.2"]);
    }

    #[test]
    fn what_is_known_of_services_follows_the_machine() {
        let (mut own, mut services) = (OwnAddresses::default(), Services::default());
        let told = addresses(&["203.0.113.1"]);
        let service = Service { balancer: told.clone(), external: told.clone(), ..Service::default() };
        services.set(name(), own.take(&name(), service));
        own.set_machine(addresses(&["10.0.0.1"]), &mut services);
        assert_eq!(services.all()[&name()].balancer, told, "it may be another node's");
        own.set_outside(told.clone(), &mut services);
        assert_eq!(services.all()[&name()].external, addresses(&["10.0.0.1", "203.0.113.1"]));
        services.take_changed();
        own.set_machine(addresses(&["10.0.0.1"]), &mut services);
        assert!(services.take_changed().is_empty());
        own.set_machine(addresses(&["10.0.0.2"]), &mut services);
        assert_eq!(services.all()[&name()].external, addresses(&["10.0.0.2", "203.0.113.1"]));
        assert_eq!(services.take_changed().len(), 1);
    }
}
