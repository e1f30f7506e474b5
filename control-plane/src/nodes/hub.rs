//! All nodes of the cluster, as this master sees them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use xebec_api::Status;
use xebec_api::family::Cidrs;
use xebec_api::kinds::NODE;
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::v1::node_down::Message;
use xebec_proto::v1::{HeardNodes, OpenStream, RenewCertificate, TrustedAuthorities, UsageWanted};

use super::images::Images;
use super::liveness::{HeldCertificate, Liveness, NodeLiveness, NodeReport, NodeUsageReport};
use super::outbox::Outbox;
use super::projector::{Command, Projector};
use super::service::NodesService;
use super::sessions::Sessions;
use super::streams::PendingStreams;
use super::{NodeStream, NodeStreams, keep_alive, quorum};
use crate::registry::Registry;
use crate::throttle::Throttle;

/// Commands to the projector that wait; askers wait for a place.
const COMMANDS: usize = 64;
/// So long after its start a master waits for a node without a session: agents dial again after 3 s at most, and may take 5 s for it.
const ARRIVAL: Duration = Duration::from_secs(8);

/// What agents are told of this master and its cluster.
#[derive(Debug, Clone)]
pub struct NodeHubConfig {
    /// This master.
    pub master_name: String,
    /// The cluster.
    pub cluster_id: String,
    /// The clusters that it was restored or recovered from.
    pub supersedes: Vec<String>,
    /// The pods' addresses.
    pub cluster_cidr: Cidrs,
    /// The services' addresses.
    pub service_cidr: Cidrs,
    /// How often nodes are to say that they live.
    pub heartbeat_interval: HeartbeatInterval,
}

/// What the tasks of the hub and its sessions share.
pub(super) struct Shared {
    pub(super) registry: Registry,
    pub(super) config: NodeHubConfig,
    pub(super) masters: watch::Receiver<Vec<String>>,
    pub(super) liveness: Liveness,
    pub(super) images: Images,
    pub(super) sessions: Sessions,
    pub(super) waiting: PendingStreams,
    pub(super) commands: mpsc::Sender<Command>,
    /// By whom nodes are to know masters; `None`: nobody has said it yet.
    pub(super) authorities: watch::Sender<Option<TrustedAuthorities>>,
    /// The threads of requests. Sessions are on others, and have done there what may be late.
    pub(super) requests: Handle,
    /// When these threads were last known to work.
    pub(super) at_work: watch::Sender<Instant>,
    /// For writes of what nodes report of their pods.
    pub(super) pod_writes: Throttle,
    /// For those of all else, which do not wait behind thousands of pods.
    pub(super) node_writes: Throttle,
}

/// The sessions of this master with the node agents. A clone is another handle; the last one that goes stops the hub.
#[derive(Clone)]
pub struct NodeHub {
    shared: Arc<Shared>,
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
    /// Starts the hub's tasks on the current runtime, that of requests. `masters` are the API addresses of all masters, `host:port`.
    pub fn new(registry: Registry, masters: watch::Receiver<Vec<String>>, config: NodeHubConfig) -> NodeHub {
        let (commands, receiver) = mpsc::channel(COMMANDS);
        let (images, sessions, waiting, authorities) = Default::default();
        let liveness = Liveness::new(config.heartbeat_interval);
        let shared = Arc::new(Shared {
            registry,
            config,
            masters,
            liveness,
            images,
            sessions,
            waiting,
            commands,
            authorities,
            requests: Handle::current(),
            at_work: watch::Sender::new(Instant::now()),
            pod_writes: Throttle::default(),
            node_writes: Throttle::default(),
        });
        let tasks = vec![
            tokio::spawn(Projector::new(shared.clone()).run(receiver)),
            tokio::spawn(keep_alive::note(shared.clone())),
            tokio::spawn(quorum::watch(shared.clone())),
        ];
        NodeHub { shared, started: Instant::now(), _tasks: Arc::new(Tasks(tasks)) }
    }

    /// The gRPC service that agents call. Requests need an `Arc<User>` among their extensions.
    pub fn service(&self) -> NodesService {
        NodesService::new(self.shared.clone())
    }

    /// When each node was last heard, by this master or by another that reported it.
    pub fn liveness(&self) -> Vec<NodeLiveness> {
        self.shared.liveness.list()
    }

    /// How long ago this master itself heard a node; `None` if it never has.
    pub(crate) fn silence(&self, node: &str) -> Option<Duration> {
        self.shared.liveness.silence(node, Instant::now())
    }

    /// How many of the registered nodes this master hears.
    pub(crate) fn heard_nodes(&self) -> HeardNodes {
        let count = |nodes: usize| u32::try_from(nodes).unwrap_or(u32::MAX);
        let nodes = self.shared.registry.cache().list(&NODE, None);
        let late = self.shared.config.heartbeat_interval.late();
        let heard = nodes.iter().filter(|node| self.silence(&node.object.meta().name).is_some_and(|time| time < late));
        let master = self.shared.config.master_name.clone();
        HeardNodes { master, heard: count(heard.count()), registered: count(nodes.len()) }
    }

    /// The registered nodes whose heartbeat is overdue at this master. What was relayed of all others is dropped.
    pub(crate) fn overdue_nodes(&self) -> BTreeSet<String> {
        let nodes = self.shared.registry.cache().list(&NODE, None);
        let due = self.shared.config.heartbeat_interval.look();
        let names = nodes.iter().map(|node| &node.object.meta().name);
        let overdue: BTreeSet<String> =
            names.filter(|node| self.silence(node).is_none_or(|time| time > due)).cloned().collect();
        self.shared.liveness.retain_relayed(|node| overdue.contains(node));
        overdue
    }

    /// Another master heard the node this long ago.
    pub(crate) fn relay(&self, node: &str, silence: Duration) {
        if let Some(at) = Instant::now().checked_sub(silence) {
            self.shared.liveness.relay(node, at);
        }
    }

    /// Moves when a node connects, leaves, or is heard again after a silence.
    pub fn changed(&self) -> watch::Receiver<u64> {
        self.shared.liveness.changed()
    }

    /// What this master knows of a node by the node's own word.
    pub fn report(&self, node: &str) -> Option<NodeReport> {
        self.shared.liveness.report(node, Instant::now())
    }

    /// The same for who wants to know this of its usage in detail. The node hears of it, and tells it from its next report on.
    pub fn report_in_detail(&self, node: &str, wanted: UsageWanted) -> Option<NodeReport> {
        if self.shared.liveness.want_usage(node, wanted, Instant::now())
            && let Some(outbox) = self.shared.sessions.outbox(node)
        {
            outbox.send(vec![Message::UsageWanted(wanted)]);
        }
        self.report(node)
    }

    /// The certificate that a node said it has. Agents of older releases say nothing of it.
    pub fn certificate(&self, node: &str) -> Option<HeldCertificate> {
        self.shared.liveness.certificate(node)
    }

    /// Has a node renew its certificate. Whether it is connected; it says when it has done so.
    pub fn renew_certificate(&self, node: &str) -> bool {
        let outbox = self.shared.sessions.outbox(node);
        outbox.iter().for_each(|outbox| outbox.send(vec![Message::RenewCertificate(RenewCertificate {})]));
        outbox.is_some()
    }

    /// Tells all nodes by which authorities they are to know masters, and later those that come.
    pub fn tell_authorities(&self, told: TrustedAuthorities) {
        self.shared.authorities.send_replace(Some(told.clone()));
        self.shared.sessions.tell_all(&Message::TrustedAuthorities(told));
    }

    /// What the nodes said that they and their pods use.
    pub fn usage(&self) -> Vec<NodeUsageReport> {
        self.shared.liveness.usage(Instant::now())
    }

    /// The way to a node. A master that has just started serves users before the agents are back.
    async fn outbox(&self, node: &str, deadline: Instant) -> Result<Outbox, Status> {
        let (mut changed, end) = (self.changed(), deadline.min(self.started + ARRIVAL));
        loop {
            if let Some(outbox) = self.shared.sessions.outbox(node) {
                return Ok(outbox);
            }
            if Instant::now() >= end || tokio::time::timeout_at(end, changed.changed()).await.is_err() {
                return Err(Status::service_unavailable(format!("node {node} has no session with this master")));
            }
        }
    }
}

#[async_trait]
impl NodeStreams for NodeHub {
    async fn open(&self, node: &str, mut open: OpenStream, deadline: Instant) -> Result<NodeStream, Status> {
        let outbox = self.outbox(node, deadline).await?;
        open.stream_id = uuid::Uuid::new_v4().to_string();
        let (mut request, stream) = self.shared.waiting.ask(node, &open.stream_id);
        outbox.send(vec![Message::OpenStream(open)]);
        match tokio::time::timeout_at(deadline, &mut request.dialled).await {
            Ok(Ok(())) => Ok(stream),
            Ok(Err(_)) | Err(_) => Err(Status::timeout(format!("node {node} did not open the stream in time"))),
        }
    }
}
