//! One session with one master: connects, exchanges Hello and Welcome, then reads and writes until either fails.

mod receive;
mod transmit;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use receive::SessionReceiver;
use rustls::{CertificateError, ClientConfig};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};
use xebec_node_plan::network::addresses::RangesV6;
use xebec_node_plan::node::master_selection::Event;
use xebec_node_plan::node::master_selection::identity::{Greeting, Verdict};
use xebec_proto::dial::{DialError, dial_session};
use xebec_proto::endpoint::{Endpoint, EndpointError};
use xebec_proto::session::{COPY_KEY, HeartbeatInterval, INSTANCE_KEY};
use xebec_proto::v1::node_down::Message as Down;
use xebec_proto::v1::node_up::Message as Up;
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::{Hello, NodeDown, NodeUp, TrustedAuthorities, Welcome};

use super::dialer::{ConnectedMasters, Master};
use super::isolation::Watchdog;
use super::{NetworkUpdate, Uplink, Work, balancer};

/// Timeouts for connecting and for the Welcome. A master that is short of CPU can be slow with each.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
const WELCOME_TIMEOUT: Duration = Duration::from_secs(5);
/// A pod is sent with its ConfigMaps and Secrets, of up to 1 MiB each.
const MAX_MESSAGE_SIZE: usize = 64 << 20;
/// Number of reports that can be queued for the connection.
const OUTBOUND_QUEUE_SIZE: usize = 64;

/// Identifies this process to the masters.
static INSTANCE: LazyLock<u64> = LazyLock::new(rand::random);

/// State shared by all sessions.
#[derive(Clone)]
pub(crate) struct SessionContext {
    /// The TLS configuration for new connections, with the latest certificate.
    pub(crate) tls: watch::Receiver<Arc<ClientConfig>>,
    /// Triggers a certificate renewal.
    pub(crate) renew: Arc<Notify>,
    /// The trusted CAs, as last received from a master.
    pub(crate) trusted_cas: watch::Sender<TrustedAuthorities>,
    pub(crate) hello: Hello,
    /// Whether the data directory may come from another machine.
    pub(crate) is_copy: bool,
    pub(crate) uplink: Uplink,
    pub(crate) work: mpsc::Sender<Work>,
    pub(crate) network: mpsc::Sender<NetworkUpdate>,
    /// The highest revision received from any master.
    pub(crate) last_revision: Arc<AtomicU64>,
    pub(crate) liveness: Arc<MasterLiveness>,
    pub(crate) connected: watch::Sender<ConnectedMasters>,
    pub(crate) watchdog: Watchdog,
}

/// For each master, the time by which its next message is expected.
#[derive(Default)]
pub(crate) struct MasterLiveness(Mutex<BTreeMap<String, Instant>>);

impl MasterLiveness {
    pub(crate) fn record_message(&self, master: &str, interval: HeartbeatInterval) {
        self.lock().insert(master.to_owned(), Instant::now() + interval.poll_timeout());
    }

    /// Whether another master is still sending. One that went silent at the same time as `master` does not count.
    pub(crate) fn others_are_alive(&self, master: &str) -> bool {
        self.lock().iter().any(|(other, expected_by)| other != master && Instant::now() < *expected_by)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An event from a session to the supervisor.
pub(crate) struct SessionEvent {
    pub(crate) master: String,
    pub(crate) session: u64,
    pub(crate) update: SessionUpdate,
}

pub(crate) enum SessionUpdate {
    Event(Event),
    Failed(SessionError),
    /// The session accepts nothing from the master until it has the verdict.
    Greeted(Greeting, oneshot::Sender<Verdict>),
}

/// Sends a session's events to the supervisor.
#[derive(Clone)]
pub(crate) struct EventSender {
    pub(crate) master: String,
    pub(crate) session: u64,
    pub(crate) sender: mpsc::Sender<SessionEvent>,
}

impl EventSender {
    pub(crate) async fn send_event(&self, event: Event) {
        self.send(SessionUpdate::Event(event)).await;
    }

    /// Fails unless the master belongs to this node's cluster.
    async fn check_cluster(&self, welcome: &Welcome) -> Result<(), SessionError> {
        let greeting = Greeting { cluster_id: welcome.cluster_id.clone(), supersedes: welcome.supersedes.clone() };
        let (reply, verdict) = oneshot::channel();
        self.send(SessionUpdate::Greeted(greeting, reply)).await;
        match verdict.await.map_err(|_| SessionError::ShuttingDown)? {
            Verdict::Accept | Verdict::Adopt => Ok(()),
            Verdict::Defer | Verdict::Refuse => Err(SessionError::OtherCluster(welcome.cluster_id.clone())),
        }
    }

    async fn send(&self, update: SessionUpdate) {
        let (master, session) = (self.master.clone(), self.session);
        // If the supervisor is gone, this task is about to be aborted.
        drop(self.sender.send(SessionEvent { master, session, update }).await);
    }
}

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionError {
    #[error(transparent)]
    Address(#[from] EndpointError),
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("the master ended the session: {}", .0.message())]
    Status(Box<Status>),
    #[error("the master did not accept the session in time")]
    NoWelcome,
    #[error("the master stopped responding")]
    Unresponsive,
    #[error("timed out writing to the connection")]
    WriteTimeout,
    #[error("the updates from the master are inconsistent")]
    OutOfSync,
    #[error("the master belongs to another cluster, {0}")]
    OtherCluster(String),
    #[error("the agent is stalled")]
    Stalled,
    #[error("the agent is shutting down")]
    ShuttingDown,
}

impl From<Status> for SessionError {
    fn from(status: Status) -> SessionError {
        SessionError::Status(Box::new(status))
    }
}

/// What a master thinks of this node's identity, in order of weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Answer {
    None,
    Rejected,
    Accepted,
    /// Another agent has a session as this node.
    InUse,
}

impl SessionError {
    pub(crate) fn answer(&self) -> Answer {
        use CertificateError::{BadSignature, UnknownIssuer};
        match self {
            Self::Status(status) if status.code() == Code::Unauthenticated => Answer::Rejected,
            Self::Status(status) if status.code() == Code::AlreadyExists => Answer::InUse,
            Self::Dial(error)
                if matches!(error.tls(), Some(rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature))) =>
            {
                Answer::Rejected
            }
            _ => Answer::None,
        }
    }

    pub(crate) fn remedy(&self) -> &'static str {
        match self.answer() {
            Answer::Rejected => {
                "this Node was deleted, or its certificates are outdated; restart the agent with a valid join token"
            }
            Answer::InUse => "give each machine its own --node-name and a join token",
            Answer::None | Answer::Accepted => {
                "check that the master runs, that its port is open and that the clocks agree; if all masters have new \
                 addresses, restart the agent with one as --server"
            }
        }
    }
}

/// Opens a session only to learn whether the master accepts it.
pub(crate) async fn probe(master: Endpoint, tls: Arc<ClientConfig>, node: &str, is_copy: bool) -> Answer {
    let opened = async {
        let (outbound, messages) = mpsc::channel(1);
        transmit::send(&outbound, Up::Hello(Hello { node_name: node.to_owned(), ..Hello::default() })).await?;
        open(dial_session(&master, tls, DIAL_TIMEOUT).await?, messages, is_copy).await
    };
    opened.await.map_or_else(|error| error.answer(), |_| Answer::Accepted)
}

/// Waits for `after`, connects, and runs the session until it fails; then reports it as lost.
pub(crate) async fn run(
    context: SessionContext,
    events: EventSender,
    subscribed: watch::Receiver<bool>,
    after: Duration,
    balancers: Vec<Endpoint>,
) {
    tokio::time::sleep(after).await;
    context.watchdog.responsive().await;
    if let Err(error) = run_session(&context, &events, subscribed, &balancers).await {
        events.send(SessionUpdate::Failed(error)).await;
    }
    events.send_event(Event::Lost(events.master.clone())).await;
}

async fn run_session(
    context: &SessionContext,
    events: &EventSender,
    subscribed: watch::Receiver<bool>,
    balancers: &[Endpoint],
) -> Result<(), SessionError> {
    let endpoint: Endpoint = events.master.parse()?;
    let tls = context.tls.borrow().clone();
    let (channel, balancer) = balancer::connect(&endpoint, &tls, balancers).await?;
    let api_endpoints = balancer::addresses(balancer.as_ref()).await;
    let (outbound, messages) = mpsc::channel(OUTBOUND_QUEUE_SIZE);
    transmit::send(&outbound, Up::Hello(context.hello.clone())).await?;
    let (welcome, inbound) = open(channel.clone(), messages, context.is_copy).await?;
    events.check_cluster(&welcome).await?;
    let through = balancer.as_ref().map(ToString::to_string);
    tracing::info!(master = events.master, name = welcome.master_name, through, "session with master established");
    events.send_event(Event::Connected(events.master.clone())).await;
    if let Some(ranges) = ranges_v6(&welcome) {
        context.network.send(NetworkUpdate::RangesV6(ranges)).await.map_err(|_| SessionError::ShuttingDown)?;
    }
    let interval = HeartbeatInterval::from_millis(welcome.heartbeat_millis);
    events.send_event(Event::Masters(welcome.masters)).await;
    let master = Arc::new(Master::new(endpoint, channel, context.tls.clone()).through(balancer));
    context.connected.send_modify(|masters| masters.put(&events.master, &master));
    let receiver = SessionReceiver::new(context.clone(), events.clone(), master, subscribed.clone(), api_endpoints);
    tokio::select! {
        result = receiver.run(inbound, interval) => result,
        result = transmit::run(context, outbound, subscribed, interval) => result,
        () = context.watchdog.stalled() => Err(SessionError::Stalled),
    }
}

/// Returns the IPv6 pod and Service CIDRs if both are present; one alone is useless.
fn ranges_v6(welcome: &Welcome) -> Option<RangesV6> {
    let Welcome { cluster_cidr_v6, service_cidr_v6, .. } = welcome;
    Some(RangesV6 { pods: cluster_cidr_v6.parse().ok()?, services: service_cidr_v6.parse().ok()? })
}

async fn open(
    channel: Channel,
    messages: mpsc::Receiver<NodeUp>,
    is_copy: bool,
) -> Result<(Welcome, Streaming<NodeDown>), SessionError> {
    let mut client = NodesClient::new(channel).max_decoding_message_size(MAX_MESSAGE_SIZE);
    let mut request = Request::new(ReceiverStream::new(messages));
    request.metadata_mut().insert(INSTANCE_KEY, (*INSTANCE).into());
    if is_copy {
        request.metadata_mut().insert(COPY_KEY, 1_u16.into());
    }
    let opened = async {
        let mut inbound = client.session(request).await?.into_inner();
        let first = inbound.message().await?;
        Ok::<_, Status>((first, inbound))
    };
    let (first, inbound) =
        tokio::time::timeout(WELCOME_TIMEOUT, opened).await.map_err(|_| SessionError::NoWelcome)??;
    match first.and_then(|first| first.message) {
        Some(Down::Welcome(welcome)) => Ok((welcome, inbound)),
        _ => Err(SessionError::NoWelcome),
    }
}
