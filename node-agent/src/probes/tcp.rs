//! TCP probes: an established connection is a success.

use tokio::net::TcpStream;

use super::{ProbeError, authority};

pub(super) async fn connect(host: &str, port: u16) -> Result<TcpStream, ProbeError> {
    let failed = |source| ProbeError::Connect { address: authority(host, port), source };
    TcpStream::connect((host, port)).await.map_err(failed)
}
