//! The state that the network's tasks share with each other and with `Network`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use tokio::sync::{Notify, watch};
use xebec_model::networking::family::Family;
use xebec_node_host::saved::Saved;
use xebec_node_plan::network::addresses::NodeV6;
use xebec_node_plan::network::encryption::EncryptionStatus;
use xebec_node_plan::network::ipam::Ipam;
use xebec_node_plan::network::nft::ServiceDelta;
use xebec_node_plan::network::pseudo_ipv4::{pseudo_address_of, ranges};
use xebec_node_plan::network::service::{Endpoint, Service, ServiceName};

use super::host_ports::PublishedPorts;
use super::netlink::Netlink;
use super::warnings::Warnings;
use super::{NetworkError, sysctl};
use crate::addresses::pod_addresses::PodAddresses;
use crate::config::NetworkConfig;
use crate::dns::names::KnownNames;

/// Messages for a node that lacks IPv6 in a cluster that has it.
const IPV6_DISABLED: &str = "IPv6 is disabled on this node: new pods get IPv4 addresses only";
const IPV6_DISABLED_IN_IPV6_ONLY_CLUSTER: &str =
    "IPv6 is disabled on this node: no pods can run here, because the cluster has no IPv4";
const NO_IPV6_ADDRESS: &str =
    "this node has no IPv6 address of its own, so its pods cannot reach anything outside the cluster over IPv6";

pub(crate) struct NetworkState {
    pub(crate) config: NetworkConfig,
    pub(crate) netlink: Netlink,
    pub(crate) ready: watch::Sender<bool>,
    pub(crate) published: PublishedPorts,
    /// The addresses that CNI plugins have assigned to pods.
    pub(crate) pod_addresses: PodAddresses,
    /// The pods that may not open more connections.
    pub(crate) over_share: watch::Sender<BTreeSet<IpAddr>>,
    /// Whether the rules drop pod traffic with a spoofed source address.
    pub(crate) enforces_sources: watch::Sender<bool>,
    /// Wakes the task that makes host firewalls accept pod traffic.
    pub(crate) firewall_changed: Notify,
    pub(crate) warnings: Warnings,
    pub(crate) names: KnownNames,
    /// The addresses at which others can reach this machine.
    pub(crate) host_addresses: watch::Sender<BTreeSet<IpAddr>>,
    /// What blocks pod traffic, if anything.
    pub(crate) blocked: watch::Sender<Option<String>>,
    /// The source addresses of other nodes.
    pub(crate) node_sources: watch::Sender<BTreeSet<IpAddr>>,
    pub(crate) encryption: watch::Sender<Option<EncryptionStatus>>,
    /// The node's IPv6 configuration, once it is ready for pods.
    pub(crate) v6: watch::Sender<Option<NodeV6>>,
    /// Why the node lacks full IPv6 support in a cluster that has IPv6.
    pub(crate) missing_v6: watch::Sender<Option<&'static str>>,
    pub(crate) ipam: Mutex<Saved<Ipam>>,
    /// The Services without their endpoints, for pods' environment variables.
    pub(crate) services: RwLock<BTreeMap<ServiceName, Service>>,
}

impl NetworkState {
    pub(crate) fn ipam(&self) -> MutexGuard<'_, Saved<Ipam>> {
        self.ipam.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the IPAM key of the pod with this address, if the node could have allocated it.
    pub(crate) fn ipam_key(&self, address: IpAddr) -> Option<Ipv4Addr> {
        match (address, self.config.cluster_cidr) {
            (IpAddr::V4(address), Some(_)) => Some(address),
            (IpAddr::V6(address), None) => Some(pseudo_address_of(address)),
            _ => None,
        }
    }

    /// Returns the cluster's pod CIDRs in the IP families that this node has.
    pub(crate) fn pod_ranges(&self) -> Vec<IpNetwork> {
        let v6 = self.names.read().ranges_v6().filter(|_| sysctl::has_ipv6());
        self.config.cluster_cidr.map(IpNetwork::V4).into_iter().chain(v6.map(|v6| v6.pods.into())).collect()
    }

    /// Adds an address on loopback, for use within the node only.
    pub(crate) async fn add_local_address(&self, endpoint: Endpoint) -> Result<(), NetworkError> {
        self.netlink.set_host_scoped_address(self.netlink.require_device("lo").await?.index, endpoint.address).await
    }

    /// Publishes why the node lacks full IPv6 support, if the cluster has IPv6.
    pub(crate) fn report_missing_v6(&self, cluster_has_v6: bool, node_has_v6: bool) {
        let missing = match (cluster_has_v6, node_has_v6, self.config.node.of_family(Family::V6)) {
            (true, false, _) if self.config.cluster_cidr.is_none() => Some(IPV6_DISABLED_IN_IPV6_ONLY_CLUSTER),
            (true, false, _) => Some(IPV6_DISABLED),
            (true, true, None) => Some(NO_IPV6_ADDRESS),
            _ => None,
        };
        self.missing_v6.send_if_modified(|current| std::mem::replace(current, missing) != missing);
    }

    /// Whether the pod is attached to the network.
    pub(crate) fn has_pod(&self, uid: &str) -> bool {
        self.ipam().value().address(uid).is_some() || self.pod_addresses.has(uid)
    }

    pub(crate) fn set_subnet(
        &self,
        (subnet, subnet_v6): (Ipv4Network, Option<Ipv6Network>),
    ) -> Result<(), NetworkError> {
        let changed = self.ipam().change(|ipam| ipam.set_subnet(subnet))?;
        if changed && let Some(subnet) = ranges(subnet, subnet_v6).next() {
            tracing::info!(%subnet, "pod subnet assigned to this node");
        }
        Ok(())
    }

    /// Publishes the state of encryption between nodes; `None` if it is not enabled.
    pub(crate) fn report_encryption(&self, state: Option<EncryptionStatus>) {
        self.encryption.send_if_modified(|current| {
            let is_new = *current != state;
            if is_new {
                tracing::info!(?state, "state of encryption between nodes changed");
                *current = state;
            }
            is_new
        });
    }

    pub(crate) fn publish_services(
        &self,
        all_services: &BTreeMap<ServiceName, Service>,
        changed: &BTreeMap<ServiceName, ServiceDelta>,
    ) {
        let mut services = self.services.write().unwrap_or_else(PoisonError::into_inner);
        for (name, _) in changed.iter().filter(|(_, changed)| **changed == ServiceDelta::Whole) {
            match all_services.get(name) {
                Some(service) => drop(services.insert(name.clone(), service.without_endpoints())),
                None => drop(services.remove(name)),
            }
        }
    }
}
