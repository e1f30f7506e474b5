//! What every pod's task shares: the runtime, the network, where things lie, and the way to the masters.

use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use tokio::sync::{Semaphore, watch};
use xebec_node_plan::addresses::Addresses;
use xebec_node_plan::eviction::thresholds::Room;
use xebec_node_plan::hosts::ClusterDns;
use xebec_node_plan::huge_pages::PageSize;
use xebec_node_plan::moment::Moment;
use xebec_node_plan::numa::{NumaPlacements, PlacementError};
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::promises::Promises;
use xebec_node_plan::resources::NodeSize;
use xebec_node_plan::swap::Swap;
use xebec_node_plan::unserved::Modules;

use crate::cgroups::{Cgroups, PodLimits};
use crate::config::{AgentConfig, Layout};
use crate::containerd::{Runtime, has_apparmor};
use crate::cpus::Cpus;
use crate::csi::Csi;
use crate::device_claims::DeviceClaims;
use crate::devices::Devices;
use crate::facts;
use crate::images::OwnImage;
use crate::images::registry::{Patience, Pulls};
use crate::link::{Objects, TokenIssuer, Uplink};
use crate::logs::{LogStore, VAR_LOG};
use crate::network::PodNetwork;
use crate::numa::Numa;
use crate::saved::SaveError;

/// Containers that start at the same time. On two cores, more than four lower the number started per second and make every
/// start, and the network of running pods, slower.
const STARTS: usize = 4;

/// The node that pods run on.
pub struct Node {
    /// As it was configured.
    pub config: AgentConfig,
    /// Where things lie.
    pub layout: Layout,
    /// Runs containers.
    pub runtime: Arc<dyn Runtime>,
    /// Gives addresses.
    pub network: Arc<dyn PodNetwork>,
    /// Tells the masters.
    pub uplink: Uplink,
    /// Fetches images.
    pub images: Pulls,
    /// Gives pods their tokens.
    pub tokens: Arc<dyn TokenIssuer>,
    /// By which pods' certificates are asked for.
    pub objects: Arc<dyn Objects>,
    /// Asks storage drivers for volumes.
    pub csi: Arc<Csi>,
    /// Keeps logs.
    pub logs: LogStore,
    /// Measures and removes cgroups.
    pub cgroups: Cgroups,
    /// Gives containers processors of their own.
    pub cpus: Cpus,
    /// Brings these and devices together, with memory.
    pub numa: Numa,
    /// What pods may swap; absent: nothing.
    pub swap: Option<Swap>,
    /// The sizes of huge pages whose use can be limited.
    pub page_sizes: Vec<PageSize>,
    /// Gives containers devices that plugins manage.
    pub devices: Arc<Devices>,
    /// Gives pods the devices that they claim.
    pub device_claims: Arc<DeviceClaims>,
    /// Bounds the containers that start at the same time.
    pub starts: Semaphore,
    /// What the node has.
    pub size: NodeSize,
    /// What pods may request of it.
    pub allocatable: NodeSize,
    /// Whether the machine shuts down: pods that come now are refused.
    pub shutting_down: watch::Sender<bool>,
    /// What of it pods were promised. Who waits for room hears when there is more.
    pub promises: watch::Sender<Promises>,
}

impl Node {
    /// Puts together what pods share.
    pub(crate) fn new(
        config: AgentConfig,
        runtime: Arc<dyn Runtime>,
        network: Arc<dyn PodNetwork>,
        uplink: Uplink,
        (tokens, objects): (Arc<dyn TokenIssuer>, Arc<dyn Objects>),
        csi: Arc<Csi>,
    ) -> Result<Node, SaveError> {
        let layout = Layout::new(&config.data_dir);
        let size = facts::node_size(&config.data_dir);
        let (usable, allocatable) = (facts::usable(&config, size), facts::allocatable(&config, size));
        let (parallel, files) = (config.max_parallel_image_pulls, config.registries.clone());
        let own = OwnImage::of(&config.program);
        let most = PodLimits {
            processes_of_pod: config.pod_max_pids,
            processes: facts::process_room().map(leave_some),
            memory: u64::try_from(usable.memory_bytes).ok().filter(|bytes| *bytes > 0),
        };
        let cgroups = Cgroups::new(&config.root_cgroup).with_most(most);
        let promises = Promises::new(allocatable).with_whole_cpus(config.whole_cpus);
        let promises = promises.with_numa_memory(config.numa_memory.is_some());
        Ok(Node {
            images: Pulls::new(runtime.clone(), files, own, parallel, Patience::default()),
            logs: LogStore::new(layout.logs(), config.show_logs.then_some(Path::new(VAR_LOG))),
            cpus: Cpus::new(&config, cgroups.clone()),
            numa: Numa::new(&config, size, cgroups.clone()),
            swap: config.limited_swap.then(|| swap(size, &cgroups)).flatten(),
            cgroups,
            page_sizes: facts::limited_page_sizes(),
            devices: Arc::default(),
            device_claims: DeviceClaims::open(&config)?,
            starts: Semaphore::new(STARTS),
            shutting_down: watch::Sender::new(false),
            promises: watch::Sender::new(promises),
            size,
            allocatable,
            layout,
            config,
            runtime,
            network,
            uplink,
            tokens,
            objects,
            csi,
        })
    }

    /// Has pods share what there is for all of them. It depends on which there are, and on what they request.
    pub fn share_out(&self) {
        let promises = self.promises.borrow().clone();
        self.cgroups.limit_all(|uid| promises.of(uid).cpu_milli);
    }

    /// What the kernel can confine processes by.
    pub fn security_modules(&self) -> Modules {
        Modules {
            apparmor: has_apparmor(),
            selinux: facts::has_selinux(),
            user_namespaces: facts::has_user_namespaces(),
        }
    }

    /// Sets aside what the containers of a new pod are to have for themselves. In a sandbox of its runtime, a pod has devices only, and gets
    /// them when it starts.
    pub(crate) fn place(&self, desired: &Desired) -> Result<NumaPlacements, PlacementError> {
        let runtime = self.runtime.handlers().of(&desired.pod, &desired.references).ok().flatten();
        if runtime.is_some_and(|runtime| runtime.handler.has_sandbox()) {
            return Ok(NumaPlacements::new());
        }
        self.cpus.check(desired.spec())?;
        let uid = desired.pod.metadata.uid.as_deref().unwrap_or_default();
        self.numa.place(&self.cpus, &self.devices, uid, desired.spec())
    }

    /// The node's addresses, of the families that the cluster has.
    pub fn addresses(&self) -> Addresses {
        let own = self.config.addresses();
        Addresses { v6: own.v6.filter(|_| self.network.has_ipv6()), ..own }
    }

    /// Where pods resolve names.
    pub fn cluster_dns(&self) -> ClusterDns {
        let server = self.config.cluster_dns.or_else(|| self.network.name_server());
        ClusterDns { server, domain: self.config.cluster_domain.clone() }
    }

    /// Tells people that something went as it should.
    pub fn normal(&self, pod: &Pod, reason: &str, message: &str) {
        self.uplink.event(&reference(pod), "Normal", reason, message);
    }

    /// Tells people that something went wrong.
    pub fn warning(&self, pod: &Pod, reason: &str, message: &str) {
        self.uplink.event(&reference(pod), "Warning", reason, message);
    }
}

/// What pods may swap where it is allowed, if the node can tell how much they do.
fn swap(size: NodeSize, cgroups: &Cgroups) -> Option<Swap> {
    let room = facts::swap_room().filter(|_| cgroups.is_unified());
    if room.is_none() {
        tracing::warn!("no pod can swap: that needs swap space, and cgroups of version 2");
    }
    let swap_bytes = i64::try_from(room?.all).unwrap_or(i64::MAX);
    Some(Swap { memory_bytes: size.memory_bytes, swap_bytes })
}

/// The most processes that pods may have together. The node needs some itself, if only to end the pod that takes them all.
fn leave_some(room: Room) -> u64 {
    room.all - room.all / 20
}

/// The present moment.
pub fn now() -> Moment {
    Moment::from(Timestamp::now())
}

fn reference(pod: &Pod) -> ObjectReference {
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Pod".to_owned()),
        name: pod.metadata.name.clone(),
        namespace: pod.metadata.namespace.clone(),
        uid: pod.metadata.uid.clone(),
        ..ObjectReference::default()
    }
}
