//! The peer network, over turmoil's TCP. There is no TLS, since the attacks that it prevents are not simulated.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::stream;
use tonic::transport::Channel;
use turmoil::net::{TcpListener, TcpStream};
use xebec_proto::dial::{DialError, Endpoint, connect_lazy_over};
use xebec_store::environment::{Caller, IncomingConnections, PeerIo, PeerListener, PeerNetwork, PeerStream, Traffic};

use crate::connections::Connections;
use crate::mutant::Mutant;
use crate::phantom_peer;

/// The peer port of all members.
pub(crate) const PORT: u16 = 6444;

/// Dials over the simulated network.
pub(crate) struct SimNetwork {
    /// A deliberately injected bug.
    pub(crate) mutant: Option<Mutant>,
    /// The connections of the dialling process.
    pub(crate) connections: Connections,
}

impl PeerNetwork for SimNetwork {
    fn channel(
        &self,
        _member: u64,
        address: &Endpoint,
        _traffic: Traffic,
        timeout: Duration,
    ) -> Result<Channel, DialError> {
        let (endpoint, mutant, connections) = (address.clone(), self.mutant, self.connections.clone());
        connect_lazy_over(address, move || establish(endpoint.clone(), timeout, mutant, connections.clone()))
    }
}

async fn establish(
    endpoint: Endpoint,
    timeout: Duration,
    mutant: Option<Mutant>,
    connections: Connections,
) -> Result<Box<dyn PeerIo>, DialError> {
    match dial(endpoint, timeout).await {
        Ok(stream) => Ok(Box::new(connections.add(stream))),
        Err(_) if mutant == Some(Mutant::ShortQuorum) => Ok(Box::new(phantom_peer::connect())),
        Err(error) => Err(error),
    }
}

async fn dial(endpoint: Endpoint, timeout: Duration) -> Result<TcpStream, DialError> {
    let address = (endpoint.host().to_owned(), endpoint.port());
    match tokio::time::timeout(timeout, TcpStream::connect(address)).await {
        Ok(dialled) => dialled.map_err(|source| DialError::Connect { endpoint, source }),
        Err(_) => Err(DialError::Timeout { endpoint, timeout }),
    }
}

/// A listener on the simulated network.
pub(crate) struct SimListener {
    /// The connections of the listening process.
    pub(crate) connections: Connections,
}

impl PeerListener for SimListener {
    /// All connections go to one stream, because the simulation has a single thread.
    fn incoming(self: Box<Self>) -> IncomingConnections {
        let accepted = stream::unfold((None, self.connections), |(listener, connections)| async move {
            match accept(listener, &connections).await {
                Ok((listener, stream)) => Some((Ok(stream), (Some(listener), connections))),
                Err(error) => Some((Err(error), (None, connections))),
            }
        });
        IncomingConnections { consensus: Box::pin(accepted), requests: Box::pin(stream::empty()) }
    }
}

async fn accept(listener: Option<TcpListener>, connections: &Connections) -> io::Result<(TcpListener, PeerStream)> {
    let listener = match listener {
        Some(listener) => listener,
        None => TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?,
    };
    let (stream, _) = listener.accept().await?;
    Ok((listener, PeerStream::new(connections.add(stream), Caller::Simulated)))
}
