//! Forwards one request to a pod and waits for the response headers.
//!
//! If connecting fails, or the connection closes before anything was sent, another pod is tried. Once a pod may have
//! seen the request, it is retried only if it is read-only: a terminating pod may close a connection just as a request
//! is in flight, and repeating a read is harmless.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;

use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Method, Request, Response, Uri};
use http_body::Body;
use hyper::body::Incoming;

use super::rejection::Rejection;
use super::upload::{Progress, Upload};
use crate::proxy::backend::connect::{ConnectError, Connector, Sender};
use crate::proxy::backend::peers::{InFlightRequest, Peer, Peers};
use crate::proxy::raw_target::outgoing::is_placeholder;
use crate::table::{Backend, Protocol, Route};

/// Maximum number of pods tried for one request.
const MAX_TRIES: usize = 3;

/// Boxed because it is hundreds of bytes large, and every enclosing future would otherwise hold and copy it.
pub(super) type Outgoing = Box<Request<Upload>>;

/// Sends requests to the pods of one backend.
pub(super) struct Forwarder<'a> {
    pub(super) peers: &'a Peers,
    pub(super) connector: &'a Connector,
    pub(super) backend: &'a Backend,
    pub(super) route: &'a Route,
    /// The pod selected by session affinity.
    pub(super) preferred: Option<SocketAddr>,
}

enum SendOutcome {
    Response(Response<Incoming>),
    /// Nothing was sent; the request is handed back.
    Unsent(Outgoing),
    /// The connection closed without a response.
    ConnectionLost(Rejection),
    TimedOut(Rejection),
}

impl Forwarder<'_> {
    /// Returns the response and a guard to hold until its body is complete.
    pub(super) async fn send(&self, mut request: Outgoing) -> Result<(Response<Incoming>, InFlightRequest), Rejection> {
        let (mut tried, mut rejection) = (Vec::new(), Rejection::NoEndpoints);
        let mut may_reuse = !is_placeholder(request.uri());
        while tried.len() < MAX_TRIES
            && let Some(peer) = self.next_peer(&tried)
        {
            let mut in_flight = peer.start_request();
            let pooled = if may_reuse && self.may_pool() { peer.take(is_retryable(&request)) } else { None };
            let (mut sender, is_pooled) = match self.connection(&peer, pooled).await {
                Ok(connection) => connection,
                Err(error) => {
                    tried.push(peer.address);
                    rejection = error;
                    continue;
                }
            };
            let cloned = if is_retryable(&request) { copy(&request) } else { None };
            let progress = request.body().progress();
            request = match (self.exchange(&mut sender, request, &progress).await, cloned) {
                (SendOutcome::Response(response), _) => {
                    in_flight.share(&sender);
                    self.return_to_pool(&peer, sender);
                    return Ok((response, in_flight));
                }
                (SendOutcome::Unsent(request), _) => {
                    rejection = Rejection::Unreachable;
                    request
                }
                (SendOutcome::ConnectionLost(lost), Some(request)) => {
                    rejection = lost;
                    request
                }
                (SendOutcome::ConnectionLost(rejection) | SendOutcome::TimedOut(rejection), _) => {
                    return Err(rejection);
                }
            };
            may_reuse = false;
            if !is_pooled {
                tried.push(peer.address);
            }
        }
        Err(rejection)
    }

    /// Whether connections may be pooled. TLS connections to an external host may not: other hosts can share its
    /// address, and each needs its own server name in the handshake.
    fn may_pool(&self) -> bool {
        let is_secure = matches!(self.backend.protocol, Protocol::Https | Protocol::H2);
        self.backend.outside.is_none() || !is_secure
    }

    fn return_to_pool(&self, peer: &Arc<Peer>, sender: Sender) {
        if self.may_pool() {
            peer.release(sender);
        }
    }

    fn next_peer(&self, tried: &[SocketAddr]) -> Option<Arc<Peer>> {
        let preferred = self.preferred.filter(|pod| !tried.contains(pod));
        let preferred = preferred.and_then(|pod| self.peers.peer_at(self.backend, pod));
        preferred.or_else(|| self.peers.choose(self.backend, tried, rand::random::<u32>() as usize))
    }

    /// Returns the pooled connection or a new one, and whether it came from the pool.
    async fn connection(&self, peer: &Peer, pooled: Option<Sender>) -> Result<(Sender, bool), Rejection> {
        if let Some(pooled) = pooled {
            return Ok((pooled, true));
        }
        let (protocol, timeout) = (self.backend.protocol, self.route.options.connect_timeout);
        let host = self.backend.outside.as_ref().map(|(host, _)| host.as_str());
        // Boxed because the handshake future is large and few requests need it.
        let connected = Box::pin(self.connector.connect(peer.address, protocol, host, timeout)).await;
        connected.map(|sender| (sender, false)).map_err(|error| {
            tracing::debug!(pod = %peer.address, %error, cause = ?error.source(), "failed to connect to pod");
            peer.mark_unreachable();
            if matches!(error, ConnectError::TimedOut) { Rejection::BackendTimeout } else { Rejection::Unreachable }
        })
    }

    async fn exchange(&self, sender: &mut Sender, request: Outgoing, progress: &Progress) -> SendOutcome {
        let sent = tokio::select! {
            sent = sender.send(*request) => sent,
            rejection = progress.stalled(&self.route.options) => return SendOutcome::TimedOut(rejection),
        };
        match sent {
            Ok(response) => SendOutcome::Response(response),
            Err(mut error) => match error.take_message() {
                Some(request) => SendOutcome::Unsent(Box::new(request)),
                None => {
                    tracing::debug!(error = %error.error(), cause = ?error.error().source(), "no response from pod");
                    SendOutcome::ConnectionLost(progress.lost_connection_error())
                }
            },
        }
    }
}

/// Whether the request is read-only and has no body.
fn is_retryable(request: &Request<Upload>) -> bool {
    matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS) && request.body().is_end_stream()
}

/// Clones the request if it has no body.
pub(super) fn copy(request: &Request<Upload>) -> Option<Outgoing> {
    let mut cloned = Box::new(Request::new(request.body().clone_if_empty()?));
    *cloned.method_mut() = request.method().clone();
    *cloned.uri_mut() = request.uri().clone();
    *cloned.headers_mut() = request.headers().clone();
    *cloned.extensions_mut() = request.extensions().clone();
    Some(cloned)
}

/// Returns the upstream URI: the original path and query, or `rewritten`. For HTTP/2 the URI includes the host.
pub(super) fn target(
    original: &Uri,
    rewritten: Option<String>,
    authority: &Authority,
    protocol: Protocol,
) -> Option<Uri> {
    let path = match rewritten {
        None => original.path_and_query()?.clone(),
        Some(rewritten) => PathAndQuery::try_from(rewritten).ok()?,
    };
    let scheme = match protocol {
        Protocol::Http | Protocol::Https => return Some(path.into()),
        Protocol::H2c => Scheme::HTTP,
        Protocol::H2 => Scheme::HTTPS,
    };
    Uri::builder().scheme(scheme).authority(authority.clone()).path_and_query(path).build().ok()
}
