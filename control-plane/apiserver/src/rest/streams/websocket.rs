//! Relays messages over a WebSocket in both directions until one side is finished.
//!
//! The library answers pings only while it reads, and it does not read while the pod applies backpressure. Unsolicited
//! pongs are then sent periodically, because kubectl disconnects after a minute without one.

use bytes::Bytes;
use futures::{Sink, SinkExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_util::io::{CopyToBytes, SinkWriter, StreamReader};

use super::channels::ChannelError;
use super::coding::MessageEncoding;
use super::keepalive::{Keepalive, LINGER, PING_INTERVAL, WRITE_TIMEOUT};
use super::upgrade::Connection;

/// Most clients send what they read at once, some tens of KiB, but the Python client sends whatever it is given.
const MAX_MESSAGE: usize = 4 * 1024 * 1024;
const READ_BUFFER: usize = 16 * 1024;

type Socket = WebSocketStream<Connection>;

/// Receives the client's messages.
pub(super) trait Incoming: Send {
    /// Handles a message, waiting while there is no room for it.
    fn handle(&mut self, message: Bytes) -> impl Future<Output = Result<(), ChannelError>> + Send;
}

/// How a session ended.
enum SessionEnd {
    /// All output was sent.
    Finished,
    /// The client closed the socket, or its connection failed.
    Disconnected,
    /// The client violated the protocol.
    ProtocolError(ChannelError),
    /// The keep-alive or idle timeout expired.
    Expired(&'static str),
}

async fn accept(connection: Connection) -> Socket {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER)
        .max_message_size(Some(MAX_MESSAGE))
        .max_frame_size(Some(MAX_MESSAGE));
    WebSocketStream::from_raw_socket(connection, Role::Server, Some(config)).await
}

/// Adapts the WebSocket to a byte stream, ignoring message boundaries.
pub(super) async fn tunnel(connection: Connection) -> (impl AsyncRead + Send + Unpin, impl AsyncWrite + Send + Unpin) {
    let (sink, messages) = accept(connection).await.split();
    let bytes = messages
        .filter_map(|message| std::future::ready(message.map_err(std::io::Error::other).map(payload).transpose()));
    let binary = |bytes: Bytes| std::future::ready(Ok::<_, Error>(Message::Binary(bytes)));
    let sink = sink.with(binary).sink_map_err(std::io::Error::other);
    (StreamReader::new(bytes), SinkWriter::new(CopyToBytes::new(sink)))
}

/// Relays messages until `outgoing` ends, the client disconnects, or the session times out.
pub(super) async fn run(
    connection: Connection,
    coding: MessageEncoding,
    mut incoming: impl Incoming,
    outgoing: impl Stream<Item = Bytes> + Send,
) {
    let (mut sink, mut messages) = accept(connection).await.split();
    let keepalive = Keepalive::new();
    let end = tokio::select! {
        end = read(&mut messages, coding, &mut incoming, &keepalive) => end,
        end = write(&mut sink, coding, outgoing, &keepalive) => end,
        reason = keepalive.expired() => SessionEnd::Expired(reason),
    };
    drop(incoming);
    let code = match end {
        SessionEnd::Finished => CloseCode::Normal,
        SessionEnd::ProtocolError(error) => {
            tracing::debug!(%error, "client violated the channel protocol");
            CloseCode::Protocol
        }
        SessionEnd::Disconnected => return,
        SessionEnd::Expired(reason) => return tracing::debug!(why = reason, "stream timed out"),
    };
    let close = Message::Close(Some(CloseFrame { code, reason: "".into() }));
    let drain = async { while let Some(Ok(_)) = messages.next().await {} };
    // The send fails if the client has closed first.
    if let Ok(Ok(())) = tokio::time::timeout(LINGER, sink.send(close)).await
        && tokio::time::timeout(LINGER, drain).await.is_err()
    {
        tracing::debug!("client did not close its stream");
    }
}

async fn read<M>(
    messages: &mut M,
    coding: MessageEncoding,
    incoming: &mut impl Incoming,
    keepalive: &Keepalive,
) -> SessionEnd
where
    M: Stream<Item = Result<Message, Error>> + Unpin,
{
    while let Some(Ok(message)) = messages.next().await {
        keepalive.received();
        let Some(payload) = payload(message) else { continue };
        keepalive.transferred();
        let result = match coding.read(payload) {
            Ok(decoded) => keepalive.while_paused(incoming.handle(decoded)).await,
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            return SessionEnd::ProtocolError(error);
        }
    }
    SessionEnd::Disconnected
}

/// Clients may send text messages as well as binary ones.
fn payload(message: Message) -> Option<Bytes> {
    match message {
        Message::Binary(bytes) => Some(bytes),
        Message::Text(text) => Some(text.into()),
        _ => None,
    }
}

async fn write<S>(
    sink: &mut S,
    coding: MessageEncoding,
    outgoing: impl Stream<Item = Bytes>,
    keepalive: &Keepalive,
) -> SessionEnd
where
    S: Sink<Message, Error = Error> + Unpin,
{
    let mut outgoing = std::pin::pin!(outgoing);
    let mut ping_interval = tokio::time::interval(PING_INTERVAL);
    ping_interval.reset();
    loop {
        let sent = tokio::select! {
            message = outgoing.next() => {
                let Some(message) = message else { return SessionEnd::Finished };
                keepalive.transferred();
                send(sink, coding.write(message)).await
            }
            _ = ping_interval.tick() => keep_alive(sink, keepalive).await,
        };
        if sent.is_none() {
            return SessionEnd::Disconnected;
        }
    }
}

async fn keep_alive<S: Sink<Message, Error = Error> + Unpin>(sink: &mut S, keepalive: &Keepalive) -> Option<()> {
    if keepalive.is_paused() {
        send(sink, Message::Pong(Bytes::new())).await?;
    }
    send(sink, Message::Ping(Bytes::new())).await
}

/// Returns `None` if the client no longer reads.
async fn send<S: Sink<Message, Error = Error> + Unpin>(sink: &mut S, message: Message) -> Option<()> {
    tokio::time::timeout(WRITE_TIMEOUT, sink.send(message)).await.ok()?.ok()
}
