//! Lets the leader count heartbeats that reach only other masters, so that a leader which workers cannot reach marks none of them lost.
//!
//! While a heartbeat is overdue at the leader, it asks each other master twice a second when that one last heard these nodes. While it
//! hears all nodes, nothing is sent. Each master has a task and a stream of its own, so a dead one delays no other's report. Masters of
//! older releases refuse the call and contribute nothing.
//!
//! Webhooks and metrics servers in pods are reached through the sessions of their nodes. So a leader that keeps hearing far fewer nodes
//! than another voter also transfers leadership to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Status, Streaming};
use xebec_proto::v1::liveness_client::LivenessClient;
use xebec_proto::v1::liveness_server::Liveness;
use xebec_proto::v1::{LivenessQuery, LivenessReport};
use xebec_store::{Store, StoreStatus};

use crate::authz::Authorizer;
use crate::authz::cluster::{Access, require};
use crate::cluster::others;
use crate::cluster::peers::MasterClient;
use crate::nodes::NodeHub;

/// Between two queries. With the heartbeat interval it must stay well below the node monitor grace.
const QUERY_INTERVAL: Duration = Duration::from_millis(500);
/// For a connection, a report, or a transfer of leadership.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Longer than agents need to connect to a master that has restarted.
const TRANSFER_AFTER: Duration = Duration::from_secs(30);

/// Answers the leader's queries.
pub(super) struct LivenessService {
    store: Store,
    hub: NodeHub,
    authorizer: Arc<dyn Authorizer>,
}

impl LivenessService {
    pub(super) fn new(store: &Store, hub: &NodeHub, authorizer: &Arc<dyn Authorizer>) -> Self {
        Self { store: store.clone(), hub: hub.clone(), authorizer: authorizer.clone() }
    }
}

#[tonic::async_trait]
impl Liveness for LivenessService {
    type RelayStream = BoxStream<'static, Result<LivenessReport, Status>>;

    async fn relay(&self, request: Request<Streaming<LivenessQuery>>) -> Result<Response<Self::RelayStream>, Status> {
        require(&*self.authorizer, &request, Access::cluster("get", "status"))?;
        let (store, hub) = (self.store.clone(), self.hub.clone());
        let reports = request.into_inner().map(move |query| query.map(|query| report(&store, &hub, query)));
        Ok(Response::new(reports.boxed()))
    }
}

fn report(store: &Store, hub: &NodeHub, query: LivenessQuery) -> LivenessReport {
    let silence = |node: String| {
        let millis = u64::try_from(hub.silence(&node)?.as_millis()).ok()?;
        Some((node, millis))
    };
    LivenessReport {
        silence_millis: query.nodes.into_iter().filter_map(silence).collect(),
        heard_nodes: hub.heard_nodes().heard,
        no_space: store.status().no_space,
    }
}

/// The leader's side. It runs on every master, and is idle on followers.
pub(super) struct LivenessRelay {
    store: Store,
    hub: NodeHub,
    masters: MasterClient,
    overdue: watch::Sender<BTreeSet<String>>,
    /// By API address.
    peers: BTreeMap<String, Peer>,
    /// Since when another master would be the better leader.
    outheard_since: Option<Instant>,
}

/// The task that queries one other master.
struct Peer {
    /// How many nodes that master hears; zero while it does not answer, or should not lead.
    heard: watch::Receiver<u32>,
    _task: AbortOnDropHandle<()>,
}

impl LivenessRelay {
    pub(super) fn new(store: &Store, hub: &NodeHub, masters: &MasterClient) -> Self {
        let (store, hub, masters) = (store.clone(), hub.clone(), masters.clone());
        Self { store, hub, masters, overdue: watch::Sender::default(), peers: BTreeMap::new(), outheard_since: None }
    }

    pub(super) async fn run(mut self, shutdown: CancellationToken) {
        while shutdown.run_until_cancelled(sleep(QUERY_INTERVAL)).await.is_some() {
            let status = self.store.status();
            // During an election the streams stay, since this master may well remain the leader.
            if status.leadership.leader.is_some() {
                self.query(&status);
                shutdown.run_until_cancelled(self.transfer_if_outheard(&status)).await;
            }
        }
    }

    fn query(&mut self, status: &StoreStatus) {
        let asks = status.leadership.is_leader && status.members.len() > 1;
        let overdue = if asks { self.hub.overdue_nodes() } else { BTreeSet::new() };
        let addresses: BTreeSet<&String> =
            others(status).filter(|_| !overdue.is_empty()).map(|member| &member.api_address).collect();
        self.overdue.send_replace(overdue);
        self.peers.retain(|address, _| addresses.contains(address));
        for address in addresses {
            if !self.peers.contains_key(address) {
                let (heard, receiver) = watch::channel(0);
                let (hub, masters, overdue) = (self.hub.clone(), self.masters.clone(), self.overdue.subscribe());
                let task = tokio::spawn(PeerQueries { address: address.clone(), hub, masters, overdue, heard }.run());
                self.peers.insert(address.clone(), Peer { heard: receiver, _task: AbortOnDropHandle::new(task) });
            }
        }
    }

    async fn transfer_if_outheard(&mut self, status: &StoreStatus) {
        let voters = status.members.iter().filter(|one| one.voter && one.reachable == Some(true));
        let candidates: Vec<(u32, u64)> = voters
            .filter_map(|one| Some((*self.peers.get(&one.member.api_address)?.heard.borrow(), one.member.id)))
            .collect();
        let own = if candidates.is_empty() { 0 } else { self.hub.heard_nodes().heard };
        let Some(to) = better_leader(own, &candidates) else {
            self.outheard_since = None;
            return;
        };
        if self.outheard_since.get_or_insert_with(Instant::now).elapsed() < TRANSFER_AFTER {
            return;
        }
        self.outheard_since = None;
        tracing::warn!(to, heard_nodes = own, "most nodes cannot reach this master; transferring leadership");
        if let Err(error) = self.store.transfer_leader(to, Instant::now() + CALL_TIMEOUT).await {
            tracing::warn!(to, %error, "cannot transfer leadership");
        }
    }
}

/// Of `(heard nodes, member id)`, the member that hears most, if that is over twice the leader's. The margin keeps two masters from
/// passing leadership back and forth.
fn better_leader(own: u32, candidates: &[(u32, u64)]) -> Option<u64> {
    candidates.iter().max().filter(|(heard, _)| *heard > own.saturating_mul(2)).map(|(_, id)| *id)
}

struct PeerQueries {
    address: String,
    hub: NodeHub,
    masters: MasterClient,
    overdue: watch::Receiver<BTreeSet<String>>,
    heard: watch::Sender<u32>,
}

impl PeerQueries {
    /// Runs until it is aborted.
    async fn run(mut self) {
        loop {
            if let Err(error) = self.stream().await {
                tracing::debug!(address = self.address, %error, "another master does not report node liveness");
            }
            self.heard.send_replace(0);
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn stream(&mut self) -> Result<(), Status> {
        let late = |_| Status::deadline_exceeded("no answer in time");
        let mut client = LivenessClient::new(self.masters.channel(&self.address, CALL_TIMEOUT).await?);
        let (queries, receiver) = mpsc::channel(1);
        let opened = timeout(CALL_TIMEOUT, client.relay(ReceiverStream::new(receiver))).await.map_err(late)??;
        let mut reports = opened.into_inner();
        loop {
            let nodes = self.overdue.borrow_and_update().iter().cloned().collect();
            queries.try_send(LivenessQuery { nodes }).map_err(|_| Status::unavailable("the stream has ended"))?;
            let Some(report) = timeout(CALL_TIMEOUT, reports.message()).await.map_err(late)?? else { return Ok(()) };
            for (node, millis) in &report.silence_millis {
                self.hub.relay(node, Duration::from_millis(*millis));
            }
            self.heard.send_replace(if report.no_space { 0 } else { report.heard_nodes });
            if self.overdue.changed().await.is_err() {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leadership_goes_only_to_a_master_that_hears_over_twice_as_many_nodes() {
        assert_eq!(better_leader(0, &[(1, 7), (2, 8)]), Some(8));
        assert_eq!(better_leader(1, &[(3, 7)]), Some(7));
        assert_eq!(better_leader(1, &[(2, 7)]), None);
        assert_eq!(better_leader(0, &[(0, 7)]), None);
        assert_eq!(better_leader(0, &[]), None);
    }
}
