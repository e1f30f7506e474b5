//! Dials back to the master that requested a stream, so that a node needs no open port.
//!
//! Each namespace's streams use a separate connection. A stream whose client does not read fills its connection's
//! flow-control window, and must block neither heartbeats nor other tenants.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use rustls::ClientConfig;
use tokio::sync::{OnceCell, mpsc, watch};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Streaming};
use xebec_proto::dial::{DialError, dial_session};
use xebec_proto::endpoint::Endpoint;
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::{OpenStream, StreamFrame};

use super::balancer::{STREAM_ATTEMPTS, dial_through};

/// Frames buffered in each direction; a full queue blocks the sender.
const QUEUE_SIZE: usize = 32;
/// How long to wait for the master to receive the last frames of a stream.
const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// An error opening a stream.
#[derive(Debug, thiserror::Error)]
pub enum StreamDialError {
    /// The master refused or could not be reached.
    #[error("cannot open the stream to the master")]
    Refused(#[source] Box<tonic::Status>),
    #[error("the master did not respond within {0:?}")]
    Timeout(Duration),
    /// A new connection to the master could not be opened.
    #[error(transparent)]
    Dial(#[from] DialError),
}

/// A master with which the agent has a session.
#[derive(Debug)]
pub(crate) struct Master {
    pub(crate) endpoint: Endpoint,
    /// The load balancer through which the master is reached, if any.
    balancer: Option<Endpoint>,
    /// The session's connection.
    pub(crate) channel: Channel,
    /// The TLS configuration for new connections, with the latest certificate.
    pub(crate) tls: watch::Receiver<Arc<ClientConfig>>,
    /// The stream connection of each namespace.
    streams: Mutex<BTreeMap<String, Weak<SharedConnection>>>,
}

/// Dialled for the first stream, and closed after the last.
type SharedConnection = OnceCell<Channel>;

impl Master {
    pub(crate) fn new(endpoint: Endpoint, channel: Channel, tls: watch::Receiver<Arc<ClientConfig>>) -> Master {
        Master { endpoint, balancer: None, channel, tls, streams: Mutex::default() }
    }

    pub(crate) fn through(self, balancer: Option<Endpoint>) -> Master {
        Master { balancer, ..self }
    }

    fn connection_of(&self, namespace: &str) -> Arc<SharedConnection> {
        let mut streams = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        streams.retain(|_, connection| connection.strong_count() > 0);
        let connection = streams.get(namespace).and_then(Weak::upgrade).unwrap_or_default();
        streams.insert(namespace.to_owned(), Arc::downgrade(&connection));
        connection
    }

    /// Opens a new connection. If the certificate of the session's connection has been rotated more than once, the
    /// master rejects new calls on that connection (`Unauthenticated`).
    pub(crate) async fn dial(&self) -> Result<Channel, DialError> {
        let tls = self.tls.borrow().clone();
        match &self.balancer {
            Some(balancer) => dial_through(balancer, &self.endpoint, &tls, STREAM_ATTEMPTS).await,
            None => dial_session(&self.endpoint, tls, DIAL_TIMEOUT).await,
        }
    }
}

/// The masters with which the agent has a session, by address.
#[derive(Debug, Default)]
pub(crate) struct ConnectedMasters(BTreeMap<String, Weak<Master>>);

impl ConnectedMasters {
    /// Registers a master. It stays listed until its session drops it.
    pub(crate) fn put(&mut self, address: &str, master: &Arc<Master>) {
        self.0.retain(|_, master| master.strong_count() > 0);
        self.0.insert(address.to_owned(), Arc::downgrade(master));
    }

    /// Waits until there is a session, and returns all connected masters sorted by address. The result is empty if the
    /// agent is stopping.
    pub(crate) async fn wait(masters: &watch::Receiver<ConnectedMasters>) -> Vec<Arc<Master>> {
        let mut masters = masters.clone();
        let connected = masters.wait_for(|masters| masters.all().next().is_some()).await;
        connected.map(|masters| masters.all().collect()).unwrap_or_default()
    }

    /// Whether the node reaches a master at its own address, which is one of `masters`.
    pub(crate) fn has_direct(&self, masters: &[String]) -> bool {
        self.all().any(|master| master.balancer.is_none() && masters.contains(&master.endpoint.to_string()))
    }

    /// Returns the addresses for a request to any master: a load balancer that a session uses, and then `masters`. Other
    /// `--server` addresses may lead to another cluster by now.
    pub(crate) fn with_balancer(&self, masters: &[String]) -> Vec<String> {
        let balancer = self.all().find_map(|master| master.balancer.as_ref().map(ToString::to_string));
        balancer.into_iter().chain(masters.iter().cloned()).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    fn all(&self) -> impl Iterator<Item = Arc<Master>> {
        self.0.values().filter_map(Weak::upgrade)
    }
}

/// Opens one stream to the master that requested it.
#[derive(Debug)]
pub struct StreamDialer {
    master: Arc<Master>,
    stream_id: String,
    namespace: String,
}

/// An open stream. Dropping either half ends it.
#[derive(Debug)]
pub struct StreamConnection {
    /// To the client: stdout, stderr, exit code, error, end.
    pub output: mpsc::Sender<StreamFrame>,
    /// From the client: stdin, its end, window sizes. Yields `None` once the client has disconnected.
    pub input: mpsc::Receiver<StreamFrame>,
}

impl StreamDialer {
    pub(crate) fn new(master: Arc<Master>, open: &OpenStream) -> StreamDialer {
        StreamDialer { master, stream_id: open.stream_id.clone(), namespace: open.namespace.clone() }
    }

    /// Opens the stream on its namespace's connection, or on a new one if the master rejects new calls on that.
    pub async fn dial(self) -> Result<StreamConnection, StreamDialError> {
        let StreamDialer { master, stream_id, namespace } = self;
        let shared = master.connection_of(&namespace);
        let dialled = tokio::time::timeout(DIAL_TIMEOUT, shared.get_or_try_init(|| master.dial())).await;
        let channel = dialled.map_err(|_| StreamDialError::Timeout(DIAL_TIMEOUT))??.clone();
        match open(channel, &stream_id, Some(shared)).await {
            Err(StreamDialError::Refused(status)) if status.code() == Code::Unauthenticated => {
                open(master.dial().await?, &stream_id, None).await
            }
            opened => opened,
        }
    }
}

async fn open(
    channel: Channel,
    stream_id: &str,
    shared: Option<Arc<SharedConnection>>,
) -> Result<StreamConnection, StreamDialError> {
    let (output, frames) = mpsc::channel(QUEUE_SIZE);
    let hello = StreamFrame { stream_id: stream_id.to_owned(), frame: None };
    let outbound = tokio_stream::once(hello).chain(ReceiverStream::new(frames));
    let mut client = NodesClient::new(channel);
    let response = tokio::time::timeout(DIAL_TIMEOUT, client.stream(outbound))
        .await
        .map_err(|_| StreamDialError::Timeout(DIAL_TIMEOUT))?
        .map_err(|status| StreamDialError::Refused(Box::new(status)))?;
    Ok(StreamConnection { output, input: spawn_reader(response.into_inner(), shared) })
}

/// Holds the inbound half until the master closes it, which it does after receiving the last frame. Dropping it earlier
/// would reset the whole stream and lose frames that are still being sent.
async fn linger(mut inbound: Streaming<StreamFrame>) {
    let ended = async { while let Ok(Some(_)) = inbound.message().await {} };
    if tokio::time::timeout(LINGER_TIMEOUT, ended).await.is_err() {
        tracing::debug!("stream reset; the master did not close it in time");
    }
}

/// Forwards the client's frames into a bounded channel, until the stream ends or the receiver is dropped.
fn spawn_reader(
    mut inbound: Streaming<StreamFrame>,
    shared: Option<Arc<SharedConnection>>,
) -> mpsc::Receiver<StreamFrame> {
    let (sender, input) = mpsc::channel(QUEUE_SIZE);
    tokio::spawn(async move {
        let _in_use = shared;
        loop {
            let frame = tokio::select! {
                frame = inbound.message() => frame,
                () = sender.closed() => return linger(inbound).await,
            };
            let Ok(Some(frame)) = frame else { return };
            if sender.send(frame).await.is_err() {
                return;
            }
        }
    });
    input
}
