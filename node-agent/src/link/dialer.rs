//! Dials back to the master that asked for a stream, so that a node needs no open port.
//!
//! The streams of each namespace have a connection of their own. A stream whose client does not read fills the flow-control window of its
//! connection, and must hold up neither heartbeats nor other tenants.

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

/// Frames that wait in each direction; a full queue holds the sender up.
const QUEUE: usize = 32;
/// For the master to take the last frames of a stream.
const LINGER: Duration = Duration::from_secs(5);
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a stream could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum StreamDialError {
    /// The master refused or could not be reached.
    #[error("cannot open the stream to the master")]
    Refused(#[source] Box<tonic::Status>),
    /// The master did not answer in time.
    #[error("the master did not answer within {0:?}")]
    Timeout(Duration),
    /// There is no other connection to the master.
    #[error(transparent)]
    Dial(#[from] DialError),
}

/// A master with which there is a session.
#[derive(Debug)]
pub(super) struct Master {
    pub(super) endpoint: Endpoint,
    /// The session's connection.
    pub(super) channel: Channel,
    /// What to dial with: the newest certificate.
    pub(super) tls: watch::Receiver<Arc<ClientConfig>>,
    /// By namespace.
    streams: Mutex<BTreeMap<String, Weak<SharedConnection>>>,
}

/// Dialled for the first stream, and closed after the last.
type SharedConnection = OnceCell<Channel>;

impl Master {
    pub(super) fn new(endpoint: Endpoint, channel: Channel, tls: watch::Receiver<Arc<ClientConfig>>) -> Master {
        Master { endpoint, channel, tls, streams: Mutex::default() }
    }

    fn connection_of(&self, namespace: &str) -> Arc<SharedConnection> {
        let mut streams = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        streams.retain(|_, connection| connection.strong_count() > 0);
        let connection = streams.get(namespace).and_then(Weak::upgrade).unwrap_or_default();
        streams.insert(namespace.to_owned(), Arc::downgrade(&connection));
        connection
    }

    /// A connection of its own. If the certificate with which the session's began has been replaced more than once, the master takes
    /// nothing new on that (`Unauthenticated`).
    pub(super) async fn dial(&self) -> Result<Channel, DialError> {
        let tls = self.tls.borrow().clone();
        dial_session(&self.endpoint, tls, DIAL_TIMEOUT).await
    }
}

/// The masters with which there is a session, by their addresses.
#[derive(Debug, Default)]
pub(super) struct Connected(BTreeMap<String, Weak<Master>>);

impl Connected {
    /// There is a session with one more, until it drops the master.
    pub(super) fn put(&mut self, address: &str, master: &Arc<Master>) {
        self.0.retain(|_, master| master.strong_count() > 0);
        self.0.insert(address.to_owned(), Arc::downgrade(master));
    }

    /// All of them, in the order of their addresses, as soon as there is one. None: the agent is ending.
    pub(super) async fn wait(masters: &watch::Receiver<Connected>) -> Vec<Arc<Master>> {
        let mut masters = masters.clone();
        let connected = masters.wait_for(|masters| masters.all().next().is_some()).await;
        connected.map(|masters| masters.all().collect()).unwrap_or_default()
    }

    fn all(&self) -> impl Iterator<Item = Arc<Master>> {
        self.0.values().filter_map(Weak::upgrade)
    }
}

/// Opens one stream to the master that asked for it.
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
    /// From the client: stdin, its end, window sizes. `None` when the client has gone.
    pub input: mpsc::Receiver<StreamFrame>,
}

impl StreamDialer {
    pub(super) fn new(master: Arc<Master>, open: &OpenStream) -> StreamDialer {
        StreamDialer { master, stream_id: open.stream_id.clone(), namespace: open.namespace.clone() }
    }

    /// Opens the stream on its namespace's connection, or on one of its own if the master takes nothing new on that.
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
    let (output, frames) = mpsc::channel(QUEUE);
    let hello = StreamFrame { stream_id: stream_id.to_owned(), frame: None };
    let outbound = tokio_stream::once(hello).chain(ReceiverStream::new(frames));
    let mut client = NodesClient::new(channel);
    let response = tokio::time::timeout(DIAL_TIMEOUT, client.stream(outbound))
        .await
        .map_err(|_| StreamDialError::Timeout(DIAL_TIMEOUT))?
        .map_err(|status| StreamDialError::Refused(Box::new(status)))?;
    Ok(StreamConnection { output, input: spawn_reader(response.into_inner(), shared) })
}

/// Dropping the inbound half resets the whole stream, and with it what is still on its way out. So it is kept until the master
/// has ended it, which it does once it has taken the last frame.
async fn linger(mut inbound: Streaming<StreamFrame>) {
    let ended = async { while let Ok(Some(_)) = inbound.message().await {} };
    if tokio::time::timeout(LINGER, ended).await.is_err() {
        tracing::debug!("a stream was reset: the master did not end it in time");
    }
}

/// Moves what the client sends into a bounded channel. It ends with the stream, or when the receiver is dropped.
fn spawn_reader(
    mut inbound: Streaming<StreamFrame>,
    shared: Option<Arc<SharedConnection>>,
) -> mpsc::Receiver<StreamFrame> {
    let (sender, input) = mpsc::channel(QUEUE);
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
