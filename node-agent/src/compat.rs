//! Deprecated aliases that keep renamed and moved exports working.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use tokio::sync::watch::Receiver;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_model::networking::family::Family;
use xebec_node_plan::container::downward_api::DownwardApiContext;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::resources::CgroupLimits;
use xebec_node_plan::resources::cpus::{CpuSet, CpuShortage};
use xebec_node_plan::resources::devices::DeviceGrants;
use xebec_proto::v1::{ImageTraffic, ProbeResults, StorageDrivers};

use crate::AgentConfig;
use crate::agent::subsystems;
use crate::containerd::Containerd;
use crate::containerd::RuntimeError;
use crate::containerd::{ContainerInfo, DiskUsage, Fifo, Image};
use crate::images::registry::{Peers, PullRetryPolicy, Pulls};
use crate::images::{BuiltinImage, Traffic};
use crate::logs::{LogKey, Pump};
use crate::logs::{LogProgress, LogReader, LogStore, Rotation};
use crate::node::Node;
use crate::node_info::RuntimeHealth;
use crate::node_info::host_check::Finding;
use crate::pods::Pods;
use crate::pods::ProbeCounts;
use crate::pods::streams::Streams;
use crate::resources::cgroups::{Cgroups, PodLimits};
use crate::resources::cpus::CpuManager;
use crate::resources::device_claims::{DeviceClaimError, DeviceClaims};
use crate::resources::devices::{DeviceError, Devices};
use crate::stats::{UsageMeter, VolumeMeter};
use crate::steps::PodContext;

impl Pump {
    #[deprecated(note = "use `Pump::spawn`")]
    pub fn start(node: &Arc<Node>, key: LogKey, stdout: &Path, stderr: &Path) -> Result<Pump, RuntimeError> {
        Pump::spawn(&node.logs, node.config.log_rotation, key, stdout, stderr)
    }
}

impl UsageMeter {
    #[deprecated(note = "use `UsageMeter::from_parts`")]
    pub fn new(node: Arc<Node>, volumes: VolumeMeter) -> UsageMeter {
        subsystems::usage_meter(&node, volumes)
    }
}

impl VolumeMeter {
    #[deprecated(note = "use `VolumeMeter::run_with`")]
    pub async fn run(self, node: Arc<Node>, pods: Pods, stop: CancellationToken) {
        subsystems::measure_volumes(&node, self, pods, stop).await;
    }
}

impl Streams {
    #[deprecated(note = "use `Streams::from_parts`")]
    pub fn new(node: Arc<Node>, pods: Pods) -> Streams {
        Streams::from_parts(node.runtime.clone(), node.logs.clone(), node.layout.clone(), pods)
    }
}

#[deprecated(note = "use `xebec_node_network::cni`")]
pub use xebec_node_network::cni;

#[deprecated(note = "use `ImageGcPolicy`")]
pub use crate::ImageGcPolicy as ImageRules;
#[deprecated(note = "use `ReservedResources`")]
pub use crate::ReservedResources as Reserved;
#[deprecated(note = "use `xebec_node_agent::resources::cgroups`")]
pub use crate::resources::cgroups;
#[deprecated(note = "use `xebec_node_agent::resources::cpus`")]
pub mod cpus {
    pub use crate::resources::cpus::CpuManager as Cpus;
    pub use crate::resources::cpus::*;
}
#[deprecated(note = "use `xebec_node_agent::volumes::csi`")]
pub mod csi {
    pub use crate::volumes::csi::logout_iscsi_targets as leave_targets;
    pub use crate::volumes::csi::*;
}
#[deprecated(note = "use `xebec_node_agent::resources::device_claims`")]
pub use crate::resources::device_claims;
#[deprecated(note = "use `xebec_node_agent::resources::devices`")]
pub use crate::resources::devices;
#[deprecated(note = "use `xebec_node_network::dns`")]
pub mod dns {
    pub use xebec_node_network::dns::*;
    pub use xebec_node_network::dns_standby::{STANDBY_COMMAND, run_standby};
}
#[deprecated(note = "use `xebec_node_agent::node_info`")]
pub mod facts {
    pub use xebec_node_host::activity::Activity;

    pub use crate::linux::system::node_size;
    pub use crate::node_info::*;
    pub use crate::stats::{UsageMeter, VolumeMeter};
    #[deprecated(note = "use `xebec_node_agent::node_info::host_check`")]
    pub mod host_check {
        pub use crate::node_info::host_check::search_path as own_path;
        pub use crate::node_info::host_check::*;
    }
    #[deprecated(note = "use `xebec_node_host::processes`")]
    pub use xebec_node_host::processes;
}
#[deprecated(note = "use `xebec_node_client`")]
#[allow(deprecated, reason = "the items of this module refer to one another")]
pub mod link {
    use std::sync::Arc;

    use async_trait::async_trait;
    use k8s_openapi::api::core::v1::Node;
    use rustls::ClientConfig;
    use serde_json::Value;
    use tokio::sync::{mpsc, watch};
    use xebec_kinds::Kind;
    pub use xebec_node_client::*;
    pub use xebec_node_client::{PodTokenRequest as TokenAsked, RequestedUsage as WantedUsage};

    /// Like [`xebec_node_client::Objects`], but takes a [`Kind`].
    #[async_trait]
    pub trait Objects: Send + Sync {
        async fn get(&self, kind: &'static Kind, namespace: &str, name: &str) -> Result<Value, CallError>;
        async fn create(&self, kind: &'static Kind, namespace: &str, object: &Value) -> Result<Value, CallError>;
    }

    #[async_trait]
    impl Objects for Arc<dyn xebec_node_client::Objects> {
        async fn get(&self, kind: &'static Kind, namespace: &str, name: &str) -> Result<Value, CallError> {
            self.as_ref().get(kind.descriptor, namespace, name).await
        }

        async fn create(&self, kind: &'static Kind, namespace: &str, object: &Value) -> Result<Value, CallError> {
            self.as_ref().create(kind.descriptor, namespace, object).await
        }
    }

    /// Like [`xebec_node_client::Link`], with this module's [`Objects`].
    pub struct Link {
        pub cluster: Cluster,
        pub uplink: Uplink,
        pub work: mpsc::Receiver<Work>,
        pub network: mpsc::Receiver<NetworkUpdate>,
        pub tokens: Arc<dyn TokenIssuer>,
        pub objects: Arc<dyn Objects>,
        pub anonymous: AnonymousDialer,
        pub finder: Arc<dyn ImageFinder>,
        pub tls: watch::Receiver<Arc<ClientConfig>>,
        pub guard: LinkGuard,
    }

    impl Link {
        pub fn start(membership: Membership, node: &Node) -> Link {
            let link = xebec_node_client::Link::start(membership, node);
            Link {
                cluster: link.cluster,
                uplink: link.uplink,
                work: link.work,
                network: link.network,
                tokens: link.tokens,
                objects: Arc::new(link.objects),
                anonymous: link.anonymous,
                finder: link.finder,
                tls: link.tls,
                guard: link.guard,
            }
        }
    }
}
#[deprecated(note = "use `xebec_node_network`")]
pub mod network {
    pub use xebec_node_network::NetworkScope as Makes;
    pub use xebec_node_network::*;
}
#[deprecated(note = "use `xebec_node_agent::pods::streams`")]
pub use crate::pods::streams;

pub(crate) mod deprecated_containerd_aliases {
    #[deprecated(note = "use `ContainerOwner`")]
    pub use crate::containerd::ContainerOwner as Owner;
    #[deprecated(note = "use `DiskUsage`")]
    pub use crate::containerd::DiskUsage as DiskUse;
    #[deprecated(note = "use `PodUserNamespace`")]
    pub use crate::containerd::PodUserNamespace as PodUsers;
    #[deprecated(note = "use `RequestedUser`")]
    pub use crate::containerd::RequestedUser as UserWish;
    #[deprecated(note = "use `TaskExit`")]
    pub use crate::containerd::TaskExit as TaskEnd;
}

pub(crate) mod deprecated_containerd_uninstall_aliases {
    #[deprecated(note = "use `remove_shared_dirs`")]
    pub use crate::containerd::uninstall::remove_shared_dirs as remove_shared;
}

pub(crate) mod deprecated_images_aliases {
    #[deprecated(note = "use `xebec_node_agent::image_format::ArchiveError`")]
    pub use crate::image_format::ArchiveError;
    #[deprecated(note = "use `xebec_node_agent::image_format::ArchivedImage`")]
    pub use crate::image_format::ArchivedImage;
    #[deprecated(note = "use `xebec_node_agent::image_format::Blob`")]
    pub use crate::image_format::Blob;
    #[deprecated(note = "use `xebec_node_agent::image_format::BlobLocation`")]
    pub use crate::image_format::BlobLocation;
    #[deprecated(note = "use `xebec_node_agent::image_format::BlobSource`")]
    pub use crate::image_format::BlobSource;
    #[deprecated(note = "use `xebec_node_agent::image_format::ChunkStream`")]
    pub use crate::image_format::ChunkStream as Pieces;
    #[deprecated(note = "use `xebec_node_agent::image_format::ImageArchive`")]
    pub use crate::image_format::ImageArchive;
    #[deprecated(note = "use `xebec_node_agent::image_format::Remote`")]
    pub use crate::image_format::Remote;
    #[deprecated(note = "use `BuiltinImage`")]
    pub use crate::images::BuiltinImage as OwnImage;
    #[deprecated(note = "use `BuiltinImageError`")]
    pub use crate::images::BuiltinImageError as OwnImageError;
    #[deprecated(note = "use `xebec_node_agent::local_images::LocalImage`")]
    pub use crate::local_images::LocalImage;
    #[deprecated(note = "use `xebec_node_agent::local_images::LocalImages`")]
    pub use crate::local_images::LocalImages;
    #[deprecated(note = "use `xebec_node_agent::local_images::LocalImagesError`")]
    pub use crate::local_images::LocalImagesError;
}

pub(crate) mod deprecated_images_registry_aliases {
    #[deprecated(note = "use `Peers`")]
    pub use crate::images::registry::Peers as Neighbours;
    #[deprecated(note = "use `PullRetryPolicy`")]
    pub use crate::images::registry::PullRetryPolicy as Patience;
}

pub(crate) mod deprecated_logs_aliases {
    #[deprecated(note = "use `LogProgress`")]
    pub use crate::logs::LogProgress as Feed;
}

pub(crate) mod deprecated_node_aliases {
    #[deprecated(note = "use `xebec_node_host::clock::now`")]
    pub use xebec_node_host::clock::now;
}

pub(crate) mod deprecated_plugins_aliases {
    #[deprecated(note = "use `PluginChanges`")]
    pub use crate::plugins::PluginChanges as Changes;
}

pub(crate) mod deprecated_probes_aliases {
    #[deprecated(note = "use `ProbeTarget`")]
    pub use crate::probes::ProbeTarget as Target;
    #[deprecated(note = "use `run_hook`")]
    pub use crate::probes::run_hook as hook;
    #[deprecated(note = "use `run_probe`")]
    pub use crate::probes::run_probe as attempt;
}

pub(crate) mod deprecated_sandbox_aliases {
    #[deprecated(note = "use `PodNamespaces`")]
    pub use crate::sandbox::PodNamespaces as OwnNamespaces;
}

pub(crate) mod deprecated_sandbox_init_aliases {
    #[deprecated(note = "use `executable`")]
    pub use crate::sandbox::init::executable as program;
}

pub(crate) mod deprecated_steps_image_aliases {
    #[deprecated(note = "use `report_back_off`")]
    pub use crate::steps::image::report_back_off as hold;
}

pub(crate) mod deprecated_steps_release_aliases {
    #[deprecated(note = "use `remove_files`")]
    pub use crate::steps::release::remove_files as forget;
}

pub(crate) mod deprecated_steps_sandbox_aliases {
    #[deprecated(note = "use `pod_namespaces`")]
    pub use crate::steps::sandbox::pod_namespaces as own;
}

pub(crate) mod deprecated_steps_start_aliases {
    #[deprecated(note = "use `StartOutcome`")]
    pub use crate::steps::start::StartOutcome as Outcome;
}

pub(crate) mod deprecated_steps_volumes_aliases {
    #[deprecated(note = "use `TokenResult`")]
    pub use crate::steps::volumes::TokenResult as Answer;
    #[deprecated(note = "use `request_tokens`")]
    pub use crate::steps::volumes::request_tokens as ask_for;
    #[deprecated(note = "use `store_tokens`")]
    pub use crate::steps::volumes::store_tokens as take_tokens;
}

pub(crate) mod deprecated_uninstall_aliases {
    #[deprecated(note = "use `Installation`")]
    pub use crate::uninstall::Installation as Marks;
    #[deprecated(note = "use `stop_pods`")]
    pub use crate::uninstall::stop_pods as end_pods;
}

pub(crate) mod deprecated_volumes_aliases {
    #[deprecated(note = "use `xebec_node_agent::linux::selinux::label_tree`")]
    pub use crate::linux::selinux::label_tree;
    #[deprecated(note = "use `idmap_mounts`")]
    pub use crate::volumes::idmap_mounts as give_users;
    #[deprecated(note = "use `remove_local_path_volume`")]
    pub use crate::volumes::remove_local_path_volume as remove_kept;
    #[deprecated(note = "use `tear_down`")]
    pub use crate::volumes::tear_down as take_down;
    #[deprecated(note = "use `unexpose_all`")]
    pub use crate::volumes::unexpose_all as hide_all;
}

impl AgentConfig {
    #[deprecated(note = "use `with_primary_family`")]
    pub fn known_by(self, family: Family) -> Option<AgentConfig> {
        self.with_primary_family(family)
    }
}

impl DiskUsage {
    #[deprecated(note = "use `plus`")]
    pub fn and(self, more: DiskUsage) -> DiskUsage {
        self.plus(more)
    }
}

impl Fifo {
    #[deprecated(note = "use `read_remaining`")]
    pub async fn rest(&mut self) -> std::io::Result<Option<&[u8]>> {
        self.read_remaining().await
    }
}

impl Image {
    #[deprecated(note = "use `digest_reference`")]
    pub fn by_content(&self) -> String {
        self.digest_reference()
    }
}

impl BuiltinImage {
    #[deprecated(note = "use `new`")]
    pub fn of(binary: &std::path::Path) -> BuiltinImage {
        Self::new(binary)
    }
}

impl Traffic {
    #[deprecated(note = "use `report`")]
    pub fn told(&self) -> ImageTraffic {
        self.report()
    }
}

impl PullRetryPolicy {
    #[deprecated(note = "use `for_peers`")]
    pub fn with_neighbours() -> PullRetryPolicy {
        Self::for_peers()
    }
}

impl Pulls {
    #[deprecated(note = "use `with_peers`")]
    pub fn beside(self, peers: Peers) -> Pulls {
        self.with_peers(peers)
    }
}

impl LogReader {
    #[deprecated(note = "use `is_limit_reached`")]
    pub fn is_full(&self) -> bool {
        self.is_limit_reached()
    }

    #[deprecated(note = "use `wait_for_more`")]
    pub async fn more(&self, feed: &mut Receiver<LogProgress>) -> bool {
        self.wait_for_more(feed).await
    }
}

impl LogStore {
    #[deprecated(note = "use `remove_old_instances`")]
    pub fn forget_old(&self, pod: &Pod, container: &str, newest: u32) {
        self.remove_old_instances(pod, container, newest)
    }

    #[deprecated(note = "use `remove_pod`")]
    pub fn forget_pod(&self, pod: &Pod) -> std::io::Result<()> {
        self.remove_pod(pod)
    }

    #[deprecated(note = "use `publish`")]
    pub fn show(&self, key: &crate::logs::LogKey, id: &str) {
        self.publish(key, id)
    }
}

impl Rotation {
    #[deprecated(note = "use `MAX_FILES`")]
    pub const MOST: u32 = Self::MAX_FILES;
}

impl crate::node::Node {
    #[deprecated(note = "use `normal_event`")]
    pub fn normal(&self, pod: &Pod, reason: &str, message: &str) {
        self.normal_event(pod, reason, message)
    }

    #[deprecated(note = "use `update_cgroup_shares`")]
    pub fn share_out(&self) {
        self.update_cgroup_shares()
    }

    #[deprecated(note = "use `warning_event`")]
    pub fn warning(&self, pod: &Pod, reason: &str, message: &str) {
        self.warning_event(pod, reason, message)
    }
}

impl RuntimeHealth {
    #[deprecated(note = "use `record`")]
    pub fn note(&mut self, responds: bool, now: Instant) -> bool {
        self.record(responds, now)
    }
}

impl Finding {
    #[deprecated(note = "use `into_warning`")]
    pub fn tolerated(self) -> Finding {
        self.into_warning()
    }
}

impl crate::pods::Pods {
    #[deprecated(note = "use `send_node_event`")]
    pub fn order(&self, uid: &str, event: PodEvent) {
        self.send_node_event(uid, event)
    }
}

impl ProbeCounts {
    #[deprecated(note = "use `report`")]
    pub fn told(&self) -> Vec<ProbeResults> {
        self.report()
    }
}

impl Cgroups {
    #[deprecated(note = "use `with_limits`")]
    pub fn with_most(self, pod_limits: PodLimits) -> Cgroups {
        self.with_limits(pod_limits)
    }
}

impl CpuManager {
    #[deprecated(note = "use `allocate`")]
    pub fn give(&self, uid: &str, spec: &PodSpec, container: &Container) -> Result<CpuSet, CpuShortage> {
        self.allocate(uid, spec, container)
    }

    #[deprecated(note = "use `exclusive`")]
    pub fn own(&self, uid: &str, container: &str) -> CpuSet {
        self.exclusive(uid, container)
    }

    #[deprecated(note = "use `restore`")]
    pub fn take_up(&self, container: &ContainerInfo) {
        self.restore(container)
    }
}

impl DeviceClaims {
    #[deprecated(note = "use `release_pod`")]
    pub fn forget(self: &std::sync::Arc<Self>, uid: String) {
        self.release_pod(uid)
    }

    #[deprecated(note = "use `cdi_devices`")]
    pub async fn give(&self, desired: &Desired, container: &Container) -> Result<BTreeSet<String>, DeviceClaimError> {
        self.cdi_devices(desired, container).await
    }

    #[deprecated(note = "use `retain_pods`")]
    pub fn keep_only(self: &std::sync::Arc<Self>, pods: &BTreeSet<String>) {
        self.retain_pods(pods)
    }
}

impl Devices {
    #[deprecated(note = "use `allocate_for_container`")]
    pub async fn give(&self, uid: &str, spec: &PodSpec, container: &Container) -> Result<DeviceGrants, DeviceError> {
        self.allocate_for_container(uid, spec, container).await
    }

    #[deprecated(note = "use `restore`")]
    pub fn take_up(&self, container: &ContainerInfo) {
        self.restore(container)
    }
}

impl crate::stats::UsageMeter {
    #[deprecated(note = "use `are_details_pending`")]
    pub fn is_awaited(&self) -> bool {
        self.are_details_pending()
    }
}

impl PodContext {
    #[deprecated(note = "use `pod_level_limits`")]
    pub fn limits_together(&self, in_sandbox: bool) -> CgroupLimits {
        self.pod_level_limits(in_sandbox)
    }

    #[deprecated(note = "use `downward_api_context`")]
    pub fn surroundings(&self) -> DownwardApiContext<'_> {
        self.downward_api_context()
    }
}

impl crate::volumes::csi::Csi {
    #[deprecated(note = "use `set_driver_specs`")]
    pub fn expect(&self, drivers: &StorageDrivers) {
        self.set_driver_specs(drivers)
    }

    #[deprecated(note = "use `requires_republish`")]
    pub fn renews(&self, desired: &Desired) -> bool {
        self.requires_republish(desired)
    }
}

impl crate::volumes::csi::Csi {
    #[deprecated(note = "use `release_pod`")]
    pub fn forget(self: &std::sync::Arc<Self>, uid: String) {
        self.release_pod(uid)
    }

    #[deprecated(note = "use `retain_pods`")]
    pub fn keep_only(self: &std::sync::Arc<Self>, pods: &BTreeSet<String>) {
        self.retain_pods(pods)
    }
}

impl Containerd {
    #[deprecated(note = "use `delete_namespace`")]
    pub async fn leave(&self) -> Result<(), crate::containerd::RuntimeError> {
        self.delete_namespace().await
    }
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use std::sync::Arc;

    use async_trait::async_trait;
    use serde_json::{Value, json};
    use xebec_kinds::kinds::POD;
    use xebec_model::KindDescriptor;

    use super::link::{CallError, Objects};

    struct Echo;

    #[async_trait]
    impl xebec_node_client::Objects for Echo {
        async fn get(&self, kind: &'static KindDescriptor, namespace: &str, name: &str) -> Result<Value, CallError> {
            Ok(json!(["get", kind.plural, namespace, name]))
        }

        async fn create(
            &self,
            kind: &'static KindDescriptor,
            namespace: &str,
            object: &Value,
        ) -> Result<Value, CallError> {
            Ok(json!(["create", kind.plural, namespace, object]))
        }
    }

    #[tokio::test]
    async fn requests_with_a_kind_reach_the_client() {
        let client: Arc<dyn xebec_node_client::Objects> = Arc::new(Echo);
        let objects: Arc<dyn Objects> = Arc::new(client);
        assert_eq!(objects.get(&POD, "shop", "web").await.unwrap(), json!(["get", "pods", "shop", "web"]));
        assert_eq!(objects.create(&POD, "shop", &json!({})).await.unwrap(), json!(["create", "pods", "shop", {}]));
    }
}
