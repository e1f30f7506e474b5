//! Opens and closes sessions as the plan decides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use rustls::ClientConfig;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::DropGuard;
use xebec_node_plan::node::master_selection::identity::{Greeting, Verdict};
use xebec_node_plan::node::master_selection::{Event, Masters, Millis, SessionAction};
use xebec_proto::endpoint::Endpoint;
use xebec_proto::retries::FailureStreak;
use xebec_proto::v1::Hello;

use super::anonymous::AnonymousDialer;
use super::finder::MasterFinder;
use super::isolation::{self, Watchdog};
use super::machine::{Machine, Origin};
use super::master_lists::MasterLists;
use super::membership::Membership;
use super::objects::{ObjectClient, Objects};
use super::pki::Pki;
use super::renewal::Renewal;
use super::session::{self, Answer, SessionError, SessionEvent, SessionUpdate};
use super::{Cluster, ImageFinder, LinkError, NetworkUpdate, TokenIssuer, Uplink, Work};

/// Capacity of the work queue. When it is full, the master has to wait.
const WORK_QUEUE_SIZE: usize = 64;
const NETWORK_QUEUE_SIZE: usize = 1024;
const EVENT_QUEUE_SIZE: usize = 64;
const TICK: Duration = Duration::from_secs(1);
/// After this long without any session, the `--server` addresses are asked for the masters again.
const REDISCOVER_AFTER: Duration = Duration::from_secs(10);

/// The agent's link to its cluster, split into the handles that its subsystems use.
pub struct Link {
    pub cluster: Cluster,
    /// Reports to the masters.
    pub uplink: Uplink,
    /// Pod-related work, in order.
    pub work: mpsc::Receiver<Work>,
    /// Network updates, in order.
    pub network: mpsc::Receiver<NetworkUpdate>,
    /// Issues ServiceAccount tokens for pods.
    pub tokens: Arc<dyn TokenIssuer>,
    /// Makes the node's other API requests.
    pub objects: Arc<dyn Objects>,
    /// Connects to the masters for requests that are forwarded for other clients.
    pub anonymous: AnonymousDialer,
    /// Finds the nodes that have an image.
    pub finder: Arc<dyn ImageFinder>,
    /// The node's TLS configuration, always with the latest certificate.
    pub tls: watch::Receiver<Arc<ClientConfig>>,
    /// Ends the sessions when it is dropped.
    pub guard: LinkGuard,
}

impl Link {
    /// Starts a session with each master. `node` describes this node: labels, taints, capacity, addresses, nodeInfo.
    pub fn start(membership: Membership, node: &Node) -> Link {
        let (work, work_receiver) = mpsc::channel(WORK_QUEUE_SIZE);
        let (network, network_receiver) = mpsc::channel(NETWORK_QUEUE_SIZE);
        let uplink = Uplink::new();
        let hello = Hello {
            node_name: membership.node_name().to_owned(),
            node_json: serde_json::to_vec(node).expect("API types have string keys only").into(),
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            takes_heartbeat_interval: true,
        };
        let (identity, tls) = watch::channel(membership.tls.clone());
        let connected = watch::Sender::default();
        let renewal = Renewal {
            pki: membership.pki.clone(),
            tls: identity,
            uplink: uplink.clone(),
            connected: connected.subscribe(),
        };
        let renew: Arc<Notify> = Arc::default();
        let trusted_cas = watch::Sender::default();
        let renewal = tokio::spawn(renewal.run(renew.clone(), trusted_cas.subscribe()));
        let (masters, known_masters) = watch::channel(membership.masters.clone());
        let anonymous = AnonymousDialer::new(tls.clone(), known_masters);
        let last_revision = Arc::new(AtomicU64::new(0));
        let liveness = Arc::default();
        let finder = Arc::new(MasterFinder::new(connected.subscribe()));
        let objects = Arc::new(ObjectClient(connected.subscribe()));
        let tokens = objects.clone();
        let watchdog = Watchdog::default();
        let context = session::SessionContext {
            tls: tls.clone(),
            renew,
            trusted_cas,
            hello,
            is_copy: Machine::load(&membership.pki).origin() != Origin::Original,
            uplink: uplink.clone(),
            work,
            network,
            last_revision,
            liveness,
            connected,
            watchdog: watchdog.clone(),
        };
        let cluster = membership.cluster.clone();
        let _sessions = isolation::spawn(Supervisor::new(membership, context, masters).run());
        let guard = LinkGuard { tasks: [tokio::spawn(watchdog.feed()), renewal], _sessions };
        Link {
            cluster,
            uplink,
            work: work_receiver,
            network: network_receiver,
            tokens,
            objects,
            anonymous,
            finder,
            tls,
            guard,
        }
    }
}

/// Ends the sessions when it is dropped.
pub struct LinkGuard {
    tasks: [JoinHandle<()>; 2],
    _sessions: DropGuard,
}

impl Drop for LinkGuard {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

struct RunningSession {
    id: u64,
    task: JoinHandle<()>,
    /// Set to true once, when this session becomes the source of work.
    subscribe: watch::Sender<bool>,
}

impl Drop for RunningSession {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Supervisor {
    membership: Membership,
    context: session::SessionContext,
    plan: Masters,
    sessions: BTreeMap<String, RunningSession>,
    lists: MasterLists,
    last_id: u64,
    started: Instant,
    event_sender: mpsc::Sender<SessionEvent>,
    event_receiver: mpsc::Receiver<SessionEvent>,
    /// Publishes the masters' addresses to the rest of the agent.
    masters: watch::Sender<Vec<String>>,
    /// The foreign cluster ID last logged for each master. Avoids repeated warnings, since the master is redialed every
    /// few seconds.
    logged: BTreeMap<String, String>,
    failures: BTreeMap<String, FailureStreak>,
    connected_at: Instant,
    /// This is a copy, and the original has appeared.
    is_displaced: bool,
}

impl Supervisor {
    fn new(
        membership: Membership,
        context: session::SessionContext,
        masters: watch::Sender<Vec<String>>,
    ) -> Supervisor {
        let plan = Masters::new(membership.node_name());
        let (event_sender, event_receiver) = mpsc::channel(EVENT_QUEUE_SIZE);
        let (sessions, started) = (BTreeMap::new(), Instant::now());
        Supervisor {
            membership,
            context,
            plan,
            sessions,
            lists: MasterLists::default(),
            last_id: 0,
            started,
            event_sender,
            event_receiver,
            masters,
            logged: BTreeMap::new(),
            failures: BTreeMap::new(),
            connected_at: started,
            is_displaced: false,
        }
    }

    async fn run(mut self) {
        tokio::spawn(self.context.watchdog.clone().count());
        let mut tick = tokio::time::interval(TICK);
        self.step(Event::Masters(self.membership.masters.clone())).await;
        while !self.is_displaced {
            tokio::select! {
                Some(event) = self.event_receiver.recv() => self.handle_session_event(event).await,
                _ = tick.tick() => self.tick().await,
            }
        }
        self.give_way().await;
    }

    async fn tick(&mut self) {
        self.masters.send_replace(self.context.connected.borrow().with_balancer(&self.membership.saved.masters));
        self.failures.retain(|master, _| self.sessions.contains_key(master));
        if !self.context.connected.borrow().is_empty() {
            self.connected_at = Instant::now();
        } else if self.connected_at.elapsed() >= REDISCOVER_AFTER {
            self.connected_at = Instant::now();
            self.step(Event::Masters(self.membership.saved.addresses())).await;
        }
        self.step(Event::Tick).await;
    }

    /// Ends all sessions for good, and removes the pods, which run on the original.
    async fn give_way(mut self) {
        for master in self.sessions.keys().cloned().collect::<Vec<_>>() {
            self.close(&master).await;
        }
        self.save(|pki| Machine::load(pki).record_duplicate()).await;
        let error = Machine::load(&self.membership.pki).duplicate_error(self.membership.node_name());
        tracing::error!(error = &error as &dyn std::error::Error, "leaving the cluster");
        let revision = self.context.last_revision.load(Ordering::Relaxed);
        self.context.work.send(Work::Synced { revision, pods: BTreeSet::new() }).await.ok();
        // The agent's other parts need their channels open.
        std::future::pending().await
    }

    fn handle_failure(&mut self, master: &str, failure: &SessionError) {
        self.is_displaced |= self.context.is_copy && failure.answer() == Answer::InUse;
        let error = failure as &dyn std::error::Error;
        if self.failures.entry(master.to_owned()).or_default().failed() {
            tracing::warn!(master, error, remedy = failure.remedy(), "sessions with master keep failing");
        } else {
            tracing::info!(master, error, "session with master failed");
        }
    }

    /// Returns the load balancers to try for a master. If another master is reachable directly, this one is just down.
    fn balancers(&self, master: &String) -> Vec<Endpoint> {
        let saved = &self.membership.saved;
        let are_needed = saved.masters.contains(master) && !self.context.connected.borrow().has_direct(&saved.masters);
        saved.balancers().filter(|_| are_needed).filter_map(|address| address.parse().ok()).collect()
    }

    /// Handles a session's event. Events from a session that has been closed are ignored.
    async fn handle_session_event(&mut self, SessionEvent { master, session, update: news }: SessionEvent) {
        if self.sessions.get(&master).is_none_or(|running| running.id != session) {
            return;
        }
        let event = match news {
            SessionUpdate::Event(event) => event,
            SessionUpdate::Failed(error) => return self.handle_failure(&master, &error),
            SessionUpdate::Greeted(greeting, reply) => {
                // A session that has ended meanwhile is closed like any other.
                reply.send(self.check_cluster_identity(&master, &greeting).await).ok();
                return;
            }
        };
        if let Event::Masters(masters) = event {
            self.failures.remove(&master);
            self.lists.record(&master, masters);
        } else {
            self.step(event).await;
        }
        if let Some(masters) = self.lists.agreed() {
            self.save_masters(&masters).await;
            self.step(Event::Masters(masters)).await;
        }
    }

    async fn check_cluster_identity(&mut self, master: &str, greeting: &Greeting) -> Verdict {
        let (known, now): (Vec<String>, _) = (self.sessions.keys().cloned().collect(), self.now());
        let verdict = self.membership.identity.greet(master, greeting, &known, now);
        match verdict {
            Verdict::Accept => {}
            Verdict::Adopt => self.save_cluster_id().await,
            Verdict::Defer | Verdict::Refuse => self.log_other_cluster(master, &greeting.cluster_id, verdict),
        }
        verdict
    }

    fn log_other_cluster(&mut self, master: &str, other: &str, verdict: Verdict) {
        self.logged.retain(|master, _| self.sessions.contains_key(master));
        if self.logged.insert(master.to_owned(), other.to_owned()).as_deref() == Some(other) {
            return;
        }
        let (cluster_id, path) = (self.membership.identity.id(), self.membership.pki.cluster_id_path());
        let remedy = match verdict {
            Verdict::Defer => "this node will switch to it as soon as no master of its own cluster responds".to_owned(),
            _ => format!(
                "to move this node to that cluster, write the other cluster's ID into {} and restart the agent",
                path.display()
            ),
        };
        tracing::warn!(master, own = cluster_id, other, remedy, "a master belongs to another cluster; ignoring it");
    }

    fn now(&self) -> Millis {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    async fn step(&mut self, event: Event) {
        for action in self.plan.step(event, self.now(), rand::random::<f64>()) {
            tracing::debug!(?action, "link");
            match action {
                SessionAction::Dial { master, after } => self.dial(master, Duration::from_millis(after)).await,
                SessionAction::Close(master) => self.close(&master).await,
                SessionAction::Subscribe(master) => self.subscribe(&master),
            }
        }
    }

    async fn dial(&mut self, master: String, after: Duration) {
        self.close(&master).await;
        self.last_id += 1;
        let (subscribe, subscribed) = watch::channel(false);
        let events =
            session::EventSender { master: master.clone(), session: self.last_id, sender: self.event_sender.clone() };
        let task = tokio::spawn(session::run(self.context.clone(), events, subscribed, after, self.balancers(&master)));
        self.sessions.insert(master, RunningSession { id: self.last_id, task, subscribe });
    }

    /// Closes the session, and returns once it can no longer deliver anything.
    async fn close(&mut self, master: &str) {
        self.lists.forget(master);
        let Some(mut running) = self.sessions.remove(master) else { return };
        let now = self.now();
        self.membership.identity.closed(master, now);
        running.task.abort();
        // The task has either finished or been aborted; both are fine.
        drop((&mut running.task).await);
    }

    fn subscribe(&self, master: &str) {
        if let Some(running) = self.sessions.get(master) {
            let revision = self.context.last_revision.load(Ordering::Relaxed);
            tracing::info!(master, revision, "subscribed to master for work");
            running.subscribe.send_replace(true);
        }
    }

    async fn save_masters(&mut self, masters: &[String]) {
        if masters.is_empty() || self.membership.saved.masters == masters {
            return;
        }
        self.membership.saved.masters = masters.to_vec();
        tracing::info!(?masters, "the list of masters has changed");
        let saved = self.membership.saved.clone();
        self.save(move |pki| pki.save_cluster(&saved)).await;
    }

    async fn save_cluster_id(&mut self) {
        let id = self.membership.identity.id().to_owned();
        if id != self.membership.saved.cluster_id {
            tracing::warn!(
                old = self.membership.saved.cluster_id,
                new = id,
                "switching to a restored or recovered cluster"
            );
        }
        self.membership.saved.cluster_id = id;
        let saved = self.membership.saved.clone();
        self.save(move |pki| pki.save_cluster_id(&saved.cluster_id).and_then(|()| pki.save_cluster(&saved))).await;
    }

    /// Writes on a blocking thread: a slow disk must not delay heartbeats.
    async fn save(&self, write: impl FnOnce(&Pki) -> Result<(), LinkError> + Send + 'static) {
        let pki = self.membership.pki.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || write(&pki)).await {
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                "failed to save the cluster ID and master addresses"
            );
        }
    }
}
