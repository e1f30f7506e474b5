//! Connections that are led as a whole, whatever is spoken over them.
//!
//! A connection stays with its pod, also when that is no endpoint any more, until one of the two ends it. Who closes one direction can still
//! hear the other; who breaks off breaks off the other end too.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use http::StatusCode;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::server::TlsStream;

use super::listener::prepare;
use super::peers::Work;
use super::refusal::Refusal;
use super::tunnel::carry;
use super::{Shared, access};
use crate::table::Stream;

/// Pods that are tried.
const TRIES: usize = 3;
/// Nothing in either direction.
const IDLE: Duration = Duration::from_secs(3600);

/// A client's end, with TLS that ends here or without.
pub(super) trait OverTcp: AsyncRead + AsyncWrite + Unpin {
    /// What is below.
    fn tcp(&self) -> &TcpStream;
}

impl OverTcp for TcpStream {
    fn tcp(&self) -> &TcpStream {
        self
    }
}

impl OverTcp for TlsStream<TcpStream> {
    fn tcp(&self) -> &TcpStream {
        self.get_ref().0
    }
}

/// Leads a client to a pod until both have ended. The pod gets first what was `heard` of the client already.
pub(super) async fn lead(shared: &Shared, stream: &Stream, from: IpAddr, mut client: impl OverTcp, heard: &[u8]) {
    let begun = Instant::now();
    let admitted = shared.admission.admit(&stream.route, from, false);
    let found = match &admitted {
        Ok(_) => find(shared, stream).await,
        Err(refusal) => Err(refusal.clone()),
    };
    let status = found.as_ref().map_or_else(Refusal::status, |_| StatusCode::OK);
    let owner = &stream.route.owner;
    shared.metrics.count(Some(owner), status, begun.elapsed());
    access::connected(from, owner, status, begun.elapsed());
    let (mut pod, _work) = match found {
        Ok(found) => found,
        Err(refusal) => {
            tracing::debug!(%owner, %refusal, "a connection is refused");
            return break_off(client.tcp());
        }
    };
    let carried = match timeout(stream.route.options.send_timeout, pod.write_all(heard)).await {
        Ok(Ok(())) => carry(&mut client, &mut pod, IDLE).await,
        Ok(Err(error)) => Err(error),
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    };
    if let Err(error) = carried {
        tracing::debug!(%owner, %error, "a connection ended");
        if error.kind() == io::ErrorKind::ConnectionReset {
            [client.tcp(), &pod].into_iter().for_each(break_off);
        }
    }
}

/// A connection to one of the pods, and what says that it is busy.
async fn find(shared: &Shared, stream: &Stream) -> Result<(TcpStream, Work), Refusal> {
    let backend = stream.backend.as_ref().ok_or(Refusal::NoBackend(StatusCode::INTERNAL_SERVER_ERROR))?;
    let (mut tried, mut refusal) = (Vec::new(), Refusal::NoEndpoints);
    while tried.len() < TRIES
        && let Some(peer) = shared.peers.choose(backend, &tried, rand::random::<u32>() as usize)
    {
        let work = peer.begin();
        match timeout(stream.route.options.connect_timeout, TcpStream::connect(peer.address)).await {
            Ok(Ok(pod)) => {
                prepare(&pod);
                return Ok((pod, work));
            }
            Ok(Err(error)) => {
                tracing::debug!(pod = %peer.address, %error, "no connection to a pod");
                refusal = Refusal::Unreachable;
            }
            Err(_) => refusal = Refusal::Late,
        }
        peer.shun();
        tried.push(peer.address);
    }
    Err(refusal)
}

/// When it is dropped, the other end hears that this was not all.
fn break_off(tcp: &TcpStream) {
    if let Err(error) = tcp.set_zero_linger() {
        tracing::debug!(%error, "cannot reset a connection");
    }
}
