//! One request on its way to a pod, and the head of its answer.
//!
//! Where no connection can be made, or one ends before anything was sent, another pod is asked. Once a pod may have seen the request, it is
//! not sent again, unless it only reads: a pod that ends may close a connection just as a request is on its way, and that may as well be read
//! twice.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;

use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Method, Request, Response, Uri};
use http_body::Body;
use hyper::body::Incoming;

use super::connect::{ConnectError, Connector, Sender};
use super::peers::{Peer, Peers, Work};
use super::refusal::Refusal;
use super::upload::{Progress, Upload};
use crate::table::{Backend, Protocol, Route};

/// Pods that are tried.
const TRIES: usize = 3;

/// On the heap: each step that waits would have room for its hundreds of bytes, and copy them.
pub(super) type Outgoing = Box<Request<Upload>>;

/// Where requests go, and how.
pub(super) struct Forwarder<'a> {
    pub(super) peers: &'a Peers,
    pub(super) connector: &'a Connector,
    pub(super) backend: &'a Backend,
    pub(super) route: &'a Route,
    /// The pod that the client has.
    pub(super) preferred: Option<SocketAddr>,
}

/// What came of sending a request.
enum SendOutcome {
    Answer(Response<Incoming>),
    /// Nothing of it was sent; here it is.
    Unsent(Outgoing),
    /// The connection ended without an answer.
    Lost(Refusal),
    /// It took too long.
    Late(Refusal),
}

impl Forwarder<'_> {
    /// The head of the answer, and what ends with its body.
    pub(super) async fn send(&self, mut request: Outgoing) -> Result<(Response<Incoming>, Work), Refusal> {
        let (mut tried, mut refusal) = (Vec::new(), Refusal::NoEndpoints);
        let mut may_reuse = true;
        while tried.len() < TRIES
            && let Some(peer) = self.next(&tried)
        {
            let mut work = peer.begin();
            let kept = if may_reuse && self.may_keep() { peer.take(is_repeatable(&request)) } else { None };
            let (mut sender, is_kept) = match self.connection(&peer, kept).await {
                Ok(connection) => connection,
                Err(failed) => {
                    tried.push(peer.address);
                    refusal = failed;
                    continue;
                }
            };
            let again = if is_repeatable(&request) { copy(&request) } else { None };
            let progress = request.body().progress();
            request = match (self.exchange(&mut sender, request, &progress).await, again) {
                (SendOutcome::Answer(answer), _) => {
                    work.share(&sender);
                    self.keep(&peer, sender);
                    return Ok((answer, work));
                }
                (SendOutcome::Unsent(request), _) => {
                    refusal = Refusal::Unreachable;
                    request
                }
                (SendOutcome::Lost(lost), Some(request)) => {
                    refusal = lost;
                    request
                }
                (SendOutcome::Lost(refusal) | SendOutcome::Late(refusal), _) => return Err(refusal),
            };
            may_reuse = false;
            if !is_kept {
                tried.push(peer.address);
            }
        }
        Err(refusal)
    }

    /// A host outside may share its address with others, each of which wants to be asked for by TLS.
    fn may_keep(&self) -> bool {
        let is_secure = matches!(self.backend.protocol, Protocol::Https | Protocol::H2);
        self.backend.outside.is_none() || !is_secure
    }

    fn keep(&self, peer: &Arc<Peer>, sender: Sender) {
        if self.may_keep() {
            peer.keep(sender);
        }
    }

    fn next(&self, tried: &[SocketAddr]) -> Option<Arc<Peer>> {
        let preferred = self.preferred.filter(|pod| !tried.contains(pod));
        let preferred = preferred.and_then(|pod| self.peers.at(self.backend, pod));
        preferred.or_else(|| self.peers.choose(self.backend, tried, rand::random::<u32>() as usize))
    }

    /// The one that was kept, or a new one; and whether it was kept.
    async fn connection(&self, peer: &Peer, kept: Option<Sender>) -> Result<(Sender, bool), Refusal> {
        if let Some(kept) = kept {
            return Ok((kept, true));
        }
        let (protocol, timeout) = (self.backend.protocol, self.route.options.connect_timeout);
        let host = self.backend.outside.as_ref().map(|(host, _)| host.as_str());
        // Few requests need the room of a handshake.
        let connected = Box::pin(self.connector.connect(peer.address, protocol, host, timeout)).await;
        connected.map(|sender| (sender, false)).map_err(|error| {
            tracing::debug!(pod = %peer.address, %error, cause = ?error.source(), "no connection to a pod");
            peer.shun();
            if matches!(error, ConnectError::Late) { Refusal::Late } else { Refusal::Unreachable }
        })
    }

    async fn exchange(&self, sender: &mut Sender, request: Outgoing, progress: &Progress) -> SendOutcome {
        let sent = tokio::select! {
            sent = sender.send(*request) => sent,
            refusal = progress.stalled(&self.route.options) => return SendOutcome::Late(refusal),
        };
        match sent {
            Ok(answer) => SendOutcome::Answer(answer),
            Err(mut error) => match error.take_message() {
                Some(request) => SendOutcome::Unsent(Box::new(request)),
                None => {
                    tracing::debug!(error = %error.error(), cause = ?error.error().source(), "a pod did not answer");
                    SendOutcome::Lost(progress.why_lost())
                }
            },
        }
    }
}

/// Whether it only reads and has no body.
fn is_repeatable(request: &Request<Upload>) -> bool {
    matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS) && request.body().is_end_stream()
}

/// The same request once more, if it has no body.
pub(super) fn copy(request: &Request<Upload>) -> Option<Outgoing> {
    let mut again = Box::new(Request::new(request.body().again()?));
    *again.method_mut() = request.method().clone();
    *again.uri_mut() = request.uri().clone();
    *again.headers_mut() = request.headers().clone();
    Some(again)
}

/// What a pod is asked for: the path that the client asks for, or another one. HTTP/2 has the host in there too.
pub(super) fn target(asked: &Uri, path: Option<&str>, authority: &Authority, protocol: Protocol) -> Option<Uri> {
    let path = match path {
        None => asked.path_and_query()?.clone(),
        Some(path) => {
            let query = asked.query().map(|query| format!("?{query}")).unwrap_or_default();
            PathAndQuery::try_from(format!("{path}{query}")).ok()?
        }
    };
    let scheme = match protocol {
        Protocol::Http | Protocol::Https => return Some(path.into()),
        Protocol::H2c => Scheme::HTTP,
        Protocol::H2 => Scheme::HTTPS,
    };
    Uri::builder().scheme(scheme).authority(authority.clone()).path_and_query(path).build().ok()
}
