//! The node's network, as the rest of the agent uses it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use async_trait::async_trait;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use xebec_node_client::{NetworkUpdate, Uplink};
use xebec_node_host::saved::Saved;
use xebec_node_plan::container::service_env;
use xebec_node_plan::network::addresses::{Addresses, NodeV6};
use xebec_node_plan::network::dns::LISTEN;
use xebec_node_plan::network::encryption::EncryptionStatus;
use xebec_node_plan::network::ipam::IpamError;
use xebec_node_plan::network::nft::HostPort;
use xebec_node_plan::network::pseudo_ipv4::{addresses, ranges};
use xebec_node_plan::network::routes::host_device;
use xebec_proto::causes::chain;
use xebec_proto::task;

use super::host_ports::PublishedPorts;
use super::netlink::Netlink;
use super::programmer::Programmer;
use super::warnings::Warnings;
use super::{NetworkError, NewPod, NftCommand, PodNetwork, abusive_pods, sysctl};
use crate::addresses::local_addresses::LocalAddresses;
use crate::addresses::own_addresses;
use crate::addresses::pod_addresses::PodAddresses;
use crate::config::{NetworkConfig, NetworkScope};
use crate::dns::names::KnownNames;
use crate::links::pod_devices::PodDevices;
use crate::links::veth;
use crate::nftables::firewall;
use crate::state::NetworkState;

/// The network of this node. Dropping it stops the programming and leaves everything in place.
pub struct Network {
    shared: Arc<NetworkState>,
    /// The pods that the agent has attached itself.
    pod_devices: Arc<PodDevices>,
    tasks: [JoinHandle<()>; 5],
}

impl Network {
    /// Starts in the calling thread's network namespace. All threads of its runtime must be in the same one.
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
        let (ready, services, names) =
            (watch::Sender::new(false), RwLock::default(), KnownNames::from_saved(&saved_names));
        let host_addresses = watch::Sender::new(own_addresses::host_addresses(&netlink).await?);
        let (blocked, encryption) = (watch::Sender::new(None), watch::Sender::new(None));
        let warnings = Warnings::new(&config.node_name, uplink.clone());
        let shared = Arc::new(NetworkState {
            config,
            netlink,
            ready,
            published,
            pod_addresses: PodAddresses::default(),
            over_share: watch::Sender::default(),
            enforces_sources: watch::Sender::default(),
            firewall_changed: Notify::new(),
            warnings,
            names,
            host_addresses,
            blocked,
            node_sources: watch::Sender::new(BTreeSet::new()),
            encryption,
            v6: watch::Sender::new(None),
            missing_v6: watch::Sender::new(None),
            ipam,
            services,
        });
        shared.add_local_address(LISTEN).await?;
        let pod_devices = Arc::<PodDevices>::default();
        let mut programmer = Programmer::new(shared.clone(), pod_devices.clone(), Box::new(NftCommand), uplink)?;
        programmer.prepare().await?;
        // These sysctls exist only once a rule uses connection tracking.
        for error in
            [sysctl::set_conntrack_timeouts(), sysctl::enlarge_conntrack_table()].into_iter().filter_map(Result::err)
        {
            tracing::warn!(error = chain(&error), "failed to change a conntrack setting; using the kernel's value");
        }
        let name_saver = task::spawn(shared.names.clone().save_loop(saved_names));
        let has_rules = shared.config.makes != NetworkScope::Nothing;
        let watchers = futures::future::join(
            firewall::watch(shared.clone()),
            abusive_pods::watch(shared.clone(), pod_devices.clone()),
        );
        let firewall = task::spawn(async move {
            if has_rules {
                watchers.await;
            }
        });
        let addresses = task::spawn(own_addresses::watch(shared.netlink.clone(), shared.host_addresses.clone()));
        let warnings = task::spawn(shared.warnings.clone().report_repairs());
        let tasks = [task::spawn(programmer.run(updates)), name_saver, firewall, addresses, warnings];
        Ok(Arc::new(Network { shared, pod_devices, tasks }))
    }

    /// Returns the DNS records received from the masters.
    pub fn names(&self) -> KnownNames {
        self.shared.names.clone()
    }

    /// Returns the latest Warning events that the network has reported on the Node, oldest first, each as
    /// `Reason: message`.
    pub fn recent_warnings(&self) -> Vec<String> {
        self.shared.warnings.recent()
    }

    /// Returns the addresses that are local to this node.
    pub fn local_addresses(&self) -> LocalAddresses {
        LocalAddresses::new(&self.shared.pod_addresses)
    }

    /// Watches the node's IPv6 configuration, which is set once it is ready for pods.
    pub fn v6(&self) -> watch::Receiver<Option<NodeV6>> {
        self.shared.v6.subscribe()
    }

    /// Records that a CNI plugin has attached the pod with these addresses, or detached it. The rules include new
    /// addresses when this returns.
    pub(crate) async fn set_pod_addresses(
        &self,
        pod_uid: &str,
        addresses: Option<Addresses>,
    ) -> Result<(), NetworkError> {
        let change = self.shared.pod_addresses.change(pod_uid, addresses);
        if self.shared.config.makes == NetworkScope::Nothing || addresses.is_none() {
            return Ok(());
        }
        sysctl::filter_bridged()?;
        self.shared.pod_addresses.programmed(change).await
    }

    /// Adopts running pods when the agent starts. `cni_pods` were attached by a CNI plugin, and `own_pods` by the
    /// agent.
    pub(crate) async fn adopt_with_cni(
        &self,
        cni_pods: &[(String, Addresses)],
        own_pods: &[(String, IpAddr)],
    ) -> Result<(), NetworkError> {
        for (uid, addresses) in cni_pods {
            self.shared.pod_addresses.change(uid, Some(*addresses));
        }
        for (uid, address) in own_pods {
            self.shared.pod_addresses.change(uid, Some((*address).into()));
        }
        let live = cni_pods.iter().map(|(uid, _)| uid).chain(own_pods.iter().map(|(uid, _)| uid));
        self.shared.published.retain_pods(&live.map(String::as_str).collect())?;
        self.adopt_devices(own_pods).await
    }

    /// Forwards host ports to a pod that a CNI plugin has attached.
    pub(crate) fn publish_for_cni_pod(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError> {
        self.shared.published.publish(pod_uid, ports)
    }

    /// Adopts the devices of these pods, and removes all other pod devices.
    async fn adopt_devices(&self, live: &[(String, IpAddr)]) -> Result<(), NetworkError> {
        let addresses = live.iter().filter_map(|(uid, address)| Some((uid.clone(), self.shared.ipam_key(*address)?)));
        let addresses: Vec<(String, Ipv4Addr)> = addresses.collect();
        let devices = addresses.iter().map(|(uid, _)| host_device(uid)).collect();
        self.pod_devices.adopt(&self.shared, &addresses).await?;
        self.shared.ipam().change(|ipam| ipam.adopt(addresses))?;
        veth::sweep(&self.shared.netlink, &devices).await
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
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
        let key = allocated.map_err(|error| match error {
            IpamError::NoSubnet => NetworkError::NotReady,
            IpamError::Exhausted(subnet) => {
                let subnet = ranges(subnet, subnet_v6).next().map(|range| range.to_string());
                NetworkError::Exhausted { subnet: subnet.unwrap_or_default() }
            }
        })?;
        let addresses = addresses(key, subnet_v6);
        self.pod_devices.attach(&self.shared, pod.uid, (key, addresses), netns).await?;
        Ok(addresses)
    }

    fn publish(&self, pod_uid: &str, ports: Vec<HostPort>) -> Result<(), NetworkError> {
        if ports.iter().any(HostPort::is_at_loopback) {
            sysctl::enable_route_localnet(&host_device(pod_uid))?;
        }
        self.shared.published.publish(pod_uid, ports)
    }

    async fn detach(&self, pod_uid: &str) -> Result<(), NetworkError> {
        self.shared.published.publish(pod_uid, Vec::new())?;
        self.pod_devices.forget(pod_uid).await;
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

    fn encryption(&self) -> watch::Receiver<Option<EncryptionStatus>> {
        self.shared.encryption.subscribe()
    }

    fn has_ipv6(&self) -> bool {
        self.shared.names.read().ranges_v6().is_some()
    }

    fn missing_v6(&self) -> watch::Receiver<Option<&'static str>> {
        self.shared.missing_v6.subscribe()
    }

    async fn adopt(&self, live: &[(String, IpAddr)]) -> Result<(), NetworkError> {
        let own_pods = live.iter().filter(|(_, address)| self.shared.ipam_key(*address).is_some());
        self.shared.published.retain_pods(&own_pods.map(|(uid, _)| uid.as_str()).collect())?;
        self.adopt_devices(live).await
    }

    fn service_env(&self, namespace: &str, links: bool) -> Vec<(String, String)> {
        let services = self.shared.services.read().unwrap_or_else(PoisonError::into_inner);
        service_env::variables(&services, namespace, links)
    }

    fn name_server(&self) -> Option<IpAddr> {
        self.shared.names.read().servers().first().copied()
    }
}
