//! The node's end of the network: what the rest of the agent calls.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use async_trait::async_trait;
use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use xebec_api::family::Family;
use xebec_node_plan::addresses::{Addresses, NodeV6};
use xebec_node_plan::dns::LISTEN;
use xebec_node_plan::encryption::State;
use xebec_node_plan::ipam::{Ipam, IpamError};
use xebec_node_plan::nft::{Changed, Endpoint, HostPort, Service, ServiceName};
use xebec_node_plan::numbers::{addresses, number_of, ranges};
use xebec_node_plan::routes::host_device;
use xebec_node_plan::service_env;
use xebec_proto::causes::chain;

use super::local_addresses::LocalAddresses;
use super::names::KnownNames;
use super::netlink::Netlink;
use super::pod_addresses::PodAddresses;
use super::pod_devices::PodDevices;
use super::programmer::Programmer;
use super::published::PublishedPorts;
use super::warnings::Warnings;
use super::{NetworkError, NewPod, NftCommand, PodNetwork, firewall, offenders, own_addresses, sysctl, veth};
use crate::link::{NetworkUpdate, Uplink};
use crate::saved::Saved;

/// What a node may lack in a cluster that has IPv6.
const TURNED_OFF: &str = "IPv6 is turned off on this node: new pods get addresses of IPv4 only";
const TURNED_OFF_ALONE: &str = "IPv6 is turned off on this node: no pods run here, for the cluster has no IPv4";
const WITHOUT_ADDRESS: &str =
    "this node has no IPv6 address of its own, so its pods reach nobody outside of the cluster over IPv6";

/// What the agent makes of the network itself. The rest is for plugins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Makes {
    /// The pods' devices, the ways to other nodes, and the rules.
    #[default]
    All,
    /// The rules for Services, names and policies.
    Rules,
    /// Nothing.
    Nothing,
}

/// What the node's network has to know beforehand.
#[derive(Debug, Clone)]
pub struct NetworkConfig {
    /// This node.
    pub node_name: String,
    /// Where addresses are kept.
    pub data_dir: PathBuf,
    /// This node's addresses. Tunnels are between the first ones of nodes, which are on one of their devices or translated to one.
    pub node: Addresses,
    /// All pods of the cluster, unless it has IPv6 alone. Its ranges of IPv6 are told by the masters.
    pub cluster_cidr: Option<Ipv4Network>,
    /// All services of the cluster.
    pub service_cidr: Option<Ipv4Network>,
    /// What is made here.
    pub makes: Makes,
}

pub(super) struct Shared {
    pub(super) config: NetworkConfig,
    pub(super) netlink: Netlink,
    pub(super) ready: watch::Sender<bool>,
    pub(super) published: PublishedPorts,
    /// Where plugins have put pods.
    pub(super) pod_addresses: PodAddresses,
    /// The pods that the agent has connected itself.
    pub(super) pod_devices: PodDevices,
    /// The pods that may open no more connections.
    pub(super) over_share: watch::Sender<BTreeSet<IpAddr>>,
    /// Whether the rules drop what pods send from addresses that are not theirs.
    pub(super) enforces_sources: watch::Sender<bool>,
    /// Wakes the task that lets pods through other programs' firewalls.
    pub(super) firewall_changed: Notify,
    pub(super) warnings: Warnings,
    pub(super) names: KnownNames,
    /// The addresses at which others can reach this machine.
    pub(super) machine: watch::Sender<BTreeSet<IpAddr>>,
    /// What keeps pods' packets from passing, if something does.
    pub(super) blocked: watch::Sender<Option<String>>,
    /// The addresses from which other nodes send.
    pub(super) senders: watch::Sender<BTreeSet<IpAddr>>,
    encryption: watch::Sender<Option<State>>,
    /// What the node has of IPv6, once it is there for pods.
    pub(super) v6: watch::Sender<Option<NodeV6>>,
    /// What the node lacks for the cluster's IPv6.
    missing_v6: watch::Sender<Option<&'static str>>,
    ipam: Mutex<Saved<Ipam>>,
    /// What pods are told of services: all but who answers.
    services: RwLock<BTreeMap<ServiceName, Service>>,
}

/// The network of this node. Dropping it stops the programming and leaves everything in place.
pub struct Network {
    shared: Arc<Shared>,
    tasks: [JoinHandle<()>; 5],
}

impl Network {
    /// Starts in the calling thread's network namespace; its runtime's threads must all be in the same one.
    pub async fn start(
        config: NetworkConfig,
        updates: mpsc::Receiver<NetworkUpdate>,
        uplink: Uplink,
    ) -> Result<Arc<Network>, NetworkError> {
        sysctl::forward_packets()?;
        let ipam = Mutex::new(Saved::load(&config.data_dir, "pod-addresses.json")?);
        let published = PublishedPorts::load(&config.data_dir)?;
        let netlink = Netlink::open()?;
        let saved_names = Saved::load(&config.data_dir, "names.json")?;
        let (ready, services, names) = (watch::Sender::new(false), RwLock::default(), KnownNames::of(&saved_names));
        let machine = watch::Sender::new(own_addresses::of_machine(&netlink).await?);
        let (blocked, encryption) = (watch::Sender::new(None), watch::Sender::new(None));
        let warnings = Warnings::new(&config.node_name, uplink.clone());
        let shared = Arc::new(Shared {
            config,
            netlink,
            ready,
            published,
            pod_addresses: PodAddresses::default(),
            pod_devices: PodDevices::default(),
            over_share: watch::Sender::default(),
            enforces_sources: watch::Sender::default(),
            firewall_changed: Notify::new(),
            warnings,
            names,
            machine,
            blocked,
            senders: watch::Sender::new(BTreeSet::new()),
            encryption,
            v6: watch::Sender::new(None),
            missing_v6: watch::Sender::new(None),
            ipam,
            services,
        });
        shared.listen_inside(LISTEN).await?;
        let mut programmer = Programmer::new(shared.clone(), Box::new(NftCommand), uplink).await?;
        programmer.prepare().await?;
        // The kernel has these settings only once there are rules for connections.
        for error in
            [sysctl::set_conntrack_timeouts(), sysctl::enlarge_conntrack_table()].into_iter().filter_map(Result::err)
        {
            tracing::warn!(error = chain(&error), "connection tracking keeps a setting of the kernel");
        }
        let keeping = tokio::spawn(shared.names.clone().keep(saved_names));
        let has_rules = shared.config.makes != Makes::Nothing;
        let passing = futures::future::join(firewall::watch(shared.clone()), offenders::watch(shared.clone()));
        let firewall = tokio::spawn(async move {
            if has_rules {
                passing.await;
            }
        });
        let addresses = tokio::spawn(own_addresses::watch(shared.netlink.clone(), shared.machine.clone()));
        let warnings = tokio::spawn(shared.warnings.clone().report_repairs());
        let tasks = [tokio::spawn(programmer.run(updates)), keeping, firewall, addresses, warnings];
        Ok(Arc::new(Network { shared, tasks }))
    }

    /// The names that the masters tell.
    pub fn names(&self) -> KnownNames {
        self.shared.names.clone()
    }

    /// The last Warning events that the network has reported on the Node, oldest first, each as `Reason: message`.
    pub fn recent_warnings(&self) -> Vec<String> {
        self.shared.warnings.recent()
    }

    /// Who is on this node.
    pub fn local_addresses(&self) -> LocalAddresses {
        LocalAddresses::new(&self.shared.pod_addresses)
    }

    /// What the node has of IPv6, once it is there for pods.
    pub fn v6(&self) -> watch::Receiver<Option<NodeV6>> {
        self.shared.v6.subscribe()
    }

    /// A plugin has connected the pod at these addresses, or disconnected it. The rules know them when this returns.
    pub(crate) async fn set_pod_addresses(
        &self,
        pod_uid: &str,
        addresses: Option<Addresses>,
    ) -> Result<(), NetworkError> {
        let change = self.shared.pod_addresses.change(pod_uid, addresses);
        if self.shared.config.makes == Makes::Nothing || addresses.is_none() {
            return Ok(());
        }
        sysctl::filter_bridged()?;
        self.shared.pod_addresses.programmed(change).await
    }

    /// The same for pods that live already, when an agent begins. Those that no plugin has connected are `ours`.
    pub(crate) async fn adopt_beside(
        &self,
        placed: &[(String, Addresses)],
        ours: &[(String, IpAddr)],
    ) -> Result<(), NetworkError> {
        for (uid, addresses) in placed {
            self.shared.pod_addresses.change(uid, Some(*addresses));
        }
        for (uid, address) in ours {
            self.shared.pod_addresses.change(uid, Some((*address).into()));
        }
        let live = placed.iter().map(|(uid, _)| uid).chain(ours.iter().map(|(uid, _)| uid));
        self.shared.published.keep(&live.map(String::as_str).collect())?;
        self.take_up(ours).await
    }

    /// Leads ports of this node to a pod whose device is a plugin's.
    pub(crate) fn publish_beside(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError> {
        self.shared.published.publish(pod_uid, ports)
    }

    /// The devices of these pods stay, and no others.
    async fn take_up(&self, live: &[(String, IpAddr)]) -> Result<(), NetworkError> {
        let addresses = live.iter().filter_map(|(uid, address)| Some((uid.clone(), self.shared.number(*address)?)));
        let addresses: Vec<(String, Ipv4Addr)> = addresses.collect();
        let devices = addresses.iter().map(|(uid, _)| host_device(uid)).collect();
        self.shared.pod_devices.adopt(&self.shared, &addresses).await?;
        self.shared.ipam().change(|ipam| ipam.adopt(addresses))?;
        veth::sweep(&self.shared.netlink, &devices).await
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Shared {
    fn ipam(&self) -> MutexGuard<'_, Saved<Ipam>> {
        self.ipam.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// By what the node counts the pod with this address, if it is one that it can have given.
    fn number(&self, address: IpAddr) -> Option<Ipv4Addr> {
        match (address, self.config.cluster_cidr) {
            (IpAddr::V4(address), Some(_)) => Some(address),
            (IpAddr::V6(address), None) => Some(number_of(address)),
            _ => None,
        }
    }

    /// The ranges of the cluster's pods, of the families that this node has.
    pub(super) fn pod_ranges(&self) -> Vec<IpNetwork> {
        let v6 = self.names.read().ranges_v6().filter(|_| sysctl::has_ipv6());
        self.config.cluster_cidr.map(IpNetwork::V4).into_iter().chain(v6.map(|v6| v6.pods.into())).collect()
    }

    /// Has the node answer at an address for use inside it only.
    pub(super) async fn listen_inside(&self, at: Endpoint) -> Result<(), NetworkError> {
        self.netlink.set_inner_address(self.netlink.existing("lo").await?.index, at.address).await
    }

    /// Says what keeps the node from having all of the cluster's IPv6, if that has any.
    pub(super) fn tell_missing_v6(&self, cluster_has: bool, node_has: bool) {
        let missing = match (cluster_has, node_has, self.config.node.of(Family::V6)) {
            (true, false, _) if self.config.cluster_cidr.is_none() => Some(TURNED_OFF_ALONE),
            (true, false, _) => Some(TURNED_OFF),
            (true, true, None) => Some(WITHOUT_ADDRESS),
            _ => None,
        };
        self.missing_v6.send_if_modified(|known| std::mem::replace(known, missing) != missing);
    }

    /// Whether the pod is on the network.
    pub(super) fn has_pod(&self, uid: &str) -> bool {
        self.ipam().value().address(uid).is_some() || self.pod_addresses.has(uid)
    }

    pub(super) fn set_subnet(
        &self,
        (subnet, subnet_v6): (Ipv4Network, Option<Ipv6Network>),
    ) -> Result<(), NetworkError> {
        let changed = self.ipam().change(|ipam| ipam.set_subnet(subnet))?;
        if changed && let Some(subnet) = ranges(subnet, subnet_v6).next() {
            tracing::info!(%subnet, "pods of this node get their addresses from here");
        }
        Ok(())
    }

    /// What is said of encryption between nodes; nothing where nobody has asked for it.
    pub(super) fn tell_encryption(&self, state: Option<State>) {
        self.encryption.send_if_modified(|known| {
            let is_new = *known != state;
            if is_new {
                tracing::info!(?state, "encryption of what goes to other nodes");
                *known = state;
            }
            is_new
        });
    }

    pub(super) fn publish_services(
        &self,
        all: &BTreeMap<ServiceName, Service>,
        changed: &BTreeMap<ServiceName, Changed>,
    ) {
        let mut services = self.services.write().unwrap_or_else(PoisonError::into_inner);
        for (name, _) in changed.iter().filter(|(_, changed)| **changed == Changed::Whole) {
            match all.get(name) {
                Some(service) => drop(services.insert(name.clone(), service.without_endpoints())),
                None => drop(services.remove(name)),
            }
        }
    }
}

#[async_trait]
impl PodNetwork for Network {
    async fn attach(&self, pod: NewPod<'_>, netns: &Path) -> Result<Addresses, NetworkError> {
        let subnet_v6 = self.shared.v6.borrow().map(|v6| v6.subnet);
        let has_addresses = subnet_v6.is_some() || self.shared.config.cluster_cidr.is_some();
        if !(has_addresses && *self.shared.ready.borrow()) {
            return Err(NetworkError::NotReady);
        }
        let allocated = self.shared.ipam().change(|ipam| ipam.allocate(pod.uid))?;
        let number = allocated.map_err(|error| match error {
            IpamError::NoSubnet => NetworkError::NotReady,
            IpamError::Exhausted(subnet) => {
                let subnet = ranges(subnet, subnet_v6).next().map(|range| range.to_string());
                NetworkError::Exhausted { subnet: subnet.unwrap_or_default() }
            }
        })?;
        let addresses = addresses(number, subnet_v6);
        self.shared.pod_devices.attach(&self.shared, pod.uid, (number, addresses), netns).await?;
        Ok(addresses)
    }

    fn publish(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError> {
        if ports.iter().any(HostPort::is_at_loopback) {
            sysctl::let_loopback_through(&host_device(pod_uid))?;
        }
        self.shared.published.publish(pod_uid, ports)
    }

    async fn detach(&self, pod_uid: &str) -> Result<(), NetworkError> {
        self.shared.published.publish(pod_uid, Vec::new())?;
        self.shared.pod_devices.forget(pod_uid).await;
        veth::detach(&self.shared.netlink, pod_uid).await?;
        self.shared.ipam().change(|ipam| ipam.release(pod_uid))?;
        Ok(())
    }

    fn ready(&self) -> watch::Receiver<bool> {
        self.shared.ready.subscribe()
    }

    fn blocked(&self) -> watch::Receiver<Option<String>> {
        self.shared.blocked.subscribe()
    }

    fn encryption(&self) -> watch::Receiver<Option<State>> {
        self.shared.encryption.subscribe()
    }

    fn has_ipv6(&self) -> bool {
        self.shared.names.read().ranges_v6().is_some()
    }

    fn missing_v6(&self) -> watch::Receiver<Option<&'static str>> {
        self.shared.missing_v6.subscribe()
    }

    async fn adopt(&self, live: &[(String, IpAddr)]) -> Result<(), NetworkError> {
        let ours = live.iter().filter(|(_, address)| self.shared.number(*address).is_some());
        self.shared.published.keep(&ours.map(|(uid, _)| uid.as_str()).collect())?;
        self.take_up(live).await
    }

    fn service_env(&self, namespace: &str, links: bool) -> Vec<(String, String)> {
        let services = self.shared.services.read().unwrap_or_else(PoisonError::into_inner);
        service_env::variables(&services, namespace, links)
    }

    fn name_server(&self) -> Option<IpAddr> {
        self.shared.names.read().servers().first().copied()
    }
}
