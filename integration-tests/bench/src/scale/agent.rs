//! One simulated node: it joins, keeps a session with each master, and reports every assigned pod as running.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use rustls::ClientConfig;
use rustls::client::Resumption;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use xebec_proto::dial::dial_session;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::join::{JoinClient, JoinCredentials, JoinIdentity};
use xebec_proto::session::{DEAD_TIMEOUT, HeartbeatInterval};
use xebec_proto::ticks::heartbeats;
use xebec_proto::tls::{ClientIdentity, client_config};
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::node_down::Message as Down;
use xebec_proto::v1::node_up::Message as Up;
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::{
    Heartbeat, Hello, NetworkApplied, NetworkChange, NodeDown, NodeUp, NodeUsage, PodStatus, PodTerminated, PodUsage,
    Role, Subscribe,
};

use super::fleet::Shared;
use crate::nodes;

/// Timeout for a connection and for its first response. Thousands of nodes connect at the same time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// How often a heartbeat includes resource usage.
const USAGE_INTERVAL: Duration = Duration::from_secs(10);
/// Capacity of the queue of outgoing reports.
const QUEUE_CAPACITY: usize = 64;
const MAX_MESSAGE_BYTES: usize = 64 << 20;

pub(super) struct Agent {
    number: usize,
    shared: Arc<Shared>,
    state: Mutex<State>,
    /// The latest network generation received.
    network_generation: AtomicU64,
}

#[derive(Default)]
struct State {
    /// Namespace and name of each running pod, by UID.
    pods: BTreeMap<String, (String, String)>,
    /// The pod UIDs received since the last subscription.
    received: BTreeSet<String>,
    is_synced: bool,
    has_pod_cidr: bool,
}

impl State {
    /// Completes the initial sync. Pods that were not received were deleted while there was no session.
    fn complete_sync(&mut self) {
        let State { pods, received, is_synced, .. } = self;
        pods.retain(|uid, _| received.contains(uid));
        *is_synced = true;
    }
}

impl Agent {
    pub(super) fn new(number: usize, shared: Arc<Shared>) -> Agent {
        Agent { number, shared, state: Mutex::default(), network_generation: AtomicU64::default() }
    }

    /// Whether the node has completed the initial sync and has a pod CIDR.
    pub(super) fn has_joined(&self) -> bool {
        let state = self.lock();
        state.is_synced && state.has_pod_cidr
    }

    /// Returns the number of running pods.
    pub(super) fn running(&self) -> usize {
        self.lock().pods.len()
    }

    /// Joins the cluster and maintains the sessions until dropped. Returns only if the join is rejected.
    pub(super) async fn run(self: Arc<Self>) -> Result<()> {
        let JoinCredentials { client, response, .. } = self.join().await?;
        let identity = ClientIdentity::from_pem(client.chain.as_bytes(), client.key.as_bytes())?;
        let mut tls = Arc::unwrap_or_clone(client_config(response.serving_ca.as_bytes(), Some(identity))?);
        // Thousands of TLS session caches would use more memory than everything else.
        tls.resumption = Resumption::disabled();
        let tls = Arc::new(tls);
        let subscribed_master = self.number % response.masters.len().max(1);
        let mut sessions = JoinSet::new();
        for (index, master) in response.masters.iter().enumerate() {
            sessions.spawn(self.clone().maintain_session(master.parse()?, tls.clone(), index == subscribed_master));
        }
        sessions.join_all().await;
        Ok(())
    }

    /// All attempts share one `JoinClient`, because the first attempt that reaches the cluster binds the node name to
    /// its keys.
    async fn join(&self) -> Result<JoinCredentials> {
        let applicant = JoinIdentity { role: Role::Agent, name: nodes::name(self.number), addresses: Vec::new() };
        let joiner = JoinClient::new(&self.shared.token, &applicant)?;
        let master = &self.shared.masters[self.number % self.shared.masters.len()];
        loop {
            let permit = self.shared.connect_permits.acquire().await.context("acquire a connection permit")?;
            match joiner.join(master, CONNECT_TIMEOUT).await {
                Ok(joined) => return Ok(joined),
                Err(error) if error.is_transient() => tracing::debug!(node = self.number, %error, "cannot join yet"),
                Err(error) => return Err(error).with_context(|| format!("{} cannot join", applicant.name)),
            }
            drop(permit);
            sleep(RETRY_DELAY).await;
        }
    }

    /// Maintains a session with a master, reconnecting when it ends. Only the session with `subscribe` set subscribes
    /// to pods.
    async fn maintain_session(self: Arc<Self>, master: Endpoint, tls: Arc<ClientConfig>, subscribe: bool) {
        loop {
            if let Err(error) = self.run_session(&master, tls.clone(), subscribe).await {
                tracing::debug!(node = self.number, %master, error = format!("{error:#}"), "session ended");
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn run_session(&self, master: &Endpoint, tls: Arc<ClientConfig>, subscribe: bool) -> Result<()> {
        let permit = self.shared.connect_permits.acquire().await.context("acquire a connection permit")?;
        let (up, outgoing) = mpsc::channel(QUEUE_CAPACITY);
        send(&up, Up::Hello(self.hello())).await?;
        if subscribe {
            self.lock().received.clear();
            send(&up, Up::Subscribe(Subscribe { last_revision: 0, takes_endpoints_change: true })).await?;
        }
        let channel = dial_session(master, tls, CONNECT_TIMEOUT).await?;
        let mut client = NodesClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let incoming = tokio::time::timeout(CONNECT_TIMEOUT, client.session(ReceiverStream::new(outgoing))).await;
        let mut incoming = incoming.context("timed out opening the session")??.into_inner();
        let first = tokio::time::timeout(CONNECT_TIMEOUT, incoming.message())
            .await
            .context("timed out waiting for the Welcome message")??;
        let Some(Down::Welcome(welcome)) = first.and_then(|first| first.message) else {
            bail!("the first message is not a Welcome")
        };
        let interval = HeartbeatInterval::from_millis(welcome.heartbeat_millis);
        drop(permit);
        let ended = tokio::select! {
            ended = self.receive(incoming, &up, interval) => ended,
            ended = self.send_heartbeats(&up, interval) => ended,
        };
        self.shared.sessions_ended.fetch_add(1, Ordering::Relaxed);
        ended
    }

    fn hello(&self) -> Hello {
        let node_json = nodes::node(self.number).to_string().into();
        Hello {
            node_name: nodes::name(self.number),
            node_json,
            agent_version: "simulated".to_owned(),
            takes_heartbeat_interval: true,
        }
    }

    async fn receive(
        &self,
        mut incoming: Streaming<NodeDown>,
        up: &mpsc::Sender<NodeUp>,
        interval: HeartbeatInterval,
    ) -> Result<()> {
        while let Some(received) = interval.next(&mut incoming, || DEAD_TIMEOUT).await {
            let Some(NodeDown { message }) = received? else { bail!("the master closed the session") };
            if let Some(reply) = message.map(|message| self.handle_message(message)).transpose()?.flatten() {
                send(up, reply).await?;
            }
        }
        bail!("timed out waiting for a message from the master")
    }

    /// Sends heartbeats, and with each one acknowledges the latest network generation. There are no Services, so
    /// nothing waits for that acknowledgement.
    async fn send_heartbeats(&self, up: &mpsc::Sender<NodeUp>, interval: HeartbeatInterval) -> Result<()> {
        let (mut ticks, mut sequence, mut acknowledged) = (heartbeats(interval.get()), 0, 0);
        let mut next_usage_at = Instant::now();
        loop {
            ticks.tick().await;
            sequence += 1;
            let usage = (next_usage_at <= Instant::now()).then(|| self.usage());
            next_usage_at += USAGE_INTERVAL * u32::from(usage.is_some());
            send(up, Up::Heartbeat(Heartbeat { usage, ..self.heartbeat(sequence) })).await?;
            let generation = self.network_generation.load(Ordering::Relaxed);
            if generation != acknowledged {
                acknowledged = generation;
                send(up, Up::NetworkApplied(NetworkApplied { generation })).await?;
            }
        }
    }

    /// Only the first heartbeat includes conditions.
    fn heartbeat(&self, sequence: u64) -> Heartbeat {
        let is_ready = self.lock().has_pod_cidr;
        let conditions_json = if sequence == 1 { nodes::conditions(is_ready).to_string().into() } else { Bytes::new() };
        Heartbeat { sequence, conditions_json, ..Heartbeat::default() }
    }

    fn usage(&self) -> NodeUsage {
        let pod = |(namespace, name): &(String, String)| PodUsage {
            namespace: namespace.clone(),
            name: name.clone(),
            cpu_nanocores: 1_000_000,
            memory_bytes: 10 << 20,
            ..PodUsage::default()
        };
        let pods: Vec<PodUsage> = self.lock().pods.values().map(pod).collect();
        let count = pods.len() as u64;
        NodeUsage { cpu_nanocores: count * 1_000_000, memory_bytes: count * (10 << 20), pods, ..NodeUsage::default() }
    }

    /// Handles a message from a master and returns the reply, if any.
    fn handle_message(&self, message: Down) -> Result<Option<Up>> {
        match message {
            Down::PodAssigned(assigned) => {
                return self.assigned(&serde_json::from_slice(&assigned.pod_json).context("decode an assigned pod")?);
            }
            Down::PodRemoved(removed) => drop(self.lock().pods.remove(&removed.uid)),
            Down::NetworkChange(change) => return Ok(self.handle_network_change(&change)),
            Down::SyncComplete(_) => self.lock().complete_sync(),
            _ => {}
        }
        Ok(None)
    }

    /// Handles a network change. Once the node has a pod CIDR, it immediately reports that it is ready.
    fn handle_network_change(&self, update: &NetworkChange) -> Option<Up> {
        self.network_generation.fetch_max(update.generation, Ordering::Relaxed);
        let Some(Change::Node(node)) = &update.change else { return None };
        if nodes::number(&node.name) != Some(self.number) || node.pod_cidr.is_empty() {
            return None;
        }
        if std::mem::replace(&mut self.lock().has_pod_cidr, true) {
            return None;
        }
        let conditions_json = nodes::conditions(true).to_string().into();
        Some(Up::Heartbeat(Heartbeat { conditions_json, ..Heartbeat::default() }))
    }

    /// A pod is running as soon as it is assigned, and terminated as soon as it is being deleted.
    fn assigned(&self, pod: &Value) -> Result<Option<Up>> {
        let text = |field: &str| pod["metadata"][field].as_str().map(str::to_owned);
        let [namespace, name, uid] = [text("namespace"), text("name"), text("uid")]
            .map(|text| text.context("the pod lacks a namespace, name or uid"));
        let (namespace, name, uid) = (namespace?, name?, uid?);
        self.lock().received.insert(uid.clone());
        if text("deletionTimestamp").is_some() {
            self.lock().pods.remove(&uid);
            return Ok(Some(Up::PodTerminated(PodTerminated { namespace, name, uid })));
        }
        if self.lock().pods.insert(uid.clone(), (namespace.clone(), name.clone())).is_none() {
            self.shared.pending_pods.notify_running(&name);
        }
        if pod["status"]["phase"] == "Running" {
            return Ok(None);
        }
        let status_json = running(pod, &nodes::address(self.number).to_string()).to_string().into();
        Ok(Some(Up::PodStatus(PodStatus { namespace, name, uid, status_json })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn send(up: &mpsc::Sender<NodeUp>, message: Up) -> Result<()> {
    up.send_timeout(NodeUp { message: Some(message) }, DEAD_TIMEOUT)
        .await
        .ok()
        .context("cannot send: the session is closed or stalled")
}

/// Returns the status of a pod that has been running since its creation.
fn running(pod: &Value, address: &str) -> Value {
    let since = &pod["metadata"]["creationTimestamp"];
    let container = |container: &Value| {
        json!({
            "name": container["name"], "image": container["image"], "imageID": container["image"], "restartCount": 0,
            "ready": true, "started": true, "state": {"running": {"startedAt": since}},
        })
    };
    let containers: Vec<Value> = pod["spec"]["containers"].as_array().into_iter().flatten().map(container).collect();
    let conditions = ["PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"]
        .map(|condition_type| json!({"type": condition_type, "status": "True", "lastTransitionTime": since}));
    json!({
        "phase": "Running", "startTime": since, "conditions": conditions, "containerStatuses": containers,
        "hostIP": address, "hostIPs": [{"ip": address}], "podIP": address, "podIPs": [{"ip": address}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_drops_pods_deleted_while_disconnected() {
        let mut state = State::default();
        state.pods.extend(["a", "b"].map(|uid| (uid.to_owned(), Default::default())));
        state.received.insert("b".to_owned());
        state.complete_sync();
        assert_eq!(state.pods.into_keys().collect::<Vec<_>>(), ["b"]);
    }
}
