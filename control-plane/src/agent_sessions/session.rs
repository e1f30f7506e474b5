//! One agent's session: reads the agent's messages and dispatches them.
//!
//! Reading never blocks on store writes or on the request threads. Reports are passed to writers on those threads,
//! which retain only the latest of each.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::{Status, Streaming};
use xebec_model::networking::family::Family;
use xebec_proto::session::{DEAD_TIMEOUT, HeartbeatInterval};
use xebec_proto::task;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::{Heartbeat, Hello, NodeUp, Subscribe, Welcome, node_down};

use super::caller::Caller;
use super::hub::HubState;
use super::keep_alive;
use super::liveness::ReportedCertificate;
use super::outbox::Outbox;
use super::projector::Command;
use super::reports::{HelloNode, ReportWriters, ReportedNodeStatus, Reporter};
use super::sessions::EndpointsFormat;

/// How long a subscription waits for this master to have quorum. The agent tries another master after about the same
/// time.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(8);
const BARRIER_RETRY: Duration = Duration::from_millis(100);
/// No node runs this many pods.
const MAX_REPORTED_PODS: usize = 4096;

/// An established session. Dropping it stops all its tasks.
pub(super) struct Session {
    shared: Arc<HubState>,
    caller: Caller,
    node: String,
    id: u64,
    hello: HelloNode,
    outbox: Outbox,
    node_changed: Arc<Notify>,
    interval: HeartbeatInterval,
    /// Notified on each heartbeat.
    heartbeats: Arc<Notify>,
    /// Present once the agent has subscribed.
    reports: Option<ReportWriters>,
    subscribing: Option<JoinHandle<()>>,
    reported: ReportedNodeStatus,
}

impl Session {
    /// Registers the session and sends the Welcome message.
    pub(super) fn start(
        shared: Arc<HubState>,
        caller: Caller,
        hello: Hello,
        outbox: Outbox,
    ) -> Result<Session, Status> {
        let node = hello.node_name.clone();
        let interval = if hello.takes_heartbeat_interval {
            shared.config.heartbeat_interval
        } else {
            HeartbeatInterval::default()
        };
        let hello = HelloNode::parse(&hello).map_err(Status::invalid_argument)?;
        let hello = hello.for_families(&shared.config.cluster_cidr);
        let node_changed = Arc::new(Notify::new());
        // Hold the borrow until the session is registered, so that it misses no CA broadcast and each one follows the
        // Welcome.
        let trusted_cas = shared.trusted_cas.borrow();
        let cas_message = trusted_cas.clone().map(node_down::Message::TrustedAuthorities);
        outbox.send([node_down::Message::Welcome(welcome(&shared, interval))].into_iter().chain(cas_message).collect());
        let id = shared.sessions.register(&node, caller.clone(), outbox.clone(), node_changed.clone());
        drop(trusted_cas);
        shared.liveness.connected(&node, id, Instant::now());
        tracing::info!(node, id, "node agent connected");
        let (heartbeats, reports, subscribing, reported) = Default::default();
        Ok(Session {
            shared,
            caller,
            node,
            id,
            hello,
            outbox,
            node_changed,
            interval,
            heartbeats,
            reports,
            subscribing,
            reported,
        })
    }

    /// Reads until the agent disconnects or times out, or the session is closed. Sends keep-alives meanwhile.
    pub(super) async fn run(mut self, inbound: Streaming<NodeUp>) {
        let (masters, last_progress) = (self.shared.masters.clone(), self.shared.last_request_progress.subscribe());
        let keep_alives = keep_alive::send_keep_alives(
            masters,
            last_progress,
            (self.heartbeats.clone(), self.interval),
            self.outbox.clone(),
        );
        tokio::select! {
            () = self.read(inbound) => {}
            never = keep_alives => match never {},
        }
    }

    async fn read(&mut self, mut inbound: Streaming<NodeUp>) {
        let (shared, node, id) = (self.shared.clone(), self.node.clone(), self.id);
        let (outbox, late) = (self.outbox.clone(), || shared.liveness.mark_late(&node, id));
        let mut ended = pin!(outbox.ended());
        loop {
            let message = tokio::select! {
                message = next(&mut inbound, self.interval, &late) => message,
                () = &mut ended => return,
            };
            let Some(Ok(Some(NodeUp { message }))) = message else { return };
            self.shared.liveness.mark_seen(&self.node, Instant::now());
            if let Some(message) = message {
                self.dispatch(message);
            }
        }
    }

    fn dispatch(&mut self, message: Message) {
        match message {
            Message::Hello(_) => tracing::debug!(node = self.node, "ignoring duplicate Hello"),
            Message::Heartbeat(heartbeat) => self.heartbeat(heartbeat),
            Message::Subscribe(request) => self.subscribe(request),
            Message::NetworkApplied(applied) => self.shared.liveness.set_applied(&self.node, applied.generation),
            report => {
                if let Some(reports) = &self.reports {
                    reports.submit(report);
                }
            }
        }
    }

    fn heartbeat(&mut self, heartbeat: Heartbeat) {
        self.heartbeats.notify_one();
        match self.reported.apply_heartbeat(&heartbeat) {
            Ok(false) => {}
            Ok(true) => self.reports.iter().for_each(|reports| reports.node(self.reported.clone())),
            Err(error) => tracing::warn!(node = self.node, %error, "cannot parse the node status in a heartbeat"),
        }
        if let Some(certificate) = heartbeat.certificate.as_ref().and_then(ReportedCertificate::read) {
            self.shared.liveness.set_certificate(&self.node, certificate);
        }
        if let Some(shared) = &heartbeat.shared_images {
            self.shared.images.set(&self.node, self.id, shared);
        }
        if let Some(mut usage) = heartbeat.usage {
            usage.pods.truncate(MAX_REPORTED_PODS);
            usage.pods.shrink_to_fit();
            self.shared.liveness.set_usage(&self.node, usage, Instant::now());
        }
    }

    fn subscribe(&mut self, request: Subscribe) {
        let runtime = self.shared.request_runtime.clone();
        // Tasks spawned below run on the request runtime.
        let _entered = runtime.enter();
        let (shared, user, node) = (self.shared.clone(), self.caller.user.clone(), self.node.clone());
        let reporter =
            Reporter { shared, user, certificate: self.caller.certificate.clone(), node, outbox: self.outbox.clone() };
        let reports = ReportWriters::start(reporter, self.hello.clone(), self.node_changed.clone());
        reports.node(self.reported.clone());
        self.reports = Some(reports);
        let (shared, node, id) = (self.shared.clone(), self.node.clone(), self.id);
        let outbox = self.outbox.clone();
        let before = self.subscribing.replace(task::spawn(async move {
            if !subscribe(&shared, &node, id, request).await {
                outbox.close();
            }
        }));
        before.iter().for_each(JoinHandle::abort);
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.subscribing.iter().for_each(JoinHandle::abort);
        self.outbox.close();
        self.shared.sessions.end(&self.node, self.id);
        self.shared.liveness.disconnected(&self.node, self.id, Instant::now());
        self.shared.images.forget(&self.node, self.id);
        tracing::info!(node = self.node, id = self.id, "node agent disconnected");
    }
}

/// Returns the agent's next message, or `None` on timeout. Calls `late` when the message is overdue, before the
/// timeout.
async fn next(
    inbound: &mut Streaming<NodeUp>,
    interval: HeartbeatInterval,
    late: impl Fn(),
) -> Option<Result<Option<NodeUp>, Status>> {
    if let Some(received) = interval.next(inbound, || interval.late_timeout()).await {
        return Some(received);
    }
    late();
    interval.next(inbound, || DEAD_TIMEOUT.saturating_sub(interval.late_timeout())).await
}

/// Waits for a read barrier, so that this master has every write that any master acknowledged, then requests a full
/// sync.
async fn subscribe(shared: &HubState, node: &str, session: u64, request: Subscribe) -> bool {
    let last_revision = request.last_revision;
    let deadline = Instant::now() + SUBSCRIBE_TIMEOUT;
    let revision = loop {
        match shared.registry.read_barrier(deadline).await {
            Ok(revision) => break revision,
            Err(_) if Instant::now() >= deadline => return false,
            Err(_) => tokio::time::sleep(BARRIER_RETRY).await,
        }
    };
    if last_revision > revision {
        tracing::warn!(
            node,
            last_revision,
            revision,
            "the node has seen a newer revision than the cluster has; the cluster may have been restored from \
             a backup"
        );
    }
    let endpoints = if request.takes_endpoints_change { EndpointsFormat::Delta } else { EndpointsFormat::WholeService };
    let command = Command::Subscribe { node: node.to_owned(), session, endpoints };
    let sent = tokio::time::timeout_at(deadline, shared.commands.send(command)).await;
    matches!(sent, Ok(Ok(())))
}

fn welcome(shared: &HubState, interval: HeartbeatInterval) -> Welcome {
    let config = &shared.config;
    Welcome {
        master_name: config.master_name.clone(),
        cluster_id: config.cluster_id.clone(),
        supersedes: config.supersedes.clone(),
        masters: shared.masters.borrow().clone(),
        cluster_cidr: config.cluster_cidr.text(Family::V4),
        service_cidr: config.service_cidr.text(Family::V4),
        cluster_cidr_v6: config.cluster_cidr.text(Family::V6),
        service_cidr_v6: config.service_cidr.text(Family::V6),
        heartbeat_millis: interval.millis(),
    }
}
