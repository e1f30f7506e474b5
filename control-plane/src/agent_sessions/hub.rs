//! The node hub: this master's view of all nodes, and its sessions with their agents.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use xebec_apiserver::outbound::NodeReport;
use xebec_apiserver::registry::Registry;
use xebec_kinds::kinds::NODE;
use xebec_model::Status;
use xebec_model::networking::family::Cidrs;
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::task;
use xebec_proto::v1::node_down::Message;
use xebec_proto::v1::{
    HeardNodes, NodeUsage, OpenStream, RenewCertificate, TrustedAuthorities, UsageWanted, open_stream,
};

use super::images::ImagePeers;
use super::liveness::{Liveness, NodeLiveness, NodeUsageReport, ReportedCertificate};
use super::outbox::Outbox;
use super::projector::{Command, Projector};
use super::service::NodesService;
use super::sessions::Sessions;
use super::streams::PendingStreams;
use super::{NodeStream, NodeStreams, keep_alive, quorum};
use crate::throttle::Throttle;
use crate::warnings::Warnings;

/// Capacity of the projector's command queue. Senders wait when it is full.
const COMMAND_QUEUE_CAPACITY: usize = 64;
/// How long after startup, or after a session has ended, a master waits for a node that has no session. Agents
/// reconnect after at most 3 s, and connecting may take 5 s.
const RECONNECT_GRACE: Duration = Duration::from_secs(8);
/// An agent dials once for each request and gives up after this time, even if its session survives.
const STREAM_RESEND_INTERVAL: Duration = Duration::from_secs(5);

/// Information about this master and its cluster that is sent to agents.
#[derive(Debug, Clone)]
pub struct NodeHubConfig {
    pub master_name: String,
    pub cluster_id: String,
    /// Ids of the clusters that this cluster was restored or recovered from.
    pub supersedes: Vec<String>,
    pub cluster_cidr: Cidrs,
    pub service_cidr: Cidrs,
    pub heartbeat_interval: HeartbeatInterval,
}

/// State shared by the hub's tasks and its sessions.
pub(super) struct HubState {
    pub(super) registry: Registry,
    pub(super) config: NodeHubConfig,
    pub(super) masters: watch::Receiver<Vec<String>>,
    pub(super) liveness: Liveness,
    pub(super) images: ImagePeers,
    pub(super) sessions: Sessions,
    pub(super) pending_streams: PendingStreams,
    pub(super) commands: mpsc::Sender<Command>,
    /// The CAs that nodes must use to verify masters. `None` until they are first set.
    pub(super) trusted_cas: watch::Sender<Option<TrustedAuthorities>>,
    /// The runtime that serves API requests. Sessions run on other threads, and hand work that can tolerate delay to
    /// this runtime.
    pub(super) request_runtime: Handle,
    /// When the request threads were last seen to make progress.
    pub(super) last_request_progress: watch::Sender<Instant>,
    /// Limits writes of the pod status that nodes report.
    pub(super) pod_writes: Throttle,
    /// Limits all other writes of node reports, so that they do not queue behind thousands of pods.
    pub(super) node_writes: Throttle,
    pub(super) warnings: Warnings,
}

/// This master's sessions with the node agents. Clones are handles to the same hub, which stops when the last one is
/// dropped.
#[derive(Clone)]
pub struct NodeHub {
    shared: Arc<HubState>,
    started: Instant,
    _tasks: Arc<Tasks>,
}

struct Tasks(Vec<JoinHandle<()>>);

impl Drop for Tasks {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

impl NodeHub {
    /// Starts the hub's tasks on the current runtime, which must be the request runtime. `masters` are the API
    /// addresses of all masters, as `host:port`.
    pub fn new(registry: Registry, masters: watch::Receiver<Vec<String>>, config: NodeHubConfig) -> NodeHub {
        let log_only = Warnings::new(registry.cache().clone(), drop);
        Self::with_warnings(registry, masters, config, log_only)
    }

    pub(crate) fn with_warnings(
        registry: Registry,
        masters: watch::Receiver<Vec<String>>,
        config: NodeHubConfig,
        warnings: Warnings,
    ) -> NodeHub {
        let (commands, receiver) = mpsc::channel(COMMAND_QUEUE_CAPACITY);
        let (images, sessions, pending_streams, trusted_cas) = Default::default();
        let liveness = Liveness::new(config.heartbeat_interval);
        let shared = Arc::new(HubState {
            registry,
            config,
            masters,
            liveness,
            images,
            sessions,
            pending_streams,
            commands,
            trusted_cas,
            request_runtime: Handle::current(),
            last_request_progress: watch::Sender::new(Instant::now()),
            pod_writes: Throttle::default(),
            node_writes: Throttle::default(),
            warnings,
        });
        let tasks = vec![
            task::spawn(Projector::new(shared.clone()).run(receiver)),
            task::spawn(keep_alive::record_progress(shared.clone())),
            task::spawn(quorum::watch(shared.clone())),
        ];
        NodeHub { shared, started: Instant::now(), _tasks: Arc::new(Tasks(tasks)) }
    }

    pub(crate) fn warnings(&self) -> &Warnings {
        &self.shared.warnings
    }

    /// Whether all connected nodes have programmed the network change at this revision.
    pub(crate) fn is_applied_by_all(&self, revision: u64) -> bool {
        self.shared.liveness.applied_by_all() >= revision
    }

    /// The gRPC service that agents call. Requests need an `Arc<User>` among their extensions.
    pub fn service(&self) -> NodesService {
        NodesService::new(self.shared.clone())
    }

    /// Returns when each node was last seen, by this master or by another that relayed it.
    pub fn liveness(&self) -> Vec<NodeLiveness> {
        self.shared.liveness.list()
    }

    /// Returns the time since this master last received a message from a node, or `None` if it never has.
    pub(crate) fn heartbeat_age(&self, node: &str) -> Option<Duration> {
        self.shared.liveness.heartbeat_age(node, Instant::now())
    }

    /// Counts the registered nodes, and those whose heartbeats reach this master on time.
    pub(crate) fn live_node_counts(&self) -> HeardNodes {
        let count = |nodes: usize| u32::try_from(nodes).unwrap_or(u32::MAX);
        let nodes = self.shared.registry.cache().list(&NODE, None);
        let late = self.shared.config.heartbeat_interval.late_timeout();
        let live =
            nodes.iter().filter(|node| self.heartbeat_age(&node.object.meta().name).is_some_and(|time| time < late));
        let master = self.shared.config.master_name.clone();
        HeardNodes { master, heard: count(live.count()), registered: count(nodes.len()) }
    }

    /// Returns the registered nodes whose heartbeat is overdue at this master. Drops the relayed heartbeats of all
    /// other nodes.
    pub(crate) fn overdue_nodes(&self) -> BTreeSet<String> {
        let nodes = self.shared.registry.cache().list(&NODE, None);
        let due = self.shared.config.heartbeat_interval.poll_timeout();
        let names = nodes.iter().map(|node| &node.object.meta().name);
        let overdue: BTreeSet<String> =
            names.filter(|node| self.heartbeat_age(node).is_none_or(|time| time > due)).cloned().collect();
        self.shared.liveness.retain_relayed(|node| overdue.contains(node));
        overdue
    }

    /// Records that another master received a heartbeat from the node this long ago.
    pub(crate) fn relay(&self, node: &str, heartbeat_age: Duration) {
        if let Some(at) = Instant::now().checked_sub(heartbeat_age) {
            self.shared.liveness.relay(node, at);
        }
    }

    /// Notifies when a node connects, disconnects, or resumes its heartbeats.
    pub fn changed(&self) -> watch::Receiver<u64> {
        self.shared.liveness.changed()
    }

    /// Returns a node's connection state and its latest reported usage.
    pub fn report(&self, node: &str) -> Option<NodeReport> {
        let mut report = self.shared.liveness.report(node, Instant::now())?;
        if let Some((usage, _)) = &mut report.usage {
            self.retain_bound_pods(node, usage);
        }
        Some(report)
    }

    /// Drops the usage of pods that are not bound to the node. Most reports are never read, so this is not done when
    /// they arrive.
    fn retain_bound_pods(&self, node: &str, usage: &mut NodeUsage) {
        let bound = self.shared.registry.cache().pods_on_node(node);
        let metas = bound.iter().map(|stored| stored.object.meta());
        let bound_pods: BTreeSet<(&str, &str)> =
            metas.map(|meta| (meta.namespace.as_deref().unwrap_or_default(), meta.name.as_str())).collect();
        usage.pods.retain(|pod| bound_pods.contains(&(pod.namespace.as_str(), pod.name.as_str())));
    }

    /// Like `report`, but also requests detailed usage from the node, which includes it from its next report on.
    pub fn report_in_detail(&self, node: &str, detail: UsageWanted) -> Option<NodeReport> {
        if self.shared.liveness.request_usage(node, detail, Instant::now())
            && let Some(outbox) = self.shared.sessions.outbox(node)
        {
            outbox.send(vec![Message::UsageWanted(detail)]);
        }
        self.report(node)
    }

    /// Returns the certificate that a node last reported. Agents of older releases report none.
    pub fn certificate(&self, node: &str) -> Option<ReportedCertificate> {
        self.shared.liveness.certificate(node)
    }

    /// Requests that a node renews its certificate. Returns whether the node is connected; it reports the new
    /// certificate later.
    pub fn renew_certificate(&self, node: &str) -> bool {
        let outbox = self.shared.sessions.outbox(node);
        outbox.iter().for_each(|outbox| outbox.send(vec![Message::RenewCertificate(RenewCertificate {})]));
        outbox.is_some()
    }

    /// Sends the CAs for verifying masters to all nodes, including those that connect later.
    pub fn set_trusted_cas(&self, cas: TrustedAuthorities) {
        self.shared.trusted_cas.send_replace(Some(cas.clone()));
        self.shared.sessions.send_to_all(&Message::TrustedAuthorities(cas));
    }

    /// Returns the latest reported resource usage of all nodes and their pods.
    pub fn usage(&self) -> Vec<NodeUsageReport> {
        let mut reports = self.shared.liveness.usage(Instant::now());
        for report in &mut reports {
            self.retain_bound_pods(&report.node, &mut report.usage);
        }
        reports
    }

    /// Returns until when a new stream waits for a node that has no session. A master serves users before the agents
    /// have connected, and while one replaces its session.
    fn reconnect_deadline(&self, node: &str, open: &OpenStream) -> Instant {
        let last_connected = match open.kind {
            // The caller of a webhook or an aggregated API can try an endpoint on another node instead.
            Some(open_stream::Kind::Dial(_)) => None,
            _ => self.shared.liveness.last_connected(node, Instant::now()),
        };
        last_connected.unwrap_or(self.started) + RECONNECT_GRACE
    }

    /// Returns the outbox of a node's live session, waiting for one until `deadline`.
    async fn outbox(&self, node: &str, deadline: Instant) -> Option<Outbox> {
        let mut changed = self.changed();
        loop {
            if let Some(outbox) = self.shared.sessions.outbox(node).filter(|outbox| !outbox.has_ended()) {
                return Some(outbox);
            }
            if Instant::now() >= deadline || tokio::time::timeout_at(deadline, changed.changed()).await.is_err() {
                return None;
            }
        }
    }

    /// Requests a stream periodically and on each new session, because the request or the agent's dial can be lost. No
    /// command runs twice: an agent starts it only after its dial is accepted, and a stream id is accepted once.
    async fn request_stream(&self, node: &str, open: &OpenStream, deadline: Instant) {
        while let Some(outbox) = self.outbox(node, deadline).await {
            outbox.send(vec![Message::OpenStream(open.clone())]);
            tokio::select! {
                () = outbox.ended() => {}
                () = tokio::time::sleep(STREAM_RESEND_INTERVAL) => {}
                () = tokio::time::sleep_until(deadline) => return,
            }
        }
    }
}

#[async_trait]
impl NodeStreams for NodeHub {
    async fn open(&self, node: &str, mut open: OpenStream, deadline: Instant) -> Result<NodeStream, Status> {
        if self.outbox(node, deadline.min(self.reconnect_deadline(node, &open))).await.is_none() {
            return Err(Status::service_unavailable(format!("node {node} has no session with this master")));
        }
        open.stream_id = uuid::Uuid::new_v4().to_string();
        let (mut request, stream) = self.shared.pending_streams.register(node, &open.stream_id);
        tokio::select! {
            biased;
            Ok(()) = &mut request.dialled => Ok(stream),
            () = self.request_stream(node, &open, deadline) => {
                Err(Status::timeout(format!("node {node} did not open the stream in time")))
            }
        }
    }
}
