//! Forwards UDP datagrams to pods. All datagrams of a client go to the same pod from a dedicated socket, which
//! identifies the pod's replies.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::StatusCode;
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, send};
use tokio::net::UdpSocket;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::flows::{DatagramCounts, Flows};
use crate::proxy::Shared;
use crate::proxy::request::rejection::Rejection;
use crate::proxy::shares::Permit;
use crate::table::{ConnectionRoute, EntryPoint, Stream};

/// The maximum size of a UDP datagram.
const MAX_DATAGRAM_SIZE: usize = 65_535;
/// How often flows are swept. A flow expires after a minute without a datagram.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// The delay after a receive error. Retrying immediately would only spin.
const ERROR_BACKOFF: Duration = Duration::from_millis(100);

/// Forwards datagrams until the entry point closes.
pub(in crate::proxy) async fn run(
    shared: Arc<Shared>,
    entry_point: EntryPoint,
    socket: UdpSocket,
    closing: CancellationToken,
) {
    let clients = Arc::new(ClientSocket { socket, reply_buffer: Mutex::new(vec![0; MAX_DATAGRAM_SIZE]) });
    let mut router = DatagramRouter { shared, entry_point, clients: clients.clone(), flows: Flows::default() };
    let mut datagram = vec![0; MAX_DATAGRAM_SIZE];
    let mut ticks = tokio::time::interval(SWEEP_INTERVAL);
    loop {
        tokio::select! {
            () = closing.cancelled() => return,
            _ = ticks.tick() => router.sweep(),
            received = clients.socket.recv_from(&mut datagram) => match received {
                Ok((length, client)) => router.route(client, &datagram[..length]),
                Err(error) => {
                    tracing::warn!(%error, "failed to receive a datagram");
                    tokio::time::sleep(ERROR_BACKOFF).await;
                }
            },
        }
    }
}

/// The socket that clients send to and receive replies from.
struct ClientSocket {
    socket: UdpSocket,
    /// The buffer for the reply that is being forwarded.
    reply_buffer: Mutex<Vec<u8>>,
}

impl ClientSocket {
    fn forward(&self, pod: &UdpSocket, client: SocketAddr) -> io::Result<()> {
        let mut reply = self.reply_buffer.lock().unwrap_or_else(PoisonError::into_inner);
        let length = pod.try_recv(&mut reply)?;
        if let Err(error) = self.socket.try_send_to(&reply[..length], client) {
            tracing::debug!(%client, %error, "dropped a reply datagram");
        }
        Ok(())
    }

    /// Forwards a pod's replies until the socket reports that the pod is unreachable.
    async fn forward_replies(self: Arc<Self>, pod: Arc<UdpSocket>, client: SocketAddr, counts: Arc<DatagramCounts>) {
        while pod.readable().await.is_ok() {
            match self.forward(&pod, client) {
                Ok(()) => counts.count_from_pod(),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return tracing::debug!(%client, %error, "pod does not accept datagrams"),
            }
        }
    }
}

/// One client's flow to a pod.
struct PodFlow {
    pod: Arc<UdpSocket>,
    address: SocketAddr,
    counts: Arc<DatagramCounts>,
    reply_task: AbortOnDropHandle<()>,
    _permit: Permit,
}

impl PodFlow {
    /// Sends a datagram and returns whether the flow is still usable. A datagram that does not fit is dropped, as usual
    /// for UDP.
    fn forward(&self, datagram: &[u8]) -> bool {
        self.counts.count_from_client();
        // A direct send, because the async runtime would first have to observe that a new socket is writable.
        let sent = send(self.pod.as_raw_fd(), datagram, MsgFlags::MSG_DONTWAIT);
        matches!(sent, Ok(_) | Err(Errno::EAGAIN | Errno::EMSGSIZE | Errno::ENOBUFS))
    }
}

struct DatagramRouter {
    shared: Arc<Shared>,
    entry_point: EntryPoint,
    clients: Arc<ClientSocket>,
    flows: Flows<PodFlow>,
}

impl DatagramRouter {
    fn route(&mut self, client: SocketAddr, datagram: &[u8]) {
        let existing = self.flows.get(client).filter(|flow| !flow.reply_task.is_finished());
        if existing.is_some_and(|flow| flow.forward(datagram)) {
            return;
        }
        let started = Instant::now();
        let ConnectionRoute::Stream(stream) = self.shared.route_connection(self.entry_point, "") else { return };
        let opened = self.open_flow(client, &stream);
        let status = opened.as_ref().map_or_else(Rejection::status, |_| StatusCode::OK);
        self.shared.metrics.count(Some(&stream.route.owner), status, started.elapsed());
        match opened {
            Ok(flow) => {
                flow.forward(datagram);
                let counts = flow.counts.clone();
                self.flows.insert(client, flow, counts);
            }
            Err(rejection) => tracing::debug!(owner = %stream.route.owner, refusal = %rejection, "dropped a datagram"),
        }
    }

    fn open_flow(&mut self, client: SocketAddr, stream: &Stream) -> Result<PodFlow, Rejection> {
        let backend = stream.backend.as_ref().ok_or(Rejection::NoBackend(StatusCode::INTERNAL_SERVER_ERROR))?;
        let start = (rand::random::<u32>() as usize).checked_rem(backend.endpoints.len());
        let address = backend.endpoints[start.ok_or(Rejection::NoEndpoints)?];
        let permit = self.permit(&stream.route.owner.name.namespace).ok_or(Rejection::Unreachable)?;
        let pod = connect(address).map_err(|error| {
            tracing::debug!(pod = %address, %error, "failed to open a socket to the pod");
            Rejection::Unreachable
        })?;
        let (pod, counts) = (Arc::new(pod), Arc::new(DatagramCounts::default()));
        let reply_task = tokio::spawn(self.clients.clone().forward_replies(pod.clone(), client, counts.clone()));
        Ok(PodFlow { pod, address, counts, reply_task: AbortOnDropHandle::new(reply_task), _permit: permit })
    }

    /// Takes a flow permit from the pool that all entry points share. If the namespace has used its share, a flow of
    /// this entry point is closed to free one.
    fn permit(&mut self, namespace: &str) -> Option<Permit> {
        loop {
            if let Some(permit) = self.shared.flows.take(namespace) {
                return Some(permit);
            }
            if !self.flows.evict_one() {
                return None;
            }
        }
    }

    fn sweep(&mut self) {
        let table = self.shared.table.load();
        let endpoints: BTreeSet<SocketAddr> = table.endpoints().map(|(address, _)| address).collect();
        self.flows.sweep(|flow| endpoints.contains(&flow.address));
    }
}

fn connect(pod: SocketAddr) -> io::Result<UdpSocket> {
    let any: IpAddr = if pod.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = std::net::UdpSocket::bind((any, 0))?;
    socket.connect(pod)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}
