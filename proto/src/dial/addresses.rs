//! Opens a TCP connection to a host name with several addresses.
//!
//! A name may resolve to several masters, one of which may be powered off. If an address does not respond quickly, the
//! next one is tried in parallel, and the first connection wins (Happy Eyeballs, RFC 8305). This also handles
//! unreachable IPv6 addresses.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// The connection attempt delay that RFC 8305 recommends.
pub(super) const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The caller sets the deadline.
pub(super) async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    connect_any(tokio::net::lookup_host((host, port)).await?.collect()).await
}

/// Connects to the first of `addresses` that responds, starting attempts in order. The caller sets the deadline.
pub async fn connect_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    first_success(addresses, ATTEMPT_DELAY, TcpStream::connect).await.map_err(last_error)
}

pub(super) fn last_error(mut failures: Vec<io::Error>) -> io::Error {
    failures.pop().unwrap_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the host name resolved to no addresses"))
}

/// Returns the result of the first attempt that succeeds, or all errors in the order in which they occurred.
pub(super) async fn first_success<P, T, E, F>(
    targets: Vec<P>,
    delay: Duration,
    connect_to: impl Fn(P) -> F,
) -> Result<T, Vec<E>>
where
    T: Send + 'static,
    E: Send + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    let mut failures = Vec::new();
    let mut attempts = JoinSet::new();
    for target in targets {
        attempts.spawn(connect_to(target));
        match tokio::time::timeout(delay, next_result(&mut attempts)).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => failures.push(error),
            Ok(None) | Err(_) => {}
        }
    }
    while let Some(result) = next_result(&mut attempts).await {
        match result {
            Ok(connection) => return Ok(connection),
            Err(error) => failures.push(error),
        }
    }
    Err(failures)
}

async fn next_result<T: 'static, E: 'static>(attempts: &mut JoinSet<Result<T, E>>) -> Option<Result<T, E>> {
    loop {
        match attempts.join_next().await? {
            Ok(attempt) => return Some(attempt),
            Err(_join_error) => {} // Another attempt may still succeed.
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The port selects the behavior: 1 never responds, 2 refuses the connection, and all others accept.
    async fn attempt(address: SocketAddr) -> io::Result<u16> {
        match address.port() {
            1 => std::future::pending().await,
            2 => Err(io::ErrorKind::ConnectionRefused.into()),
            port => Ok(port),
        }
    }

    async fn check(ports: &[u16], expected: Result<u16, io::ErrorKind>) {
        let addresses = ports.iter().map(|port| SocketAddr::from(([127, 0, 0, 1], *port))).collect();
        let found =
            first_success(addresses, ATTEMPT_DELAY, attempt).await.map_err(|failures| last_error(failures).kind());
        assert_eq!(found, expected, "{ports:?}");
    }

    #[tokio::test]
    async fn unresponsive_address_does_not_block_the_others() {
        check(&[1, 3], Ok(3)).await;
        check(&[1, 2, 4, 5], Ok(4)).await;
        check(&[3, 4], Ok(3)).await;
        check(&[2, 2], Err(io::ErrorKind::ConnectionRefused)).await;
        check(&[], Err(io::ErrorKind::NotFound)).await;
    }
}
