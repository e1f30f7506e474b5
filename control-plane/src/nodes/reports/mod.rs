//! What a subscribed agent reports, written through the registry as that node.
//!
//! Seven writers a session, so that none waits for another: pods (several at once, the newest report of each), the Node object,
//! events, volumes that are removed or have grown, drivers of storage and of devices, pods of the node's own files. A write that
//! fails for want of a leader is tried again until it succeeds or the session ends; the agent says everything again to the next master.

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

use serde_json::Value;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use xebec_api::node::Readiness;
use xebec_api::{Kind, Status};
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::{GoneDrivers, NodeEvent, NodeStorage, StaticPods};

use super::hub::Shared;
use super::outbox::Outbox;
use super::projector::Command;
use crate::authn::User;
use crate::registry::{RequestContext, Stored, Target};

pub(super) use node::{HelloNode, ReportedNodeStatus};
use pod_writer::{PodReport, PodReports};
use volume_writer::VolumeReport;

/// Who owns what nodes report, as Kubernetes names it.
const FIELD_MANAGER: &str = "kubelet";
/// Each attempt to write ends by then, apart from its webhooks; more follow.
const ATTEMPT: Duration = Duration::from_secs(3);
/// Events that wait; more are dropped.
const EVENTS: usize = 128;
/// Reports on volumes that wait. More are dropped: the node is asked again.
const VOLUMES: usize = 1024;

/// On whose behalf reports are written.
#[derive(Clone)]
pub(super) struct Reporter {
    pub(super) shared: Arc<Shared>,
    pub(super) user: Arc<User>,
    pub(super) node: String,
    /// The way to its agent.
    pub(super) outbox: Outbox,
}

impl Reporter {
    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + ATTEMPT)
    }

    fn cached(&self, kind: &Kind, namespace: Option<&str>, name: &str) -> Option<Stored> {
        self.shared.registry.cache().get(kind, namespace, name)
    }

    /// Whether the leader does not hear the node, which this master hears.
    fn is_doubted(&self) -> bool {
        let node = self.cached(kind("Node"), None, &self.node);
        node.is_some_and(|node| node.object.node().is_some_and(|facts| facts.readiness == Readiness::Unknown))
    }

    /// Applies a JSON merge patch.
    async fn patch(&self, target: &Target, body: Value) -> Result<(), Status> {
        self.shared.registry.merge(&self.context(), target, body, FIELD_MANAGER).await
    }

    /// Tells the agent that its Node says which volumes are in use.
    async fn note_storage(&self, generation: u64) {
        let command = Command::StorageNoted { outbox: self.outbox.clone(), generation };
        // Without a projector the hub has ended, and this with it.
        drop(self.shared.commands.send(command).await);
    }

    fn now(&self) -> String {
        crate::registry::rfc3339(self.shared.registry.now())
    }
}

/// The writers of one session. They stop when this is dropped.
pub(super) struct Reports {
    reporter: Reporter,
    pods: Arc<PodReports>,
    events: mpsc::Sender<NodeEvent>,
    reported: watch::Sender<ReportedNodeStatus>,
    volumes: mpsc::Sender<VolumeReport>,
    storage: watch::Sender<NodeStorage>,
    gone_drivers: watch::Sender<GoneDrivers>,
    static_pods: watch::Sender<StaticPods>,
    writers: [JoinHandle<()>; 7],
}

impl Reports {
    /// Starts the writers; the node writer registers the node first.
    pub(super) fn start(reporter: Reporter, hello: HelloNode, node_changed: Arc<Notify>) -> Reports {
        let pods = Arc::<PodReports>::default();
        let (events, event_reports) = mpsc::channel(EVENTS);
        let (reported, news) = watch::channel(ReportedNodeStatus::default());
        let (volumes, volume_reports) = mpsc::channel(VOLUMES);
        let (storage, storage_news) = watch::channel(NodeStorage::default());
        let (gone_drivers, told_drivers) = watch::channel(GoneDrivers::default());
        let (static_pods, told_pods) = watch::channel(StaticPods::default());
        let writers = [
            tokio::spawn(pod_writer::run(reporter.clone(), pods.clone())),
            tokio::spawn(event_writer::run(reporter.clone(), event_reports)),
            tokio::spawn(node_writer::run(
                reporter.clone(),
                hello,
                news,
                storage_news.clone(),
                node_changed,
                pods.clone(),
            )),
            tokio::spawn(volume_writer::run(reporter.clone(), volume_reports)),
            tokio::spawn(storage_writer::run(reporter.clone(), storage_news)),
            tokio::spawn(slice_writer::run(reporter.clone(), told_drivers)),
            tokio::spawn(mirror_writer::run(reporter.clone(), told_pods)),
        ];
        Reports { reporter, pods, events, reported, volumes, storage, gone_drivers, static_pods, writers }
    }

    /// Hands a report to its writer. That never waits.
    pub(super) fn take(&self, report: Message) {
        match report {
            Message::PodStatus(status) => self.pods.put(&self.reporter, PodReport::Status(status)),
            Message::PodTerminated(ended) => self.pods.put(&self.reporter, PodReport::Terminated(ended)),
            Message::Event(event) => drop(self.events.try_send(event)),
            Message::VolumeRemoved(removed) => drop(self.volumes.try_send(VolumeReport::Removed(removed.name))),
            Message::VolumeGrown(grown) => drop(self.volumes.try_send(VolumeReport::Grown(grown))),
            Message::Storage(storage) => drop(self.storage.send_replace(storage)),
            Message::GoneDrivers(drivers) => drop(self.gone_drivers.send_replace(drivers)),
            Message::StaticPods(pods) => drop(self.static_pods.send_replace(pods)),
            Message::Hello(_) | Message::Heartbeat(_) | Message::Subscribe(_) | Message::NetworkApplied(_) => {}
        }
    }

    /// What the node says of itself.
    pub(super) fn node(&self, reported: ReportedNodeStatus) {
        self.reported.send_replace(reported);
    }
}

impl Drop for Reports {
    fn drop(&mut self) {
        self.writers.iter().for_each(JoinHandle::abort);
    }
}

fn kind(name: &str) -> &'static Kind {
    xebec_api::find_kind("", "v1", name).expect("a kind of the core group")
}
