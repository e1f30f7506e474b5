//! Verifies which cluster a master belongs to.
//!
//! The certificate is not enough, because a cluster restored from a backup has the same CAs as the original. Masters
//! therefore send their cluster ID in a response header, which a client checks before it falls back to a cached master
//! address.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

use super::Endpoint;

/// The header of health check and gRPC responses that holds the cluster ID.
pub const CLUSTER_ID_HEADER: &str = "xebec-cluster-id";
/// The header of health check responses that holds the master's advertised `host:port`. It identifies the master behind
/// a load balancer.
pub const MASTER_HEADER: &str = "xebec-master";
/// Maximum size of the response headers that are read.
const MAX_HEADER_BYTES: u64 = 16 << 10;

/// Fails unless the master on an HTTP/1.1 connection belongs to cluster `expected`. The caller sets the deadline.
pub(super) async fn verify<S>(mut stream: S, endpoint: &Endpoint, expected: &str) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let request = format!("GET /livez HTTP/1.1\r\nhost: {endpoint}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut lines = BufReader::new(stream.take(MAX_HEADER_BYTES)).lines();
    while let Some(line) = lines.next_line().await?.filter(|line| !line.is_empty()) {
        let header = line.split_once(':').filter(|(name, _)| name.eq_ignore_ascii_case(CLUSTER_ID_HEADER));
        if header.is_some_and(|(_, id)| id.trim() == expected) {
            return Ok(());
        }
    }
    Err(io::Error::other(format!("the server is not a master of cluster {expected}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn is_accepted(response: &str) -> bool {
        let (client, mut server) = tokio::io::duplex(1024);
        server.write_all(response.as_bytes()).await.unwrap();
        verify(client, &Endpoint::new("m2", 6443), "c1").await.is_ok()
    }

    #[tokio::test]
    async fn accepts_only_a_master_with_the_expected_cluster_id() {
        assert!(is_accepted("HTTP/1.1 200 OK\r\nXebec-Cluster-Id: c1\r\n\r\nok").await);
        assert!(!is_accepted("HTTP/1.1 200 OK\r\nxebec-cluster-id: c10\r\n\r\nok").await);
        assert!(!is_accepted("HTTP/1.1 200 OK\r\n\r\nxebec-cluster-id: c1\r\n").await);
    }
}
