//! Connections between peers.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::Channel;
use tonic::transport::server::Connected;
use xebec_proto::dial::{DialError, Endpoint};
use xebec_proto::join::user_name;
use xebec_proto::member::PeerIdentity;
use xebec_proto::v1::Role;

/// Opens connections to peers.
pub trait PeerNetwork: Send + Sync {
    /// Returns a channel that connects only to the given member, even if another process answers at its address. It
    /// connects lazily and reconnects after a failure; each attempt ends within `timeout`.
    fn channel(
        &self,
        member: u64,
        address: &Endpoint,
        traffic: Traffic,
        timeout: Duration,
    ) -> Result<Channel, DialError>;
}

/// The traffic class of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// Latency-sensitive traffic: heartbeats, votes and log entries.
    Consensus,
    /// Client requests forwarded by a follower, and its own non-urgent requests.
    Requests,
}

/// Accepts connections from peers.
pub trait PeerListener: Send {
    /// Returns the streams of authenticated peer connections. Dropping them closes the port.
    fn incoming(self: Box<Self>) -> IncomingConnections;
}

/// Incoming connections split by [`Traffic`] class, so that each class is served by its own threads.
pub struct IncomingConnections {
    /// Connections for [`Traffic::Consensus`], and those that declare no traffic class.
    pub consensus: Incoming,
    /// Connections for [`Traffic::Requests`].
    pub requests: Incoming,
}

/// A stream of incoming peer connections.
pub type Incoming = Pin<Box<dyn Stream<Item = io::Result<PeerStream>> + Send>>;

/// A bidirectional byte stream.
pub trait PeerIo: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> PeerIo for T {}

/// The identity of the remote end of a connection, according to its certificate.
#[derive(Clone, Debug)]
pub enum Caller {
    /// A simulated network has no certificates and is trusted.
    Simulated,
    /// The peer presented a certificate.
    Certified(Arc<PeerIdentity>),
}

impl Caller {
    /// Checks that the caller may act as `member`. `known_name` is that member's name, if the member is known. A
    /// certificate that names no member was issued by an earlier version and is replaced when its master starts with
    /// this version; until then it is matched by the master's name.
    pub(crate) fn check(&self, member: u64, known_name: Option<&str>) -> Result<(), String> {
        let Caller::Certified(holder) = self else { return Ok(()) };
        let same_name = |name| holder.common_name == user_name(Role::Server, name);
        let permitted = match holder.members.as_slice() {
            [] => known_name.is_none_or(same_name),
            named => named.contains(&member),
        };
        if permitted {
            Ok(())
        } else {
            Err(format!("the certificate of {} cannot be used by member {member:x}", describe(holder)))
        }
    }
}

fn describe(holder: &PeerIdentity) -> String {
    match holder.members.as_slice() {
        [] => holder.common_name.clone(),
        named => named.iter().map(|id| format!("member {id:x}")).collect::<Vec<_>>().join(" and "),
    }
}

/// A peer connection that implements the traits tonic requires.
pub struct PeerStream {
    io: Box<dyn PeerIo>,
    caller: Caller,
}

impl PeerStream {
    /// Wraps a connection with an authenticated peer.
    pub fn new(io: impl PeerIo + 'static, caller: Caller) -> PeerStream {
        PeerStream { io: Box::new(io), caller }
    }
}

impl Connected for PeerStream {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// Mutual TLS between members. Both sides require a certificate from the peer CA.
#[derive(Clone)]
pub struct PeerTls {
    /// For incoming connections; must verify client certificates.
    pub server: Arc<rustls::ServerConfig>,
    /// For outgoing connections; must present a client certificate.
    pub client: Arc<rustls::ClientConfig>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(members: &[u64], common_name: &str, member: u64, known_name: Option<&str>) -> Result<(), String> {
        let holder = PeerIdentity { members: members.to_vec(), common_name: common_name.to_owned() };
        Caller::Certified(Arc::new(holder)).check(member, known_name)
    }

    #[test]
    fn certificate_is_valid_only_for_the_members_it_names() {
        assert!(check(&[0x1f], "system:master:m1", 0x1f, None).is_ok());
        let error = check(&[0x1f], "system:master:m1", 0x2a, Some("m1")).unwrap_err();
        assert_eq!(error, "the certificate of member 1f cannot be used by member 2a");
    }

    #[test]
    fn legacy_certificate_is_matched_by_master_name() {
        assert!(check(&[], "system:master:m1", 7, Some("m1")).is_ok());
        assert!(check(&[], "system:master:m1", 7, None).is_ok(), "a joining member knows no other members yet");
        let error = check(&[], "system:master:m1", 7, Some("m2")).unwrap_err();
        assert_eq!(error, "the certificate of system:master:m1 cannot be used by member 7");
    }
}
