//! Connects to a pod's own ports.
//!
//! A socket belongs to the network namespace in which it was created, wherever it is used afterwards. So the thread
//! inside the namespace only connects, and the data is transferred on the agent's runtime.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::TcpStream;
use xebec_node_plan::network::addresses::Addresses;

use super::NetworkError;
use super::namespace::in_netns;

/// A listener in the pod responds at once, unless its accept queue is full.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The target of a connection inside a pod.
#[derive(Clone, Copy, Debug)]
pub enum PodDestination {
    /// A port on loopback, which only the pod's own processes can reach.
    Loopback(u16),
    /// A port on the pod's IP addresses, as other pods would connect.
    Addresses(Addresses, u16),
}

impl PodDestination {
    fn addresses(self) -> Vec<SocketAddr> {
        match self {
            PodDestination::Loopback(port) => {
                let both = [IpAddr::from(Ipv4Addr::LOCALHOST), IpAddr::from(Ipv6Addr::LOCALHOST)];
                both.map(|address| SocketAddr::new(address, port)).to_vec()
            }
            PodDestination::Addresses(pod, port) => pod.all().map(|address| SocketAddr::new(address, port)).collect(),
        }
    }
}

/// Connects inside the pinned network namespace, or on the host if there is none.
pub async fn connect(namespace: Option<PathBuf>, to: PodDestination) -> Result<TcpStream, NetworkError> {
    let Some(namespace) = namespace else { return connect_to_any(Path::new("localhost"), to).await };
    let pin = namespace.clone();
    let failed = |path: &Path, source| NetworkError::Io { operation: "connect inside", path: path.to_owned(), source };
    let stream = in_netns(&namespace, move |_| async move {
        let stream = connect_to_any(&pin, to).await?;
        stream.into_std().map_err(|source| failed(&pin, source))
    });
    TcpStream::from_std(stream.await?).map_err(|source| failed(&namespace, source))
}

/// Tries each address in turn. If all fail, returns the first error.
async fn connect_to_any(namespace: &Path, to: PodDestination) -> Result<TcpStream, NetworkError> {
    let connecting = async {
        let mut first_error = None;
        for address in to.addresses() {
            match TcpStream::connect(address).await {
                Ok(stream) => return Ok(stream),
                Err(error) => drop(first_error.get_or_insert(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| std::io::ErrorKind::AddrNotAvailable.into()))
    };
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
    let connected = connected.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
    connected.map_err(|source| NetworkError::Io { operation: "connect inside", path: namespace.to_owned(), source })
}
