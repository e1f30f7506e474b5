//! Leads a port of localhost to where it is published, in this process: nothing of it is left when that ends.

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

use super::ports::{Port, Protocol};

/// Connections of one port at a time; more wait.
const CONNECTIONS: usize = 1024;
/// Whoever is published answers from this machine.
const CONNECT: Duration = Duration::from_secs(5);
/// After an error that has nothing to do with the port, such as too many open files.
const PAUSE: Duration = Duration::from_millis(100);
/// Clients of one UDP port at a time. Beyond it nobody new is answered.
const CLIENTS: usize = 256;
/// Who gets no answer for so long is forgotten.
const IDLE: Duration = Duration::from_secs(60);
/// The longest datagram.
const DATAGRAM: usize = 65_535;

/// Leads the port on until the result is dropped. Fails if another program has it.
pub(super) async fn forward(port: Port, to: SocketAddr) -> io::Result<JoinSet<()>> {
    let mut tasks = JoinSet::new();
    match port.protocol {
        Protocol::Tcp => {
            let slots = Arc::new(Semaphore::new(CONNECTIONS));
            tasks.spawn(accept(listen(Ipv4Addr::LOCALHOST.into(), port).await?, to, slots.clone(), |_| true));
            // Where there is no IPv6, localhost has the other address alone.
            if let Ok(listener) = listen(Ipv6Addr::LOCALHOST.into(), port).await {
                tasks.spawn(accept(listener, to, slots, |_| true));
            }
        }
        Protocol::Udp => {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port.number)).await?;
            tasks.spawn(relay(Arc::new(socket), to));
        }
    }
    Ok(tasks)
}

/// The same for a TCP port at any address, and those clients alone that it `admits`.
pub(super) async fn forward_for(
    at: SocketAddr,
    to: SocketAddr,
    admits: impl Fn(IpAddr) -> bool + Send + 'static,
) -> io::Result<JoinSet<()>> {
    let slots = Arc::new(Semaphore::new(CONNECTIONS));
    Ok(JoinSet::from_iter([accept(TcpListener::bind(at).await?, to, slots, admits)]))
}

async fn listen(address: IpAddr, port: Port) -> io::Result<TcpListener> {
    TcpListener::bind((address, port.number)).await
}

async fn accept(listener: TcpListener, to: SocketAddr, slots: Arc<Semaphore>, admits: impl Fn(IpAddr) -> bool) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let slot = slots.clone().acquire_owned().await;
        match listener.accept().await {
            Ok((_, from)) if !admits(from.ip()) => {}
            Ok((client, _)) => {
                connections.spawn(async move {
                    let _slot = slot;
                    carry(client, to).await;
                });
            }
            Err(error) => {
                tracing::debug!(%error, "a connection to a published port is not accepted");
                sleep(PAUSE).await;
            }
        }
    }
}

async fn carry(mut client: TcpStream, to: SocketAddr) {
    // A client that finds its connection closed sees what it would see at the port itself.
    let Ok(Ok(mut server)) = timeout(CONNECT, TcpStream::connect(to)).await else { return };
    if let Err(error) = copy_bidirectional(&mut client, &mut server).await {
        tracing::debug!(%error, %to, "a connection to a published port broke");
    }
}

/// Each client gets a socket of its own, so that answers find it.
async fn relay(socket: Arc<UdpSocket>, to: SocketAddr) {
    let (mut clients, mut tasks) = (BTreeMap::<SocketAddr, (Arc<UdpSocket>, AbortHandle)>::new(), JoinSet::new());
    let mut datagram = vec![0; DATAGRAM];
    loop {
        let Ok((length, client)) = socket.recv_from(&mut datagram).await else {
            sleep(PAUSE).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        clients.retain(|_, (_, answering)| !answering.is_finished());
        if !clients.contains_key(&client) && clients.len() < CLIENTS {
            let Ok(server) = connected(to).await else { continue };
            let server = Arc::new(server);
            let answering = tasks.spawn(answer(server.clone(), socket.clone(), client));
            clients.insert(client, (server, answering));
        }
        if let Some((server, _)) = clients.get(&client) {
            // It may get lost, as any datagram.
            drop(server.send(&datagram[..length]).await);
        }
    }
}

async fn connected(to: SocketAddr) -> io::Result<UdpSocket> {
    let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(to).await?;
    Ok(socket)
}

async fn answer(server: Arc<UdpSocket>, socket: Arc<UdpSocket>, client: SocketAddr) {
    let mut datagram = vec![0; DATAGRAM];
    while let Ok(Ok(length)) = timeout(IDLE, server.recv(&mut datagram)).await {
        if socket.send_to(&datagram[..length], client).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// A port of localhost that nobody has.
    fn free(protocol: Protocol) -> Port {
        let local = (Ipv4Addr::LOCALHOST, 0);
        let address = match protocol {
            Protocol::Tcp => std::net::TcpListener::bind(local).and_then(|socket| socket.local_addr()),
            Protocol::Udp => std::net::UdpSocket::bind(local).and_then(|socket| socket.local_addr()),
        };
        Port { number: address.expect("a free port").port(), protocol }
    }

    #[tokio::test]
    async fn connections_are_led_on_until_the_port_is_closed() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        let port = free(Protocol::Tcp);
        let open = forward(port, server.local_addr().expect("it has one")).await.expect("nobody has it");
        assert!(forward(port, SocketAddr::from((Ipv4Addr::LOCALHOST, 1))).await.is_err(), "it is taken");
        let mut client = TcpStream::connect((Ipv4Addr::LOCALHOST, port.number)).await.expect("it is open");
        client.write_all(b"ping").await.expect("sent");
        let (mut served, _) = server.accept().await.expect("it is led on");
        let mut heard = [0; 4];
        served.read_exact(&mut heard).await.expect("it comes");
        served.write_all(b"pong").await.expect("sent");
        client.read_exact(&mut heard).await.expect("the answer comes");
        assert_eq!(&heard, b"pong");
        drop(open);
        assert_eq!(client.read(&mut heard).await.expect("it is closed in order"), 0);
    }

    #[tokio::test]
    async fn datagrams_and_their_answers_find_their_way() {
        let server = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        let port = free(Protocol::Udp);
        let _open = forward(port, server.local_addr().expect("it has one")).await.expect("nobody has it");
        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        client.connect((Ipv4Addr::LOCALHOST, port.number)).await.expect("an address");
        client.send(b"ping").await.expect("sent");
        let mut heard = [0; 8];
        let (length, from) = server.recv_from(&mut heard).await.expect("it comes");
        assert_eq!(&heard[..length], b"ping");
        server.send_to(b"pong", from).await.expect("sent");
        let length = client.recv(&mut heard).await.expect("the answer comes");
        assert_eq!(&heard[..length], b"pong");
    }
}
