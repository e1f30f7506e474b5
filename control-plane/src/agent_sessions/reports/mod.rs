//! Writes the reports of a subscribed agent through the registry, with that node's identity.
//!
//! Each session has seven writers, so that none blocks another: pod status (several pods at once, the latest report of
//! each), the Node object, events, removed or expanded volumes, CSI drivers, device drivers, and mirror pods. A write
//! that fails because there is no leader is retried until it succeeds or the session ends; the agent then reports
//! everything again to the next master.

mod event;
mod event_writer;
mod mirror_writer;
mod node;
mod node_writer;
mod pod;
mod pod_writer;
mod retry;
mod slice_writer;
mod storage_writer;
mod volume_writer;

use std::sync::Arc;
use std::time::Duration;

pub(super) use node::{HelloNode, ReportedNodeStatus};
use pod_writer::{PodReport, PodReports};
use serde_json::Value;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use volume_writer::VolumeReport;
use xebec_apiserver::authn::User;
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_apiserver::registry::{RequestContext, Stored, Target};
use xebec_kinds::Kind;
use xebec_model::Status;
use xebec_model::node::Readiness;
use xebec_proto::task;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::{GoneDrivers, NodeEvent, NodeStorage, StaticPods};

use super::hub::HubState;
use super::outbox::Outbox;
use super::projector::Command;

/// The field manager of node reports, as in Kubernetes.
const FIELD_MANAGER: &str = "kubelet";
/// Timeout of one write attempt, excluding its webhooks.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// Capacity of the event queue. Further events are dropped.
const EVENT_QUEUE_CAPACITY: usize = 128;
/// Capacity of the volume report queue. Further reports are dropped, and the node later gets the request again.
const VOLUME_QUEUE_CAPACITY: usize = 1024;

/// The node on whose behalf reports are written.
#[derive(Clone)]
pub(super) struct Reporter {
    pub(super) shared: Arc<HubState>,
    pub(super) user: Arc<User>,
    pub(super) certificate: Option<Arc<ClientCertificate>>,
    pub(super) node: String,
    pub(super) outbox: Outbox,
}

impl Reporter {
    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + ATTEMPT_TIMEOUT)
    }

    fn cached(&self, kind: &Kind, namespace: Option<&str>, name: &str) -> Option<Stored> {
        self.shared.registry.cache().get(kind, namespace, name)
    }

    /// Whether the leader has marked the node Unknown, although this master receives its heartbeats.
    fn is_marked_unknown(&self) -> bool {
        let node = self.cached(kind("Node"), None, &self.node);
        node.is_some_and(|node| node.object.node().is_some_and(|info| info.readiness == Readiness::Unknown))
    }

    /// Applies a JSON merge patch.
    async fn patch(&self, target: &Target, body: Value) -> Result<(), Status> {
        self.shared.registry.merge(&self.context(), target, body, FIELD_MANAGER).await
    }

    /// Acknowledges to the agent that its Node lists the volumes in use.
    async fn acknowledge_storage(&self, generation: u64) {
        let command = Command::StorageNoted { outbox: self.outbox.clone(), generation };
        // If the projector has stopped, so has the hub, and this session ends with it.
        drop(self.shared.commands.send(command).await);
    }

    fn now(&self) -> String {
        xebec_apiserver::registry::rfc3339(self.shared.registry.now())
    }
}

/// The writers of one session. They stop when this is dropped.
pub(super) struct ReportWriters {
    reporter: Reporter,
    pods: Arc<PodReports>,
    events: mpsc::Sender<NodeEvent>,
    reported: watch::Sender<ReportedNodeStatus>,
    volumes: mpsc::Sender<VolumeReport>,
    storage: watch::Sender<NodeStorage>,
    removed_drivers: watch::Sender<GoneDrivers>,
    static_pods: watch::Sender<StaticPods>,
    writers: [JoinHandle<()>; 7],
}

impl ReportWriters {
    /// Starts the writers; the node writer registers the node first.
    pub(super) fn start(reporter: Reporter, hello: HelloNode, node_changed: Arc<Notify>) -> ReportWriters {
        let pods = Arc::<PodReports>::default();
        let (events, event_reports) = mpsc::channel(EVENT_QUEUE_CAPACITY);
        let (reported, status_updates) = watch::channel(ReportedNodeStatus::default());
        let (volumes, volume_reports) = mpsc::channel(VOLUME_QUEUE_CAPACITY);
        let (storage, storage_updates) = watch::channel(NodeStorage::default());
        let (removed_drivers, driver_updates) = watch::channel(GoneDrivers::default());
        let (static_pods, static_pod_updates) = watch::channel(StaticPods::default());
        let writers = [
            task::spawn(pod_writer::run(reporter.clone(), pods.clone())),
            task::spawn(event_writer::run(reporter.clone(), event_reports)),
            task::spawn(node_writer::run(
                reporter.clone(),
                hello,
                status_updates,
                storage_updates.clone(),
                node_changed,
                pods.clone(),
            )),
            task::spawn(volume_writer::run(reporter.clone(), volume_reports)),
            task::spawn(storage_writer::run(reporter.clone(), storage_updates)),
            task::spawn(slice_writer::run(reporter.clone(), driver_updates)),
            task::spawn(mirror_writer::run(reporter.clone(), static_pod_updates)),
        ];
        ReportWriters { reporter, pods, events, reported, volumes, storage, removed_drivers, static_pods, writers }
    }

    /// Passes a report to its writer, without blocking.
    pub(super) fn submit(&self, report: Message) {
        match report {
            Message::PodStatus(status) => self.pods.put(&self.reporter, PodReport::Status(status)),
            Message::PodTerminated(ended) => self.pods.put(&self.reporter, PodReport::Terminated(ended)),
            Message::Event(event) => drop(self.events.try_send(event)),
            Message::VolumeRemoved(removed) => drop(self.volumes.try_send(VolumeReport::Removed(removed.name))),
            Message::VolumeGrown(grown) => drop(self.volumes.try_send(VolumeReport::Expanded(grown))),
            Message::Storage(storage) => drop(self.storage.send_replace(storage)),
            Message::GoneDrivers(drivers) => drop(self.removed_drivers.send_replace(drivers)),
            Message::StaticPods(pods) => drop(self.static_pods.send_replace(pods)),
            Message::Hello(_) | Message::Heartbeat(_) | Message::Subscribe(_) | Message::NetworkApplied(_) => {}
        }
    }

    /// Updates the status that the node reports for itself.
    pub(super) fn node(&self, reported: ReportedNodeStatus) {
        self.reported.send_replace(reported);
    }
}

impl Drop for ReportWriters {
    fn drop(&mut self) {
        self.writers.iter().for_each(JoinHandle::abort);
    }
}

fn kind(name: &str) -> &'static Kind {
    xebec_kinds::find_kind("", "v1", name).expect("the kind is in the core group")
}
