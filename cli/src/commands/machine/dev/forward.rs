//! A userspace proxy from a localhost port to the address where the port is published. It leaves nothing behind when
//! the process exits.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::task::JoinSetExt;

use super::ports::{Port, Protocol};

/// Limit on concurrent connections per port; further clients wait.
const MAX_CONNECTIONS: usize = 1024;
/// The target is on this machine, so connecting is fast.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after an error unrelated to the port, such as too many open files.
const ERROR_BACKOFF: Duration = Duration::from_millis(100);
/// Limit on concurrent clients per UDP port; datagrams from further clients are dropped.
const MAX_UDP_CLIENTS: usize = 256;
/// A UDP client that receives no reply for this long is dropped.
const UDP_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_DATAGRAM_SIZE: usize = 65_535;

/// Forwards the port until the result is dropped. Fails if the port is in use.
pub(super) async fn forward(port: Port, to: SocketAddr) -> io::Result<JoinSet<()>> {
    let mut tasks = JoinSet::new();
    match port.protocol {
        Protocol::Tcp => {
            let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
            tasks.spawn_boxed(accept(listen(Ipv4Addr::LOCALHOST.into(), port).await?, to, slots.clone(), |_| true));
            // Without IPv6, localhost has only the IPv4 address.
            if let Ok(listener) = listen(Ipv6Addr::LOCALHOST.into(), port).await {
                tasks.spawn_boxed(accept(listener, to, slots, |_| true));
            }
        }
        Protocol::Udp => {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port.number)).await?;
            tasks.spawn_boxed(relay(Arc::new(socket), to));
        }
    }
    Ok(tasks)
}

/// Like `forward`, but for a TCP port on any address, and only for clients that `admits` accepts.
pub(super) async fn forward_filtered(
    listen_address: SocketAddr,
    to: SocketAddr,
    admits: impl Fn(IpAddr) -> bool + Send + 'static,
) -> io::Result<JoinSet<()>> {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    Ok(JoinSet::from_iter([accept(TcpListener::bind(listen_address).await?, to, slots, admits)]))
}

async fn listen(address: IpAddr, port: Port) -> io::Result<TcpListener> {
    TcpListener::bind((address, port.number)).await
}

async fn accept(listener: TcpListener, to: SocketAddr, slots: Arc<Semaphore>, admits: impl Fn(IpAddr) -> bool) {
    let mut connections = JoinSet::new();
    let mut failures = FailureStreak::default();
    loop {
        while connections.try_join_next().is_some() {}
        let slot = slots.clone().acquire_owned().await;
        match listener.accept().await.inspect(|_| failures.reset()) {
            Ok((_, from)) if !admits(from.ip()) => {}
            Ok((client, _)) => {
                connections.spawn(async move {
                    let _slot = slot;
                    proxy_connection(client, to).await;
                });
            }
            Err(error) => {
                log_retry!(failures, %error, "a published port cannot accept connections; check the open file limit");
                sleep(ERROR_BACKOFF).await;
            }
        }
    }
}

async fn proxy_connection(mut client: TcpStream, to: SocketAddr) {
    // On failure, close the client's connection, as the published port itself would.
    let Ok(Ok(mut server)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(to)).await else { return };
    if let Err(error) = copy_bidirectional(&mut client, &mut server).await {
        tracing::debug!(%error, %to, "connection to a published port failed");
    }
}

/// Relays UDP datagrams. Each client gets its own upstream socket, so that replies can be routed back to it.
async fn relay(socket: Arc<UdpSocket>, to: SocketAddr) {
    let (mut clients, mut tasks) = (BTreeMap::<SocketAddr, (Arc<UdpSocket>, AbortHandle)>::new(), JoinSet::new());
    let mut datagram = vec![0; MAX_DATAGRAM_SIZE];
    loop {
        let Ok((length, client)) = socket.recv_from(&mut datagram).await else {
            sleep(ERROR_BACKOFF).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        clients.retain(|_, (_, reply_task)| !reply_task.is_finished());
        if !clients.contains_key(&client) && clients.len() < MAX_UDP_CLIENTS {
            let Ok(server) = connect_udp(to).await else { continue };
            let server = Arc::new(server);
            let reply_task = tasks.spawn_boxed(relay_replies(server.clone(), socket.clone(), client));
            clients.insert(client, (server, reply_task));
        }
        if let Some((server, _)) = clients.get(&client) {
            // UDP is best effort, so ignore send errors.
            drop(server.send(&datagram[..length]).await);
        }
    }
}

async fn connect_udp(to: SocketAddr) -> io::Result<UdpSocket> {
    let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(to).await?;
    Ok(socket)
}

async fn relay_replies(server: Arc<UdpSocket>, socket: Arc<UdpSocket>, client: SocketAddr) {
    let mut datagram = vec![0; MAX_DATAGRAM_SIZE];
    while let Ok(Ok(length)) = timeout(UDP_IDLE_TIMEOUT, server.recv(&mut datagram)).await {
        if socket.send_to(&datagram[..length], client).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Returns an unused localhost port.
    fn free_port(protocol: Protocol) -> Port {
        let local = (Ipv4Addr::LOCALHOST, 0);
        let address = match protocol {
            Protocol::Tcp => std::net::TcpListener::bind(local).and_then(|socket| socket.local_addr()),
            Protocol::Udp => std::net::UdpSocket::bind(local).and_then(|socket| socket.local_addr()),
        };
        Port { number: address.expect("a free port").port(), protocol }
    }

    #[tokio::test]
    async fn tcp_is_forwarded_until_the_port_is_closed() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        let port = free_port(Protocol::Tcp);
        let open = forward(port, server.local_addr().expect("a local address")).await.expect("the port is free");
        assert!(forward(port, SocketAddr::from((Ipv4Addr::LOCALHOST, 1))).await.is_err(), "the port is in use");
        let mut client = TcpStream::connect((Ipv4Addr::LOCALHOST, port.number)).await.expect("the port is open");
        client.write_all(b"ping").await.unwrap();
        let (mut served, _) = server.accept().await.expect("the connection is forwarded");
        let mut buffer = [0; 4];
        served.read_exact(&mut buffer).await.expect("the request arrives");
        served.write_all(b"pong").await.unwrap();
        client.read_exact(&mut buffer).await.expect("the reply arrives");
        assert_eq!(&buffer, b"pong");
        drop(open);
        assert_eq!(client.read(&mut buffer).await.expect("the connection is closed cleanly"), 0);
    }

    #[tokio::test]
    async fn udp_is_forwarded_in_both_directions() {
        let server = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        let port = free_port(Protocol::Udp);
        let _open = forward(port, server.local_addr().expect("a local address")).await.expect("the port is free");
        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        client.connect((Ipv4Addr::LOCALHOST, port.number)).await.unwrap();
        client.send(b"ping").await.unwrap();
        let mut buffer = [0; 8];
        let (length, from) = server.recv_from(&mut buffer).await.expect("the request arrives");
        assert_eq!(&buffer[..length], b"ping");
        server.send_to(b"pong", from).await.unwrap();
        let length = client.recv(&mut buffer).await.expect("the reply arrives");
        assert_eq!(&buffer[..length], b"pong");
    }
}
