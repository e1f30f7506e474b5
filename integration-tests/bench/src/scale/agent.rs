//! One simulated node: it joins, keeps a session with each master, and says of each pod that it gets that it runs.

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
use xebec_proto::join::{Applicant, Joined, Joiner};
use xebec_proto::session::{GONE, HeartbeatInterval};
use xebec_proto::ticks::every;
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

/// For a connection, and for the answer on it: thousands of others want the same.
const PATIENCE: Duration = Duration::from_secs(30);
/// Before what failed is tried again.
const PAUSE: Duration = Duration::from_millis(200);
/// How often a heartbeat has usage.
const MEASURED: Duration = Duration::from_secs(10);
/// Reports that wait for the connection.
const QUEUE: usize = 64;
const LARGEST_MESSAGE: usize = 64 << 20;

/// See the module's documentation.
pub(super) struct Agent {
    number: usize,
    shared: Arc<Shared>,
    state: Mutex<State>,
    /// The newest generation of the network that it was told.
    network: AtomicU64,
}

#[derive(Default)]
struct State {
    /// Namespace and name of each pod that runs, by uid.
    pods: BTreeMap<String, (String, String)>,
    /// The uids that its master has told it since it subscribed.
    told: BTreeSet<String>,
    is_synced: bool,
    has_addresses: bool,
}

impl State {
    /// The whole state has been told: other pods went while there was no session.
    fn complete(&mut self) {
        let State { pods, told, is_synced, .. } = self;
        pods.retain(|uid, _| told.contains(uid));
        *is_synced = true;
    }
}

impl Agent {
    pub(super) fn new(number: usize, shared: Arc<Shared>) -> Agent {
        Agent { number, shared, state: Mutex::default(), network: AtomicU64::default() }
    }

    /// Whether a master has sent it the whole state, and it has addresses for pods.
    pub(super) fn has_joined(&self) -> bool {
        let state = self.lock();
        state.is_synced && state.has_addresses
    }

    /// How many pods it runs.
    pub(super) fn running(&self) -> usize {
        self.lock().pods.len()
    }

    /// Joins, and keeps its sessions until it is dropped. Ends by itself only if it is refused.
    pub(super) async fn live(self: Arc<Self>) -> Result<()> {
        let Joined { client, response, .. } = self.join().await?;
        let identity = ClientIdentity::from_pem(client.chain.as_bytes(), client.key.as_bytes())?;
        let mut tls = Arc::unwrap_or_clone(client_config(response.serving_ca.as_bytes(), Some(identity))?);
        // Thousands of memories of sessions would take more room than all else.
        tls.resumption = Resumption::disabled();
        let tls = Arc::new(tls);
        let own = self.number % response.masters.len().max(1);
        let mut sessions = JoinSet::new();
        for (index, master) in response.masters.iter().enumerate() {
            sessions.spawn(self.clone().stay(master.parse()?, tls.clone(), index == own));
        }
        sessions.join_all().await;
        Ok(())
    }

    /// All attempts are one joiner's: the first that reaches the cluster binds the node's name to its keys.
    async fn join(&self) -> Result<Joined> {
        let applicant = Applicant { role: Role::Agent, name: nodes::name(self.number), addresses: Vec::new() };
        let joiner = Joiner::new(&self.shared.token, &applicant)?;
        let master = &self.shared.masters[self.number % self.shared.masters.len()];
        loop {
            let turn = self.shared.turns.acquire().await.context("wait for its turn")?;
            match joiner.join(master, PATIENCE).await {
                Ok(joined) => return Ok(joined),
                Err(error) if error.is_transient() => tracing::debug!(node = self.number, %error, "cannot join yet"),
                Err(error) => return Err(error).with_context(|| format!("{} cannot join", applicant.name)),
            }
            drop(turn);
            sleep(PAUSE).await;
        }
    }

    /// Keeps a session with a master. Work comes from one of them.
    async fn stay(self: Arc<Self>, master: Endpoint, tls: Arc<ClientConfig>, works: bool) {
        loop {
            if let Err(error) = self.keep(&master, tls.clone(), works).await {
                tracing::debug!(node = self.number, %master, error = format!("{error:#}"), "a session ended");
            }
            sleep(PAUSE).await;
        }
    }

    async fn keep(&self, master: &Endpoint, tls: Arc<ClientConfig>, works: bool) -> Result<()> {
        let turn = self.shared.turns.acquire().await.context("wait for its turn")?;
        let (up, said) = mpsc::channel(QUEUE);
        say(&up, Up::Hello(self.hello())).await?;
        if works {
            self.lock().told.clear();
            say(&up, Up::Subscribe(Subscribe { last_revision: 0, takes_endpoints_change: true })).await?;
        }
        let channel = dial_session(master, tls, PATIENCE).await?;
        let mut client = NodesClient::new(channel).max_decoding_message_size(LARGEST_MESSAGE);
        let heard = tokio::time::timeout(PATIENCE, client.session(ReceiverStream::new(said))).await;
        let mut heard = heard.context("the master does not welcome it")??.into_inner();
        let first = tokio::time::timeout(PATIENCE, heard.message()).await.context("the master says nothing")??;
        let Some(Down::Welcome(welcome)) = first.and_then(|first| first.message) else { bail!("it is not welcome") };
        let interval = HeartbeatInterval::from_millis(welcome.heartbeat_millis);
        drop(turn);
        let ended = tokio::select! {
            ended = self.hear(heard, &up, interval) => ended,
            ended = self.beat(&up, interval) => ended,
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

    async fn hear(
        &self,
        mut heard: Streaming<NodeDown>,
        up: &mpsc::Sender<NodeUp>,
        interval: HeartbeatInterval,
    ) -> Result<()> {
        while let Some(received) = interval.next(&mut heard, || GONE).await {
            let Some(NodeDown { message }) = received? else { bail!("the master has ended it") };
            if let Some(answer) = message.map(|message| self.take(message)).transpose()?.flatten() {
                say(up, answer).await?;
            }
        }
        bail!("the master is silent")
    }

    /// With a heartbeat the master is told what the node has programmed, too. There are no Services, so nobody waits for it.
    async fn beat(&self, up: &mpsc::Sender<NodeUp>, interval: HeartbeatInterval) -> Result<()> {
        let (mut ticks, mut sequence, mut acknowledged) = (every(interval.get()), 0, 0);
        let mut measured = Instant::now();
        loop {
            ticks.tick().await;
            sequence += 1;
            let usage = (measured <= Instant::now()).then(|| self.usage());
            measured += MEASURED * u32::from(usage.is_some());
            say(up, Up::Heartbeat(Heartbeat { usage, ..self.heartbeat(sequence) })).await?;
            let generation = self.network.load(Ordering::Relaxed);
            if generation != acknowledged {
                acknowledged = generation;
                say(up, Up::NetworkApplied(NetworkApplied { generation })).await?;
            }
        }
    }

    /// Conditions come with the first.
    fn heartbeat(&self, sequence: u64) -> Heartbeat {
        let is_ready = self.lock().has_addresses;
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

    /// Takes in what a master says; gives what it is to be told.
    fn take(&self, message: Down) -> Result<Option<Up>> {
        match message {
            Down::PodAssigned(assigned) => {
                return self
                    .assigned(&serde_json::from_slice(&assigned.pod_json).context("a pod that cannot be read")?);
            }
            Down::PodRemoved(removed) => drop(self.lock().pods.remove(&removed.uid)),
            Down::NetworkChange(change) => return Ok(self.learn(&change)),
            Down::SyncComplete(_) => self.lock().complete(),
            _ => {}
        }
        Ok(None)
    }

    /// With addresses for pods it is ready, and says so at once.
    fn learn(&self, told: &NetworkChange) -> Option<Up> {
        self.network.fetch_max(told.generation, Ordering::Relaxed);
        let Some(Change::Node(node)) = &told.change else { return None };
        if nodes::number(&node.name) != Some(self.number) || node.pod_cidr.is_empty() {
            return None;
        }
        if std::mem::replace(&mut self.lock().has_addresses, true) {
            return None;
        }
        let conditions_json = nodes::conditions(true).to_string().into();
        Some(Up::Heartbeat(Heartbeat { conditions_json, ..Heartbeat::default() }))
    }

    /// A pod runs as soon as it is here, and has stopped as soon as it is to.
    fn assigned(&self, pod: &Value) -> Result<Option<Up>> {
        let text = |field: &str| pod["metadata"][field].as_str().map(str::to_owned);
        let [namespace, name, uid] = [text("namespace"), text("name"), text("uid")]
            .map(|text| text.context("a pod has a namespace, a name and a uid"));
        let (namespace, name, uid) = (namespace?, name?, uid?);
        self.lock().told.insert(uid.clone());
        if text("deletionTimestamp").is_some() {
            self.lock().pods.remove(&uid);
            return Ok(Some(Up::PodTerminated(PodTerminated { namespace, name, uid })));
        }
        if self.lock().pods.insert(uid.clone(), (namespace.clone(), name.clone())).is_none() {
            self.shared.awaited.has_come(&name);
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

async fn say(up: &mpsc::Sender<NodeUp>, message: Up) -> Result<()> {
    up.send_timeout(NodeUp { message: Some(message) }, GONE).await.ok().context("the connection takes nothing any more")
}

/// The status of a pod that has run since it was created.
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
    fn pods_that_went_without_a_word_do_not_run_any_more() {
        let mut state = State::default();
        state.pods.extend(["a", "b"].map(|uid| (uid.to_owned(), Default::default())));
        state.told.insert("b".to_owned());
        state.complete();
        assert_eq!(state.pods.into_keys().collect::<Vec<_>>(), ["b"]);
    }
}
