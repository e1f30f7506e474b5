//! Which cluster a master belongs to.
//!
//! A certificate does not say it: a cluster that was restored from a backup has the same certificate authorities as the original. So
//! masters name their cluster in a response header, which a client checks before it falls back to a master that it only remembers.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

use super::Endpoint;

/// The header of health pages and gRPC responses that holds the cluster's id.
pub const CLUSTER_ID_HEADER: &str = "xebec-cluster-id";
/// The most that is read of a response's headers.
const MAX_HEADER_BYTES: u64 = 16 << 10;

/// Fails unless the master at the other end of an HTTP/1.1 connection is of cluster `expected`. The caller sets the deadline.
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
    Err(io::Error::other(format!("it is not a master of cluster {expected}")))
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
    async fn only_a_master_that_names_the_expected_cluster_is_accepted() {
        assert!(is_accepted("HTTP/1.1 200 OK\r\nXebec-Cluster-Id: c1\r\n\r\nok").await);
        assert!(!is_accepted("HTTP/1.1 200 OK\r\nxebec-cluster-id: c10\r\n\r\nok").await);
        assert!(!is_accepted("HTTP/1.1 200 OK\r\n\r\nxebec-cluster-id: c1\r\n").await);
    }
}
