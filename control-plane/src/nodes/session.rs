//! One agent's session: reads what the agent says and hands it on.
//!
//! Reading never waits, neither for a write to the store nor for the threads of requests: reports go to writers there, which keep the
//! newest of each thing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::{Status, Streaming};
use xebec_api::family::Family;
use xebec_proto::session::{GONE, HeartbeatInterval};
use xebec_proto::v1::node_down;
use xebec_proto::v1::node_up::Message;
use xebec_proto::v1::{Heartbeat, Hello, NodeUp, NodeUsage, Subscribe, Welcome};

use super::hub::Shared;
use super::keep_alive;
use super::liveness::HeldCertificate;
use super::outbox::Outbox;
use super::projector::Command;
use super::reports::{HelloNode, ReportedNodeStatus, Reporter, Reports};
use super::sessions::EndpointsAs;
use crate::authn::User;

/// How long a subscription waits for a master with a quorum. The agent tries elsewhere after about the same time.
const SUBSCRIBE: Duration = Duration::from_secs(8);
const BARRIER_RETRY: Duration = Duration::from_millis(100);

/// A session that stands. Its end ends everything that belongs to it.
pub(super) struct Session {
    shared: Arc<Shared>,
    user: Arc<User>,
    node: String,
    id: u64,
    hello: HelloNode,
    outbox: Outbox,
    node_changed: Arc<Notify>,
    interval: HeartbeatInterval,
    /// Told of each heartbeat.
    heartbeats: Arc<Notify>,
    /// Present once the agent has subscribed.
    reports: Option<Reports>,
    subscribing: Option<JoinHandle<()>>,
    reported: ReportedNodeStatus,
}

impl Session {
    /// Registers the session and welcomes the agent.
    pub(super) fn begin(shared: Arc<Shared>, user: Arc<User>, hello: Hello, outbox: Outbox) -> Result<Session, Status> {
        let node = hello.node_name.clone();
        let interval = if hello.takes_heartbeat_interval {
            shared.config.heartbeat_interval
        } else {
            HeartbeatInterval::default()
        };
        let hello = HelloNode::parse(&hello).map_err(Status::invalid_argument)?;
        let hello = hello.of_families(&shared.config.cluster_cidr);
        let node_changed = Arc::new(Notify::new());
        // Held until the session is among those that are told something, all of which comes after the welcome.
        let authorities = shared.authorities.borrow();
        let told = authorities.clone().map(node_down::Message::TrustedAuthorities);
        outbox.send([node_down::Message::Welcome(welcome(&shared, interval))].into_iter().chain(told).collect());
        let id = shared.sessions.begin(&node, outbox.clone(), node_changed.clone());
        drop(authorities);
        shared.liveness.connected(&node, id, Instant::now());
        tracing::info!(node, id, "a node agent has connected");
        let (heartbeats, reports, subscribing, reported) = Default::default();
        Ok(Session {
            shared,
            user,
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

    /// Reads until the agent is gone, silent, or cut. Meanwhile the agent hears that this master lives.
    pub(super) async fn run(mut self, inbound: Streaming<NodeUp>) {
        let (masters, at_work) = (self.shared.masters.clone(), self.shared.at_work.subscribe());
        let telling = keep_alive::tell(masters, at_work, (self.heartbeats.clone(), self.interval), self.outbox.clone());
        tokio::select! {
            () = self.read(inbound) => {}
            never = telling => match never {},
        }
    }

    async fn read(&mut self, mut inbound: Streaming<NodeUp>) {
        let (shared, node, id) = (self.shared.clone(), self.node.clone(), self.id);
        let (outbox, late) = (self.outbox.clone(), || shared.liveness.late(&node, id));
        loop {
            let message = tokio::select! {
                message = next(&mut inbound, self.interval, &late) => message,
                () = outbox.ended() => return,
            };
            let Some(Ok(Some(NodeUp { message }))) = message else { return };
            self.shared.liveness.heard(&self.node, Instant::now());
            if let Some(message) = message {
                self.take(message);
            }
        }
    }

    fn take(&mut self, message: Message) {
        match message {
            Message::Hello(_) => tracing::debug!(node = self.node, "a second Hello is ignored"),
            Message::Heartbeat(heartbeat) => self.heartbeat(heartbeat),
            Message::Subscribe(asked) => self.subscribe(asked),
            Message::NetworkApplied(applied) => self.shared.liveness.set_applied(&self.node, applied.generation),
            report => {
                if let Some(reports) = &self.reports {
                    reports.take(report);
                }
            }
        }
    }

    fn heartbeat(&mut self, heartbeat: Heartbeat) {
        self.heartbeats.notify_one();
        match self.reported.take(&heartbeat) {
            Ok(false) => {}
            Ok(true) => self.reports.iter().for_each(|reports| reports.node(self.reported.clone())),
            Err(error) => tracing::warn!(node = self.node, %error, "what a node says of itself cannot be read"),
        }
        if let Some(held) = heartbeat.certificate.as_ref().and_then(HeldCertificate::read) {
            self.shared.liveness.set_certificate(&self.node, held);
        }
        if let Some(shared) = &heartbeat.shared_images {
            self.shared.images.set(&self.node, self.id, shared);
        }
        if let Some(mut usage) = heartbeat.usage {
            self.keep_own(&mut usage);
            self.shared.liveness.set_usage(&self.node, usage, Instant::now());
        }
    }

    /// A node speaks for the pods that are bound to it, and for no others.
    fn keep_own(&self, usage: &mut NodeUsage) {
        let bound = self.shared.registry.cache().pods_on_node(&self.node);
        let metas = bound.iter().map(|stored| stored.object.meta());
        let own: BTreeSet<(&str, &str)> =
            metas.map(|meta| (meta.namespace.as_deref().unwrap_or_default(), meta.name.as_str())).collect();
        usage.pods.retain(|pod| own.contains(&(pod.namespace.as_str(), pod.name.as_str())));
    }

    fn subscribe(&mut self, asked: Subscribe) {
        let requests = self.shared.requests.clone();
        // What is spawned below runs there.
        let _entered = requests.enter();
        let (shared, user, node) = (self.shared.clone(), self.user.clone(), self.node.clone());
        let reporter = Reporter { shared, user, node, outbox: self.outbox.clone() };
        let reports = Reports::start(reporter, self.hello.clone(), self.node_changed.clone());
        reports.node(self.reported.clone());
        self.reports = Some(reports);
        let (shared, node, id) = (self.shared.clone(), self.node.clone(), self.id);
        let outbox = self.outbox.clone();
        let before = self.subscribing.replace(tokio::spawn(async move {
            if !subscribe(&shared, &node, id, asked).await {
                outbox.cut();
            }
        }));
        before.iter().for_each(JoinHandle::abort);
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.subscribing.iter().for_each(JoinHandle::abort);
        self.outbox.cut();
        self.shared.sessions.end(&self.node, self.id);
        self.shared.liveness.disconnected(&self.node, self.id);
        self.shared.images.forget(&self.node, self.id);
        tracing::info!(node = self.node, id = self.id, "a node agent's session has ended");
    }
}

/// What the agent says next; `None`: it is gone. If it is late before that, `late` is told.
async fn next(
    inbound: &mut Streaming<NodeUp>,
    interval: HeartbeatInterval,
    late: impl Fn(),
) -> Option<Result<Option<NodeUp>, Status>> {
    if let Some(heard) = interval.next(inbound, || interval.late()).await {
        return Some(heard);
    }
    late();
    interval.next(inbound, || GONE.saturating_sub(interval.late())).await
}

/// Waits until this master is known to have everything that any master has acknowledged, then has the state sent.
async fn subscribe(shared: &Shared, node: &str, session: u64, asked: Subscribe) -> bool {
    let last_revision = asked.last_revision;
    let deadline = Instant::now() + SUBSCRIBE;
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
            "the node has seen a later state than the cluster has: was it restored?"
        );
    }
    let endpoints = if asked.takes_endpoints_change { EndpointsAs::Change } else { EndpointsAs::Service };
    let command = Command::Subscribe { node: node.to_owned(), session, endpoints };
    let sent = tokio::time::timeout_at(deadline, shared.commands.send(command)).await;
    matches!(sent, Ok(Ok(())))
}

fn welcome(shared: &Shared, interval: HeartbeatInterval) -> Welcome {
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
