//! Lets the leader count heartbeats that reach only other masters, so that a leader which workers cannot reach does not
//! mark them as lost.
//!
//! While a heartbeat is overdue at the leader, it asks every other master twice a second when that master last received
//! one from the overdue nodes. While none is overdue, nothing is sent. Each master is queried by its own task and
//! stream, so a dead master does not delay the others' reports. Masters of older releases reject the call and
//! contribute nothing.
//!
//! Webhooks and metrics servers in pods are reached through the sessions of their nodes. So a leader that persistently
//! receives heartbeats from far fewer nodes than another voter also transfers leadership to it.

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
use xebec_apiserver::authz::Authorizer;
use xebec_apiserver::authz::cluster::{Access, require};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::task;
use xebec_proto::v1::liveness_client::LivenessClient;
use xebec_proto::v1::liveness_server::Liveness;
use xebec_proto::v1::{LivenessQuery, LivenessReport};
use xebec_store::{Store, StoreStatus};

use crate::agent_sessions::NodeHub;
use crate::cluster::others;
use crate::cluster::peers::MasterClient;

/// The interval between queries. Together with the heartbeat interval, it must stay well below the node monitor grace
/// period.
const QUERY_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for connecting, for a report, and for a leadership transfer.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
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

    async fn relay(
        &self,
        request: Request<Streaming<LivenessQuery>>,
    ) -> Result<Response<BoxStream<'static, Result<LivenessReport, Status>>>, Status> {
        require(&*self.authorizer, &request, Access::cluster("get", "status"))?;
        let (store, hub) = (self.store.clone(), self.hub.clone());
        let reports = request.into_inner().map(move |query| query.map(|query| report(&store, &hub, query)));
        Ok(Response::new(reports.boxed()))
    }
}

fn report(store: &Store, hub: &NodeHub, query: LivenessQuery) -> LivenessReport {
    let silence = |node: String| {
        let millis = u64::try_from(hub.heartbeat_age(&node)?.as_millis()).ok()?;
        Some((node, millis))
    };
    LivenessReport {
        silence_millis: query.nodes.into_iter().filter_map(silence).collect(),
        heard_nodes: hub.live_node_counts().heard,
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
    /// Since when another master has been the better leader.
    better_leader_since: Option<Instant>,
}

/// The task that queries one other master.
struct Peer {
    /// How many nodes that master receives heartbeats from. Zero while it does not respond or should not lead.
    connected_nodes: watch::Receiver<u32>,
    _task: AbortOnDropHandle<()>,
}

impl LivenessRelay {
    pub(super) fn new(store: &Store, hub: &NodeHub, masters: &MasterClient) -> Self {
        let (store, hub, masters) = (store.clone(), hub.clone(), masters.clone());
        Self {
            store,
            hub,
            masters,
            overdue: watch::Sender::default(),
            peers: BTreeMap::new(),
            better_leader_since: None,
        }
    }

    pub(super) async fn run(mut self, shutdown: CancellationToken) {
        while shutdown.run_until_cancelled(sleep(QUERY_INTERVAL)).await.is_some() {
            let status = self.store.status();
            // The streams stay open during an election, since this master may well remain the leader.
            if status.leadership.leader.is_some() {
                self.query(&status);
                shutdown.run_until_cancelled(self.transfer_to_better_leader(&status)).await;
            }
        }
    }

    fn query(&mut self, status: &StoreStatus) {
        let should_query = status.leadership.is_leader && status.members.len() > 1;
        let overdue = if should_query { self.hub.overdue_nodes() } else { BTreeSet::new() };
        let addresses: BTreeSet<&String> =
            others(status).filter(|_| !overdue.is_empty()).map(|member| &member.api_address).collect();
        self.overdue.send_replace(overdue);
        self.peers.retain(|address, _| addresses.contains(address));
        for address in addresses {
            if !self.peers.contains_key(address) {
                let (connected_nodes, receiver) = watch::channel(0);
                let (hub, masters, overdue) = (self.hub.clone(), self.masters.clone(), self.overdue.subscribe());
                let task =
                    task::spawn(PeerQueries { address: address.clone(), hub, masters, overdue, connected_nodes }.run());
                self.peers
                    .insert(address.clone(), Peer { connected_nodes: receiver, _task: AbortOnDropHandle::new(task) });
            }
        }
    }

    async fn transfer_to_better_leader(&mut self, status: &StoreStatus) {
        let voters =
            status.members.iter().filter(|member_status| member_status.voter && member_status.reachable == Some(true));
        let candidates: Vec<(u32, u64)> = voters
            .filter_map(|member_status| {
                Some((
                    *self.peers.get(&member_status.member.api_address)?.connected_nodes.borrow(),
                    member_status.member.id,
                ))
            })
            .collect();
        let own_nodes = if candidates.is_empty() { 0 } else { self.hub.live_node_counts().heard };
        let Some(to) = better_leader(own_nodes, &candidates) else {
            self.better_leader_since = None;
            return;
        };
        if self.better_leader_since.get_or_insert_with(Instant::now).elapsed() < TRANSFER_AFTER {
            return;
        }
        self.better_leader_since = None;
        tracing::warn!(to, heard_nodes = own_nodes, "most nodes cannot reach this master; transferring leadership");
        if let Err(error) = self.store.transfer_leader(to, Instant::now() + CALL_TIMEOUT).await {
            tracing::warn!(to, %error, "cannot transfer leadership");
        }
    }
}

/// Of the `(connected nodes, member id)` candidates, returns the member with the most nodes if it has over twice as
/// many as the leader. The margin keeps two masters from passing leadership back and forth.
fn better_leader(own_nodes: u32, candidates: &[(u32, u64)]) -> Option<u64> {
    candidates
        .iter()
        .max()
        .filter(|(connected_nodes, _)| *connected_nodes > own_nodes.saturating_mul(2))
        .map(|(_, id)| *id)
}

struct PeerQueries {
    address: String,
    hub: NodeHub,
    masters: MasterClient,
    overdue: watch::Receiver<BTreeSet<String>>,
    connected_nodes: watch::Sender<u32>,
}

impl PeerQueries {
    /// Runs until it is aborted.
    async fn run(mut self) {
        let mut failures = FailureStreak::default();
        loop {
            if let Err(error) = self.stream(&mut failures).await {
                log_retry!(failures, address = self.address, %error, "cannot query node liveness; check that master's API port");
            }
            self.connected_nodes.send_replace(0);
            sleep(RETRY_DELAY).await;
        }
    }

    async fn stream(&mut self, failures: &mut FailureStreak) -> Result<(), Status> {
        let timed_out = |_| Status::deadline_exceeded("timed out waiting for a response");
        let mut client = LivenessClient::new(self.masters.channel(&self.address, CALL_TIMEOUT).await?);
        let (queries, receiver) = mpsc::channel(1);
        let opened = timeout(CALL_TIMEOUT, client.relay(ReceiverStream::new(receiver))).await.map_err(timed_out)??;
        let mut reports = opened.into_inner();
        loop {
            let nodes = self.overdue.borrow_and_update().iter().cloned().collect();
            queries.try_send(LivenessQuery { nodes }).map_err(|_| Status::unavailable("the stream has ended"))?;
            let Some(report) = timeout(CALL_TIMEOUT, reports.message()).await.map_err(timed_out)?? else {
                return Ok(());
            };
            failures.reset();
            for (node, millis) in &report.silence_millis {
                self.hub.relay(node, Duration::from_millis(*millis));
            }
            self.connected_nodes.send_replace(if report.no_space { 0 } else { report.heard_nodes });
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
    fn leadership_moves_only_to_a_master_with_over_twice_as_many_nodes() {
        assert_eq!(better_leader(0, &[(1, 7), (2, 8)]), Some(8));
        assert_eq!(better_leader(1, &[(3, 7)]), Some(7));
        assert_eq!(better_leader(1, &[(2, 7)]), None);
        assert_eq!(better_leader(0, &[(0, 7)]), None);
        assert_eq!(better_leader(0, &[]), None);
    }
}
