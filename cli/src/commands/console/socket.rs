//! Accepts the console's WebSockets, and closes them when their session ends.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use anyhow::{Context, Result};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures::{SinkExt, StreamExt};
use http::HeaderValue;
use http::header::SEC_WEBSOCKET_PROTOCOL;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use xebec_model::Status;
use xebec_proto::headers::list_items;
use xebec_proto::task;

use super::sign_in::SignIn;
use crate::client::Session;

const PROTOCOL: &str = "console.xebec.dev";
/// A browser can set no other header of a WebSocket than its protocols.
const TOKEN_PREFIX: &str = "token.";
/// Each tab and each shell has one.
const MAX_SOCKETS_PER_SESSION: usize = 40;
const MAX_SOCKETS: usize = 1_024;
const MAX_MESSAGE_BYTES: usize = 64 * 1024;
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The page sees no ping frames, so it gets an empty message to notice a dead server by.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
const SEND_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Sockets {
    sign_in: Arc<SignIn>,
    /// The token of each socket, for as long as its task holds it.
    open: Mutex<Vec<Weak<str>>>,
}

impl Sockets {
    pub(super) fn new(sign_in: Arc<SignIn>) -> Sockets {
        Sockets { sign_in, open: Mutex::default() }
    }

    pub(super) async fn accept<F>(
        &self,
        mut request: Request,
        serve: fn(Session, Socket) -> F,
    ) -> Result<Response, Status>
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let response = create_response_with_body(&request, Body::empty);
        let mut response = response.map_err(|error| Status::bad_request(error.to_string()))?;
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(PROTOCOL));
        let upgrade = hyper::upgrade::on(&mut request);
        let (parts, _) = request.into_parts();
        let token = list_items(&parts.headers, SEC_WEBSOCKET_PROTOCOL).find_map(|item| item.strip_prefix(TOKEN_PREFIX));
        let token: Arc<str> = token.unwrap_or_default().into();
        let session = self.sign_in.session(&token, &parts.extensions).await?;
        self.register(&token)?;
        let sign_in = self.sign_in.clone();
        task::spawn(async move {
            let serving = async { serve(session, Socket::new(timeout(SEND_TIMEOUT, upgrade).await??).await).await };
            tokio::select! {
                () = session_ends(&sign_in, &token) => {}
                ended = serving => tracing::debug!(?ended, "console WebSocket closed"),
            }
        });
        Ok(response)
    }

    fn register(&self, token: &Arc<str>) -> Result<(), Status> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|other| other.strong_count() > 0);
        let of_session = open.iter().filter_map(Weak::upgrade).filter(|other| other == token).count();
        if open.len() >= MAX_SOCKETS || of_session >= MAX_SOCKETS_PER_SESSION {
            return Err(Status::too_many_requests("too many console tabs and shells are open; close some", 1));
        }
        open.push(Arc::downgrade(token));
        Ok(())
    }
}

async fn session_ends(sign_in: &SignIn, token: &str) {
    while sign_in.session(token, &http::Extensions::new()).await.is_ok() {
        sleep(SESSION_CHECK_INTERVAL).await;
    }
}

pub(super) struct Socket {
    stream: WebSocketStream<TokioIo<Upgraded>>,
    heartbeat_at: Instant,
}

impl Socket {
    async fn new(upgraded: Upgraded) -> Socket {
        let limit = Some(MAX_MESSAGE_BYTES);
        let config = WebSocketConfig::default().read_buffer_size(4096).max_message_size(limit).max_frame_size(limit);
        let stream = WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
        Socket { stream, heartbeat_at: Instant::now() + HEARTBEAT_INTERVAL }
    }

    pub(super) async fn send(&mut self, message: Message) -> Result<()> {
        self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        Ok(timeout(SEND_TIMEOUT, self.stream.send(message)).await??)
    }

    /// Returns the next text or binary message, and sends heartbeats meanwhile. Cancelling it loses no message.
    pub(super) async fn receive(&mut self) -> Result<Message> {
        loop {
            let Ok(received) = timeout_at(self.heartbeat_at, self.stream.next()).await else {
                self.send(Message::text("")).await?;
                continue;
            };
            let message = received.context("the browser closed the connection")??;
            if message.is_text() || message.is_binary() {
                return Ok(message);
            }
        }
    }
}
