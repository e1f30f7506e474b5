//! gRPC channels to the other members.
//!
//! Each kind of traffic has its own connection to each peer, so that a heartbeat never waits behind a batch of entries,
//! and neither waits behind a snapshot.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use tonic::transport::Channel;
use xebec_proto::causes::chain;
use xebec_proto::dial::{DialError, Endpoint, HTTP_2, connect_lazy};
use xebec_proto::member::PeerIdentity;
use xebec_proto::peer::peer_checks_client::PeerChecksClient;
use xebec_proto::peer::peer_client::PeerClient;
use xebec_proto::peer::{Envelope, RoomRequest};

use super::{Caller, PeerNetwork, Traffic};
use crate::tuning::Timing;

/// TCP and TLS take three round trips plus some processing on both sides. A dead host never responds, and its channel
/// must soon be free for the next attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);
/// Offered by ALPN next to HTTP/2 on connections for [`Traffic::Requests`], so that the server can classify them before
/// the handshake. Never selected. Older releases do not offer it.
pub(super) const REQUESTS_ALPN: &[u8] = b"xebec-requests";
/// Larger than any batch of entries.
pub(crate) const MAX_MESSAGE: usize = 64 << 20;

/// The kind of traffic that a channel carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChannelKind {
    Heartbeat,
    /// Log entries, votes and leadership transfers.
    Log,
    Snapshot,
    /// Forwarded proposals and reads.
    Forward,
    Comparison,
}

impl ChannelKind {
    fn traffic(self) -> Traffic {
        match self {
            ChannelKind::Heartbeat | ChannelKind::Log | ChannelKind::Snapshot | ChannelKind::Comparison => {
                Traffic::Consensus
            }
            ChannelKind::Forward => Traffic::Requests,
        }
    }
}

/// An error creating a client for a peer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    /// The address in the membership is invalid.
    #[error("invalid peer address `{address}`")]
    Address { address: String },
    /// The channel could not be created.
    #[error("cannot dial {address}")]
    Dial {
        address: String,
        #[source]
        source: DialError,
    },
}

/// The production peer network: TLS over TCP.
pub(crate) struct TlsNetwork(Arc<rustls::ClientConfig>);

impl TlsNetwork {
    pub(crate) fn new(tls: Arc<rustls::ClientConfig>) -> TlsNetwork {
        TlsNetwork(tls)
    }
}

impl PeerNetwork for TlsNetwork {
    fn channel(
        &self,
        member: u64,
        address: &Endpoint,
        traffic: Traffic,
        timeout: Duration,
    ) -> Result<Channel, DialError> {
        let check = move |leaf: &CertificateDer<'_>| {
            Caller::Certified(Arc::new(PeerIdentity::from_certificate(leaf))).check(member, None)
        };
        let protocols: &[&[u8]] = match traffic {
            Traffic::Consensus => &[HTTP_2],
            Traffic::Requests => &[HTTP_2, REQUESTS_ALPN],
        };
        connect_lazy(address, self.0.clone(), protocols, timeout, Arc::new(check))
    }
}

/// This member's channels to its peers.
pub(crate) struct Peers {
    network: Arc<dyn PeerNetwork>,
    cluster_id: String,
    node_id: u64,
    connect_timeout: Duration,
    channels: Mutex<BTreeMap<(u64, String, ChannelKind), Channel>>,
    /// The current address of each member. openraft keeps its links when an address changes.
    addresses: Mutex<BTreeMap<u64, String>>,
}

impl Peers {
    pub(crate) fn new(network: Arc<dyn PeerNetwork>, cluster_id: &str, node_id: u64) -> Peers {
        let (cluster_id, channels) = (cluster_id.to_owned(), Mutex::default());
        Peers { network, cluster_id, node_id, connect_timeout: CONNECT_TIMEOUT, channels, addresses: Mutex::default() }
    }

    /// Raises the connect timeout to the election timeout, because members far enough apart to need a long one also
    /// take longer to connect.
    pub(crate) fn with_timing(self, timing: Timing) -> Peers {
        Peers { connect_timeout: CONNECT_TIMEOUT.max(timing.election_timeout), ..self }
    }

    /// Returns the envelope for a message to member `to`.
    pub(crate) fn envelope(&self, to: u64) -> Envelope {
        Envelope { cluster_id: self.cluster_id.clone(), from: self.node_id, to }
    }

    /// Directs all links to member `id` to this address.
    pub(crate) fn set_address(&self, id: u64, address: &str) {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner).insert(id, address.to_owned());
    }

    pub(super) fn address(&self, id: u64) -> String {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned().unwrap_or_default()
    }

    /// Checks that member `id`, and no other, accepts connections at this address. The error is the cause.
    pub(crate) async fn probe(&self, id: u64, address: &str) -> Result<(), String> {
        let mut client = self.client(id, address, ChannelKind::Forward).map_err(|error| chain(&error))?;
        let request = RoomRequest { envelope: Some(self.envelope(id)) };
        match tokio::time::timeout(self.connect_timeout * 2, client.room(request)).await {
            // A status without a source is a response, even if the member's release lacks this call.
            Ok(Err(status)) => std::iter::successors(status.source(), |&cause| cause.source())
                .last()
                .map_or(Ok(()), |cause| Err(cause.to_string())),
            Ok(Ok(_)) => Ok(()),
            Err(_) => Err("no response".to_owned()),
        }
    }

    /// Returns a client for a member. It connects on first use and reconnects after a failure.
    pub(crate) fn client(&self, to: u64, address: &str, kind: ChannelKind) -> Result<PeerClient<Channel>, PeerError> {
        let channel = self.channel(to, address, kind)?;
        Ok(PeerClient::new(channel).max_decoding_message_size(MAX_MESSAGE).max_encoding_message_size(MAX_MESSAGE))
    }

    /// Like `client`, for the other service on the same connection.
    pub(crate) fn checks(
        &self,
        to: u64,
        address: &str,
        kind: ChannelKind,
    ) -> Result<PeerChecksClient<Channel>, PeerError> {
        self.channel(to, address, kind).map(PeerChecksClient::new)
    }

    fn channel(&self, to: u64, address: &str, kind: ChannelKind) -> Result<Channel, PeerError> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (to, address.to_owned(), kind);
        if let Some(channel) = channels.get(&key) {
            return Ok(channel.clone());
        }
        let endpoint: Endpoint = address.parse().map_err(|_| PeerError::Address { address: address.to_owned() })?;
        let dial = |source| PeerError::Dial { address: address.to_owned(), source };
        let channel = self.network.channel(to, &endpoint, kind.traffic(), self.connect_timeout).map_err(dial)?;
        channels.insert(key, channel.clone());
        Ok(channel)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records the connect timeouts and never connects.
    #[derive(Default)]
    struct FakeNetwork(Mutex<Vec<Duration>>);

    impl PeerNetwork for FakeNetwork {
        fn channel(&self, _: u64, _: &Endpoint, _: Traffic, timeout: Duration) -> Result<Channel, DialError> {
            self.0.lock().unwrap().push(timeout);
            Ok(Channel::from_static("http://127.0.0.1:1").connect_lazy())
        }
    }

    #[tokio::test]
    async fn long_election_timeout_raises_the_connect_timeout() {
        let network = Arc::new(FakeNetwork::default());
        for election_timeout in [None, Some(Duration::from_secs(5))] {
            let peers =
                Peers::new(network.clone(), "fleet", 1).with_timing(Timing::new(None, election_timeout).unwrap());
            peers.client(2, "127.0.0.1:1", ChannelKind::Log).unwrap();
        }
        assert_eq!(*network.0.lock().unwrap(), [CONNECT_TIMEOUT, Duration::from_secs(5)]);
    }
}
