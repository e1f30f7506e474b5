//! Keeps the sessions that the plan wants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use rustls::ClientConfig;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::DropGuard;
use xebec_node_plan::link::identity::{Greeting, Verdict};
use xebec_node_plan::link::{Action, Event, Masters, Millis};
use xebec_proto::v1::Hello;

use super::anonymous::AnonymousDialer;
use super::finder::MasterFinder;
use super::isolation::{self, Watchdog};
use super::membership::Membership;
use super::objects::{ObjectClient, Objects};
use super::pki::Pki;
use super::renewal::Renewal;
use super::session::{self, News, SessionEvent};
use super::{Cluster, ImageFinder, LinkError, NetworkUpdate, TokenIssuer, Uplink, Work};

/// Work that waits; the master waits with what follows.
const WORK: usize = 64;
const NETWORK: usize = 1024;
const TOLD: usize = 64;
const TICK: Duration = Duration::from_secs(1);

/// The agent's link to its cluster, as parts for those who use them.
pub struct Link {
    /// The cluster.
    pub cluster: Cluster,
    /// Where to report.
    pub uplink: Uplink,
    /// What to do about pods, in order.
    pub work: mpsc::Receiver<Work>,
    /// What to know of the network, in order.
    pub network: mpsc::Receiver<NetworkUpdate>,
    /// Who gives tokens to pods.
    pub tokens: Arc<dyn TokenIssuer>,
    /// What else the node asks of the API.
    pub objects: Arc<dyn Objects>,
    /// By which requests of others reach the masters.
    pub anonymous: AnonymousDialer,
    /// Who knows which nodes have an image.
    pub finder: Arc<dyn ImageFinder>,
    /// What this node proves itself with, always the newest.
    pub tls: watch::Receiver<Arc<ClientConfig>>,
    /// Ends the sessions when it is dropped.
    pub guard: LinkGuard,
}

impl Link {
    /// Starts to keep a session with each master. `node` describes this node: labels, taints, capacity, addresses, nodeInfo.
    pub fn start(membership: Membership, node: &Node) -> Link {
        let (work, works) = mpsc::channel(WORK);
        let (network, networks) = mpsc::channel(NETWORK);
        let uplink = Uplink::new();
        let hello = Hello {
            node_name: membership.node_name().to_owned(),
            node_json: serde_json::to_vec(node).expect("API types have string keys only").into(),
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            takes_heartbeat_interval: true,
        };
        let (identity, tls) = watch::channel(membership.tls.clone());
        let renewal = Renewal { pki: membership.pki.clone(), tls: identity, uplink: uplink.clone() };
        let renew: Arc<Notify> = Arc::default();
        let authorities = watch::Sender::default();
        let renewal = tokio::spawn(renewal.run(renew.clone(), authorities.subscribe()));
        let (masters, known_masters) = watch::channel(membership.masters.clone());
        let anonymous = AnonymousDialer::new(tls.clone(), known_masters);
        let last_revision = Arc::new(AtomicU64::new(0));
        let heard = Arc::default();
        let connected = watch::Sender::default();
        let finder = Arc::new(MasterFinder::new(connected.subscribe()));
        let objects = Arc::new(ObjectClient(connected.subscribe()));
        let tokens = objects.clone();
        let watchdog = Watchdog::default();
        let context = session::Context {
            tls: tls.clone(),
            renew,
            authorities,
            hello,
            uplink: uplink.clone(),
            work,
            network,
            last_revision,
            heard,
            connected,
            watchdog: watchdog.clone(),
        };
        let cluster = membership.cluster.clone();
        let _sessions = isolation::spawn(Supervisor::new(membership, context, masters).run());
        let guard = LinkGuard { tasks: [tokio::spawn(watchdog.feed()), renewal], _sessions };
        Link { cluster, uplink, work: works, network: networks, tokens, objects, anonymous, finder, tls, guard }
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

struct Running {
    id: u64,
    task: JoinHandle<()>,
    /// Turned to true once: this session is the one that work comes from.
    subscribe: watch::Sender<bool>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Supervisor {
    membership: Membership,
    context: session::Context,
    plan: Masters,
    sessions: BTreeMap<String, Running>,
    last_id: u64,
    started: Instant,
    told: mpsc::Sender<SessionEvent>,
    hears: mpsc::Receiver<SessionEvent>,
    /// The masters, for others of this agent.
    masters: watch::Sender<Vec<String>>,
    /// The other cluster that was last logged for each master, which is dialled again every few seconds.
    logged: BTreeMap<String, String>,
}

impl Supervisor {
    fn new(membership: Membership, context: session::Context, masters: watch::Sender<Vec<String>>) -> Supervisor {
        let plan = Masters::new(membership.node_name());
        let (told, hears) = mpsc::channel(TOLD);
        let (sessions, started) = (BTreeMap::new(), Instant::now());
        Supervisor {
            membership,
            context,
            plan,
            sessions,
            last_id: 0,
            started,
            told,
            hears,
            masters,
            logged: BTreeMap::new(),
        }
    }

    async fn run(mut self) {
        tokio::spawn(self.context.watchdog.clone().count());
        let mut tick = tokio::time::interval(TICK);
        self.step(Event::Masters(self.membership.masters.clone())).await;
        loop {
            tokio::select! {
                Some(told) = self.hears.recv() => self.hear(told).await,
                _ = tick.tick() => self.step(Event::Tick).await,
            }
        }
    }

    /// What a session said that is not there any more does not count.
    async fn hear(&mut self, SessionEvent { master, session, news }: SessionEvent) {
        if self.sessions.get(&master).is_none_or(|running| running.id != session) {
            return;
        }
        let event = match news {
            News::Event(event) => event,
            News::Greeted(greeting, reply) => {
                // A session that has ended meanwhile is closed like any other.
                reply.send(self.judge(&master, &greeting).await).ok();
                return;
            }
        };
        if let Event::Masters(masters) = &event {
            self.save_masters(masters).await;
        }
        self.step(event).await;
    }

    async fn judge(&mut self, master: &str, greeting: &Greeting) -> Verdict {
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
        let (own, path) = (self.membership.identity.id(), self.membership.pki.cluster_id_path());
        let remedy = match verdict {
            Verdict::Defer => "this node follows it as soon as no master of its own cluster answers".to_owned(),
            _ => format!("to move this node there, write the other id into {} and restart the agent", path.display()),
        };
        tracing::warn!(master, own, other, remedy, "a master belongs to another cluster; ignoring it");
    }

    fn now(&self) -> Millis {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    async fn step(&mut self, event: Event) {
        for action in self.plan.step(event, self.now(), rand::random::<f64>()) {
            tracing::debug!(?action, "link");
            match action {
                Action::Dial { master, after } => self.dial(master, Duration::from_millis(after)).await,
                Action::Close(master) => self.close(&master).await,
                Action::Subscribe(master) => self.subscribe(&master),
            }
        }
    }

    async fn dial(&mut self, master: String, after: Duration) {
        self.close(&master).await;
        self.last_id += 1;
        let (subscribe, subscribed) = watch::channel(false);
        let events = session::EventSender { master: master.clone(), session: self.last_id, told: self.told.clone() };
        let task = tokio::spawn(session::run(self.context.clone(), events, subscribed, after));
        self.sessions.insert(master, Running { id: self.last_id, task, subscribe });
    }

    /// Returns when the session hands on nothing any more.
    async fn close(&mut self, master: &str) {
        let Some(mut running) = self.sessions.remove(master) else { return };
        let now = self.now();
        self.membership.identity.closed(master, now);
        running.task.abort();
        // It has ended by itself, or by this; both are well.
        drop((&mut running.task).await);
    }

    fn subscribe(&self, master: &str) {
        if let Some(running) = self.sessions.get(master) {
            let revision = self.context.last_revision.load(Ordering::Relaxed);
            tracing::info!(master, revision, "work comes from this master now");
            running.subscribe.send_replace(true);
        }
    }

    async fn save_masters(&mut self, masters: &[String]) {
        if masters.is_empty() || self.membership.saved.masters == masters {
            return;
        }
        self.membership.saved.masters = masters.to_vec();
        tracing::info!(?masters, "the masters have changed");
        self.masters.send_replace(masters.to_vec());
        let saved = self.membership.saved.clone();
        self.save(move |pki| pki.save_cluster(&saved)).await;
    }

    async fn save_cluster_id(&mut self) {
        let id = self.membership.identity.id().to_owned();
        if id != self.membership.saved.cluster_id {
            tracing::warn!(
                old = self.membership.saved.cluster_id,
                new = id,
                "following a restored or recovered cluster"
            );
        }
        self.membership.saved.cluster_id = id;
        let saved = self.membership.saved.clone();
        self.save(move |pki| pki.save_cluster_id(&saved.cluster_id).and_then(|()| pki.save_cluster(&saved))).await;
    }

    /// Off this thread: a slow disk must not delay heartbeats.
    async fn save(&self, write: impl FnOnce(&Pki) -> Result<(), LinkError> + Send + 'static) {
        let pki = self.membership.pki.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || write(&pki)).await {
            tracing::warn!(error = &error as &dyn std::error::Error, "cannot save the cluster's id and masters");
        }
    }
}
