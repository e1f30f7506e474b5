//! Datagrams, led to pods. Those of one client go to one pod, from a socket of their own by which its answers are known.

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

use super::Shared;
use super::flows::{DatagramCounts, Flows};
use super::refusal::Refusal;
use super::shares::Permit;
use crate::table::{ConnectionRoute, EntryPoint, Stream};

/// UDP has none that are larger.
const LARGEST: usize = 65_535;
/// How often flows are looked through. One is over after a minute without a datagram.
const ROUND: Duration = Duration::from_secs(10);
/// After an error, trying again at once would only burn a core.
const PAUSE: Duration = Duration::from_millis(100);

/// Leads datagrams until the entry point closes.
pub(super) async fn run(shared: Arc<Shared>, entry_point: EntryPoint, socket: UdpSocket, closing: CancellationToken) {
    let clients = Arc::new(ClientSocket { socket, passing: Mutex::new(vec![0; LARGEST]) });
    let mut router = DatagramRouter { shared, entry_point, clients: clients.clone(), flows: Flows::default() };
    let mut datagram = vec![0; LARGEST];
    let mut rounds = tokio::time::interval(ROUND);
    loop {
        tokio::select! {
            () = closing.cancelled() => return,
            _ = rounds.tick() => router.look_through(),
            received = clients.socket.recv_from(&mut datagram) => match received {
                Ok((length, client)) => router.lead(client, &datagram[..length]),
                Err(error) => {
                    tracing::warn!(%error, "cannot receive a datagram");
                    tokio::time::sleep(PAUSE).await;
                }
            },
        }
    }
}

/// Where clients are answered.
struct ClientSocket {
    socket: UdpSocket,
    /// The answer that is on its way.
    passing: Mutex<Vec<u8>>,
}

impl ClientSocket {
    fn pass(&self, pod: &UdpSocket, client: SocketAddr) -> io::Result<()> {
        let mut answer = self.passing.lock().unwrap_or_else(PoisonError::into_inner);
        let length = pod.try_recv(&mut answer)?;
        if let Err(error) = self.socket.try_send_to(&answer[..length], client) {
            tracing::debug!(%client, %error, "an answer is dropped");
        }
        Ok(())
    }

    /// Passes on what a pod answers, until it is known that nobody is there.
    async fn answer(self: Arc<Self>, pod: Arc<UdpSocket>, client: SocketAddr, passed: Arc<DatagramCounts>) {
        while pod.readable().await.is_ok() {
            match self.pass(&pod, client) {
                Ok(()) => passed.answer(),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return tracing::debug!(%client, %error, "a pod takes no datagrams"),
            }
        }
    }
}

/// The way to a pod.
struct PodFlow {
    pod: Arc<UdpSocket>,
    address: SocketAddr,
    passed: Arc<DatagramCounts>,
    answers: AbortOnDropHandle<()>,
    _permit: Permit,
}

impl PodFlow {
    /// Whether the pod may get it. What does not fit on the way is dropped, as everywhere.
    fn pass(&self, datagram: &[u8]) -> bool {
        self.passed.ask();
        // The runtime would have to hear first that a new socket can be written to.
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
    fn lead(&mut self, client: SocketAddr, datagram: &[u8]) {
        let present = self.flows.get(client).filter(|flow| !flow.answers.is_finished());
        if present.is_some_and(|flow| flow.pass(datagram)) {
            return;
        }
        let begun = Instant::now();
        let ConnectionRoute::Stream(stream) = self.shared.route_connection(self.entry_point, "") else { return };
        let found = self.begin(client, &stream);
        let status = found.as_ref().map_or_else(Refusal::status, |_| StatusCode::OK);
        self.shared.metrics.count(Some(&stream.route.owner), status, begun.elapsed());
        match found {
            Ok(flow) => {
                flow.pass(datagram);
                let passed = flow.passed.clone();
                self.flows.put(client, flow, passed);
            }
            Err(refusal) => tracing::debug!(owner = %stream.route.owner, %refusal, "a datagram is dropped"),
        }
    }

    fn begin(&mut self, client: SocketAddr, stream: &Stream) -> Result<PodFlow, Refusal> {
        let backend = stream.backend.as_ref().ok_or(Refusal::NoBackend(StatusCode::INTERNAL_SERVER_ERROR))?;
        let start = (rand::random::<u32>() as usize).checked_rem(backend.endpoints.len());
        let address = backend.endpoints[start.ok_or(Refusal::NoEndpoints)?];
        let permit = self.permit(&stream.route.owner.name.namespace).ok_or(Refusal::Unreachable)?;
        let pod = connect(address).map_err(|error| {
            tracing::debug!(pod = %address, %error, "no way to a pod");
            Refusal::Unreachable
        })?;
        let (pod, passed) = (Arc::new(pod), Arc::new(DatagramCounts::default()));
        let answers = tokio::spawn(self.clients.clone().answer(pod.clone(), client, passed.clone()));
        Ok(PodFlow { pod, address, passed, answers: AbortOnDropHandle::new(answers), _permit: permit })
    }

    /// One of those that all entry points share. If the namespace has its share, a flow of this entry point gives up its own.
    fn permit(&mut self, namespace: &str) -> Option<Permit> {
        loop {
            if let Some(permit) = self.shared.flows.take(namespace) {
                return Some(permit);
            }
            if !self.flows.end_one() {
                return None;
            }
        }
    }

    fn look_through(&mut self) {
        let table = self.shared.table.load();
        let endpoints: BTreeSet<SocketAddr> = table.endpoints().map(|(address, _)| address).collect();
        self.flows.look_through(|flow| endpoints.contains(&flow.address));
    }
}

fn connect(pod: SocketAddr) -> io::Result<UdpSocket> {
    let any: IpAddr = if pod.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = std::net::UdpSocket::bind((any, 0))?;
    socket.connect(pod)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}
