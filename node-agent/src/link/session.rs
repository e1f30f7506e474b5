//! One session with one master: dial, introduce, then read and write until either fails.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustls::ClientConfig;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use xebec_node_plan::addresses::RangesV6;
use xebec_node_plan::link::Event;
use xebec_node_plan::link::identity::{Greeting, Verdict};
use xebec_proto::dial::{DialError, dial_session};
use xebec_proto::endpoint::{Endpoint, EndpointError};
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::v1::node_down::Message as Down;
use xebec_proto::v1::node_up::Message as Up;
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::{Hello, NodeDown, NodeUp, TrustedAuthorities, Welcome};

use super::dialer::{Connected, Master};
use super::isolation::Watchdog;
use super::receive::Receiver;
use super::{NetworkUpdate, Uplink, Work, transmit};

/// For the connection, and for the welcome: a master that is short of CPU takes its time for each.
const DIAL: Duration = Duration::from_secs(5);
const WELCOME: Duration = Duration::from_secs(5);
/// A pod comes with its ConfigMaps and Secrets, of up to a mebibyte each.
const LARGEST_MESSAGE: usize = 64 << 20;
/// Reports that wait for the connection.
const OUTBOUND: usize = 64;

/// What all sessions share.
#[derive(Clone)]
pub(super) struct Context {
    /// What to dial with: the newest certificate.
    pub(super) tls: watch::Receiver<Arc<ClientConfig>>,
    /// Asks for a new certificate.
    pub(super) renew: Arc<Notify>,
    /// By whom masters are to be known, as a master has said last.
    pub(super) authorities: watch::Sender<TrustedAuthorities>,
    pub(super) hello: Hello,
    pub(super) uplink: Uplink,
    pub(super) work: mpsc::Sender<Work>,
    pub(super) network: mpsc::Sender<NetworkUpdate>,
    /// The highest revision that any master has told.
    pub(super) last_revision: Arc<AtomicU64>,
    pub(super) heard: Arc<LastHeard>,
    pub(super) connected: watch::Sender<Connected>,
    pub(super) watchdog: Watchdog,
}

/// By when each master will have been heard again, if all is well.
#[derive(Default)]
pub(super) struct LastHeard(Mutex<BTreeMap<String, Instant>>);

impl LastHeard {
    pub(super) fn note(&self, master: &str, interval: HeartbeatInterval) {
        self.lock().insert(master.to_owned(), Instant::now() + interval.look());
    }

    /// Whether another master speaks. One that fell silent with this one does not.
    pub(super) fn hears_others(&self, master: &str) -> bool {
        self.lock().iter().any(|(other, again)| other != master && Instant::now() < *again)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Something that happened to a session.
pub(super) struct SessionEvent {
    pub(super) master: String,
    pub(super) session: u64,
    pub(super) news: News,
}

pub(super) enum News {
    Event(Event),
    /// The session takes nothing from the master before it has the verdict.
    Greeted(Greeting, oneshot::Sender<Verdict>),
}

/// By which a session tells the supervisor.
#[derive(Clone)]
pub(super) struct EventSender {
    pub(super) master: String,
    pub(super) session: u64,
    pub(super) told: mpsc::Sender<SessionEvent>,
}

impl EventSender {
    pub(super) async fn tell(&self, event: Event) {
        self.send(News::Event(event)).await;
    }

    /// Fails unless the master belongs to this node's cluster.
    async fn check_cluster(&self, welcome: &Welcome) -> Result<(), Ended> {
        let greeting = Greeting { cluster_id: welcome.cluster_id.clone(), supersedes: welcome.supersedes.clone() };
        let (reply, verdict) = oneshot::channel();
        self.send(News::Greeted(greeting, reply)).await;
        match verdict.await.map_err(|_| Ended::Ending)? {
            Verdict::Accept | Verdict::Adopt => Ok(()),
            Verdict::Defer | Verdict::Refuse => Err(Ended::OtherCluster(welcome.cluster_id.clone())),
        }
    }

    async fn send(&self, news: News) {
        let (master, session) = (self.master.clone(), self.session);
        // Without a supervisor there is nobody to tell, and this task is about to be ended.
        drop(self.told.send(SessionEvent { master, session, news }).await);
    }
}

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error(transparent)]
    Address(#[from] EndpointError),
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("the master ended the session: {}", .0.message())]
    Status(Box<Status>),
    #[error("the master did not welcome this node in time")]
    NoWelcome,
    #[error("the master is silent")]
    Silent,
    #[error("the connection takes nothing any more")]
    Stuck,
    #[error("what the master said does not fit together")]
    OutOfStep,
    #[error("the master belongs to another cluster, {0}")]
    OtherCluster(String),
    #[error("the agent is stalled")]
    Stalled,
    #[error("the agent is ending")]
    Ending,
}

impl From<Status> for Ended {
    fn from(status: Status) -> Ended {
        Ended::Status(Box::new(status))
    }
}

/// Waits, connects, and keeps the session until it breaks; then says so.
pub(super) async fn run(context: Context, events: EventSender, subscribed: watch::Receiver<bool>, after: Duration) {
    tokio::time::sleep(after).await;
    context.watchdog.responsive().await;
    if let Err(ended) = keep(&context, &events, subscribed).await {
        let master = events.master.as_str();
        tracing::info!(master, error = &ended as &dyn std::error::Error, "no session with this master");
    }
    events.tell(Event::Lost(events.master.clone())).await;
}

async fn keep(context: &Context, events: &EventSender, subscribed: watch::Receiver<bool>) -> Result<(), Ended> {
    let endpoint: Endpoint = events.master.parse()?;
    let tls = context.tls.borrow().clone();
    let channel = dial_session(&endpoint, tls, DIAL).await?;
    let (outbound, messages) = mpsc::channel(OUTBOUND);
    transmit::send(&outbound, Up::Hello(context.hello.clone())).await?;
    let (welcome, inbound) = open(channel.clone(), messages).await?;
    events.check_cluster(&welcome).await?;
    tracing::info!(master = events.master, name = welcome.master_name, "session with this master");
    events.tell(Event::Connected(events.master.clone())).await;
    if let Some(ranges) = ranges_v6(&welcome) {
        context.network.send(NetworkUpdate::RangesV6(ranges)).await.map_err(|_| Ended::Ending)?;
    }
    let interval = HeartbeatInterval::from_millis(welcome.heartbeat_millis);
    events.tell(Event::Masters(welcome.masters)).await;
    let master = Arc::new(Master::new(endpoint, channel, context.tls.clone()));
    context.connected.send_modify(|masters| masters.put(&events.master, &master));
    let receiver = Receiver::new(context.clone(), events.clone(), master, subscribed.clone());
    tokio::select! {
        ended = receiver.run(inbound, interval) => ended,
        ended = transmit::run(context, outbound, subscribed, interval) => ended,
        () = context.watchdog.stalled() => Err(Ended::Stalled),
    }
}

/// Both or none: with one of them there is nothing to do.
fn ranges_v6(welcome: &Welcome) -> Option<RangesV6> {
    let Welcome { cluster_cidr_v6, service_cidr_v6, .. } = welcome;
    Some(RangesV6 { pods: cluster_cidr_v6.parse().ok()?, services: service_cidr_v6.parse().ok()? })
}

async fn open(channel: Channel, messages: mpsc::Receiver<NodeUp>) -> Result<(Welcome, Streaming<NodeDown>), Ended> {
    let mut client = NodesClient::new(channel).max_decoding_message_size(LARGEST_MESSAGE);
    let opened = async {
        let mut inbound = client.session(ReceiverStream::new(messages)).await?.into_inner();
        let first = inbound.message().await?;
        Ok::<_, Status>((first, inbound))
    };
    let (first, inbound) = tokio::time::timeout(WELCOME, opened).await.map_err(|_| Ended::NoWelcome)??;
    match first.and_then(|first| first.message) {
        Some(Down::Welcome(welcome)) => Ok((welcome, inbound)),
        _ => Err(Ended::NoWelcome),
    }
}
