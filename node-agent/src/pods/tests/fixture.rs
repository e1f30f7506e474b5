//! A node fixture, with the test acting as the masters.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, PodStatus};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use xebec_node_client::{StreamConnection, TokenIssuer, Uplink, Work};
use xebec_node_plan::node::shutdown::ShutdownPeriods;
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::resources::eviction::policy::{EvictionOptions, EvictionPolicy};
use xebec_proto::v1::{
    ClaimedVolume, DeviceClaim, OpenStream, PodRemoved, Reference, RemoveVolume, StorageDrivers, StorageNoted,
    StreamFrame,
};
use xebec_test_support::wait;

use super::certificates::FakeSigner;
use super::fakes::{FakeNetwork, FakeTokenIssuer};
use crate::agent::subsystems;
use crate::config::AgentConfig;
use crate::containerd::Runtime;
use crate::images::registry::RegistryFiles;
use crate::node::Node;
use crate::pods::streams::Streams;
use crate::pods::{Pods, adopt};
use crate::volumes::csi::Csi;
use crate::volumes::csi::fake::mounts;

/// Thresholds that never trigger, so that no pod is evicted whatever the state of the test machine.
const NO_THRESHOLD: &str = "memory.available<0,nodefs.available<0,nodefs.inodesFree<0,pid.available<0";
/// Long enough for any step, even on a busy machine.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct NodeFixture {
    pub(super) node: Arc<Node>,
    pub(super) network: Arc<FakeNetwork>,
    pub(super) signer: Arc<FakeSigner>,
    pub(super) pods: Pods,
    pub(super) images: watch::Sender<u64>,
    pub(super) adopted: usize,
    /// Sent with each pod.
    pub(super) references: Vec<Reference>,
    /// Sent with each pod.
    pub(super) volumes: Vec<ClaimedVolume>,
    /// Sent with each pod.
    pub(super) device_claims: Vec<DeviceClaim>,
    /// Sent with each pod.
    pub(super) handler: Option<String>,
    work: mpsc::Sender<Work>,
    running: JoinHandle<()>,
    revision: u64,
}

impl NodeFixture {
    pub(super) async fn open(data_dir: &Path, root_cgroup: &str, runtime: Arc<dyn Runtime>) -> NodeFixture {
        NodeFixture::open_with(data_dir, root_cgroup, runtime, Arc::new(FakeTokenIssuer)).await
    }

    /// Like `open`, with a custom token issuer.
    pub(super) async fn open_with(
        data_dir: &Path,
        root_cgroup: &str,
        runtime: Arc<dyn Runtime>,
        tokens: Arc<dyn TokenIssuer>,
    ) -> NodeFixture {
        NodeFixture::open_with_config(NodeFixture::config(data_dir, root_cgroup), runtime, tokens).await
    }

    /// Returns the fixture's default agent configuration.
    pub(super) fn config(data_dir: &Path, root_cgroup: &str) -> AgentConfig {
        AgentConfig {
            node_name: "n1".into(),
            data_dir: data_dir.to_owned(),
            root_cgroup: root_cgroup.to_owned(),
            eviction: EvictionPolicy::read(&EvictionOptions { hard: NO_THRESHOLD, ..EvictionOptions::default() })
                .unwrap(),
            shutdown_periods: ShutdownPeriods::new(Duration::from_secs(30), Duration::ZERO),
            pod_manifest_path: Some(data_dir.join("manifests")),
            registries: no_registries(data_dir),
            ..AgentConfig::default()
        }
    }

    /// Like `open_with`, with a custom configuration.
    pub(super) async fn open_with_config(
        config: AgentConfig,
        runtime: Arc<dyn Runtime>,
        tokens: Arc<dyn TokenIssuer>,
    ) -> NodeFixture {
        let data_dir = config.data_dir.clone();
        let (network, uplink) = (Arc::new(FakeNetwork::new()), Uplink::new());
        let csi = Csi::open(&config, &mounts(&data_dir), uplink.clone()).unwrap();
        let signer = Arc::new(FakeSigner::default());
        let node =
            Arc::new(Node::new(config, runtime, network.clone(), uplink, (tokens, signer.clone()), csi).unwrap());
        tokio::spawn(subsystems::watch_plugins(&node));
        let images = watch::Sender::new(0);
        let pods = Pods::new(node.clone(), images.subscribe());
        let adopted = adopt(&node, &pods).await.expect("existing pods are adopted");
        let (work, work_receiver) = mpsc::channel(16);
        let running = tokio::spawn(pods.clone().run(work_receiver));
        let (references, volumes, device_claims, handler) = (Vec::new(), Vec::new(), Vec::new(), None);
        NodeFixture {
            node,
            network,
            signer,
            pods,
            images,
            adopted,
            references,
            volumes,
            device_claims,
            handler,
            work,
            running,
            revision: 1,
        }
    }

    /// Stops the agent; containers keep running.
    pub(super) async fn close(self) {
        self.pods.shutdown().await;
        self.running.await.unwrap();
    }

    pub(super) async fn assign(&mut self, pod: &Pod) {
        self.revision += 1;
        let (revision, volumes) = (self.revision, self.volumes.clone());
        let (device_claims, handler) = (self.device_claims.clone(), self.handler.clone());
        let (pod, references) = (Box::new(pod.clone()), self.references.clone());
        let work = Work::Pod { revision, pod, references, volumes, device_claims, handler, means_other_nodes: false };
        self.work.send(work).await.unwrap();
    }

    pub(super) async fn assign_at(&mut self, revision: u64, pod: &Pod) {
        self.revision = revision - 1;
        self.assign(pod).await;
    }

    pub(super) async fn send_reference(&self, reference: Reference) {
        self.work.send(Work::Reference { revision: self.revision, reference }).await.unwrap();
    }

    /// Sends the cluster's CSIDriver objects.
    pub(super) async fn set_csi_drivers(&self, drivers: &[Value]) {
        let drivers_json = drivers.iter().map(|driver| driver.to_string().into_bytes().into()).collect();
        self.work.send(Work::StorageDrivers(StorageDrivers { drivers_json })).await.unwrap();
    }

    /// Acknowledges all volumes as in use, whatever the node has reported.
    pub(super) async fn acknowledge_storage(&self) {
        self.work.send(Work::StorageNoted(StorageNoted { generation: u64::MAX })).await.unwrap();
    }

    pub(super) async fn remove_volume(&self, name: &str) {
        let volume = RemoveVolume { name: name.to_owned(), uid: String::new() };
        self.work.send(Work::RemoveVolume(volume)).await.unwrap();
    }

    pub(super) async fn remove(&self, uid: &str) {
        let removed = PodRemoved { uid: uid.to_owned(), ..PodRemoved::default() };
        self.work.send(Work::PodRemoved(removed)).await.unwrap();
    }

    /// Tells the pod manager that these are all the pods assigned to the node.
    pub(super) async fn set_assigned_pods(&self, uids: &[&str]) {
        let pods: BTreeSet<String> = uids.iter().map(|uid| (*uid).to_owned()).collect();
        self.node.uplink.sync_progress().received(self.revision);
        self.work.send(Work::Synced { revision: self.revision, pods }).await.unwrap();
    }

    /// Waits until a pod's observed state satisfies `condition`.
    pub(super) async fn until(&self, uid: &str, description: &str, condition: impl Fn(&Observed) -> bool) -> Observed {
        let found = tokio::time::timeout(TEST_TIMEOUT, self.find(uid, condition));
        found.await.unwrap_or_else(|_| {
            let observed = self.pods.view(uid).map(|view| view.observed.borrow().clone());
            panic!("timed out after {TEST_TIMEOUT:?} waiting until {description}; observed state: {observed:#?}")
        })
    }

    async fn find(&self, uid: &str, condition: impl Fn(&Observed) -> bool) -> Observed {
        loop {
            let Some(view) = self.pods.view(uid) else {
                tokio::task::yield_now().await;
                continue;
            };
            let mut observed = view.observed;
            if let Ok(found) = observed.wait_for(&condition).await {
                return found.clone();
            }
        }
    }

    /// Waits for a Warning event, and returns its message. Earlier events are discarded.
    pub(super) async fn until_warning(&self, reason: &str) -> String {
        let warning = async || {
            let mut events = self.node.uplink.take_events().into_iter();
            let event = events.find(|event| event.reason == reason && event.r#type == "Warning");
            event.ok_or_else(|| wait::reason("no such warning"))
        };
        wait::until_async(reason, TEST_TIMEOUT, warning).await.unwrap().message
    }

    pub(super) async fn until_removed(&self, uid: &str) {
        assert!(
            wait::becomes_true_async(TEST_TIMEOUT, || self.pods.view(uid).is_none()).await,
            "the pod {uid} is removed"
        );
    }

    pub(super) fn status(&self, uid: &str) -> PodStatus {
        let view = self.pods.view(uid).expect("the pod exists");
        let (desired, observed) = (view.desired.borrow().clone(), view.observed.borrow().clone());
        xebec_node_plan::pod::status::status(
            &desired,
            &observed,
            None,
            [10, 0, 0, 1].into(),
            xebec_node_host::clock::now(),
        )
    }

    /// Opens a stream as a master would, and returns its input and output.
    pub(super) fn stream(&self, open: OpenStream) -> (mpsc::Sender<StreamFrame>, mpsc::Receiver<StreamFrame>) {
        let (output, from_node) = mpsc::channel(16);
        let (to_node, input) = mpsc::channel(16);
        let streams = Streams::from_parts(
            self.node.runtime.clone(),
            self.node.logs.clone(),
            self.node.layout.clone(),
            self.pods.clone(),
        );
        tokio::spawn(async move { streams.serve_on(open, StreamConnection { output, input }).await });
        (to_node, from_node)
    }
}

/// Returns a configuration that contacts no registry, unless the test has written one into the file.
fn no_registries(data_dir: &Path) -> RegistryFiles {
    let registries = data_dir.join("registries.yaml");
    if !registries.exists() {
        std::fs::write(&registries, "mirrors: {'*': {}}\n").unwrap();
    }
    RegistryFiles {
        registries,
        hosts: data_dir.join("certs.d"),
        credentials: data_dir.join("config.json"),
        default_endpoint: false,
        providers: None,
    }
}

pub(super) fn pod(uid: &str, spec: &Value) -> Pod {
    let value = json!({"metadata": {"name": uid, "namespace": "shop", "uid": uid}, "spec": spec});
    serde_json::from_value(value).unwrap()
}

pub(super) fn deleted(pod: &Pod, grace: i64) -> Pod {
    let mut pod = pod.clone();
    pod.metadata.deletion_timestamp = Some(xebec_node_host::clock::now().time());
    pod.metadata.deletion_grace_period_seconds = Some(grace);
    pod
}
