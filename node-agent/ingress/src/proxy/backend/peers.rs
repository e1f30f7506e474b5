//! Load balancing and connection pooling for backend pods.
//!
//! A connection returns to the pool when its response is complete, unless the pod is no longer an endpoint. An
//! unreachable pod gets no requests for a while, unless there is no alternative.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

use hyper::client::conn::{http1, http2};
use tokio::time::Instant;

use super::connect::Sender;
use crate::proxy::request::upload::Upload;
use crate::table::{Backend, Protocol, Table};

/// Number of pods compared to find the least loaded one.
const SAMPLE_SIZE: usize = 8;
/// How long an unreachable pod is avoided.
const UNREACHABLE_BACKOFF: Duration = Duration::from_secs(10);
/// Pooled connections are closed after being idle this long. Many servers close them sooner.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum idle time of a connection used for a non-retryable request, which would be lost if the pod closed the
/// connection at the same instant. No server closes connections this soon.
const NON_RETRYABLE_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of idle connections per pod and thread.
const MAX_IDLE_CONNECTIONS: usize = 64;
/// Maximum number of concurrent requests on one HTTP/2 connection. Some servers accept no more, and further requests
/// would queue.
const MAX_STREAMS_PER_CONNECTION: usize = 100;

/// All pods that have received requests.
#[derive(Default)]
pub(in crate::proxy) struct Peers(Mutex<BTreeMap<(SocketAddr, Protocol), Arc<Peer>>>);

impl Peers {
    /// Picks the least loaded of a few consecutive endpoints, starting at the random offset `offset` and skipping those
    /// in `tried`.
    pub(in crate::proxy) fn choose(&self, backend: &Backend, tried: &[SocketAddr], offset: usize) -> Option<Arc<Peer>> {
        let endpoints = &backend.endpoints;
        let start = offset.checked_rem(endpoints.len())?;
        let untried =
            endpoints.iter().cycle().skip(start).take(endpoints.len()).filter(|endpoint| !tried.contains(endpoint));
        let mut peers = self.lock();
        let now = Instant::now();
        let compared = untried.take(SAMPLE_SIZE).map(|endpoint| {
            let peer = peers.entry((*endpoint, backend.protocol)).or_insert_with(|| Arc::new(Peer::new(*endpoint)));
            (peer.is_unreachable(now), peer.in_flight.load(Ordering::Relaxed), peer.clone())
        });
        compared.min_by_key(|(is_unreachable, busy, _)| (*is_unreachable, *busy)).map(|(.., peer)| peer)
    }

    /// Returns the peer at `address`, unless it was recently unreachable.
    pub(in crate::proxy) fn peer_at(&self, backend: &Backend, address: SocketAddr) -> Option<Arc<Peer>> {
        let mut peers = self.lock();
        let peer = peers.entry((address, backend.protocol)).or_insert_with(|| Arc::new(Peer::new(address)));
        Some(peer.clone()).filter(|peer| !peer.is_unreachable(Instant::now()))
    }

    /// Removes pods that are not in the table, and closes expired idle connections.
    pub(in crate::proxy) fn sweep(&self, table: &Table) {
        let mut peers = self.lock();
        let mut removed = std::mem::take(&mut *peers);
        peers.extend(table.endpoints().filter_map(|key| removed.remove_entry(&key)));
        drop(peers);
        removed.values().for_each(|peer| peer.mark_removed());
        let retained: Vec<Arc<Peer>> = self.lock().values().cloned().collect();
        retained.iter().for_each(|peer| peer.close_idle());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(SocketAddr, Protocol), Arc<Peer>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One port of a backend pod.
pub(in crate::proxy) struct Peer {
    pub(in crate::proxy) address: SocketAddr,
    in_flight: AtomicUsize,
    pool: Mutex<ConnectionPool>,
}

/// Open connections available for reuse.
#[derive(Default)]
struct ConnectionPool {
    /// HTTP/1 connections by the thread that opened and drives them, most recently used last.
    idle: HashMap<ThreadId, Vec<(Instant, http1::SendRequest<Upload>)>>,
    /// HTTP/2 connections, each with an `Arc` that counts the requests using it.
    shared: Vec<(http2::SendRequest<Upload>, Arc<()>)>,
    unreachable_since: Option<Instant>,
    /// The pod is no longer an endpoint, so connections are no longer pooled.
    is_removed: bool,
}

impl Peer {
    fn new(address: SocketAddr) -> Peer {
        Peer { address, in_flight: AtomicUsize::new(0), pool: Mutex::default() }
    }

    /// Counts a request as in flight until the returned guard is dropped.
    pub(in crate::proxy) fn start_request(self: &Arc<Self>) -> InFlightRequest {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        InFlightRequest { peer: self.clone(), _shares: None }
    }

    /// Takes a pooled connection. A non-retryable request gets an HTTP/1 connection only if it was used very recently.
    pub(in crate::proxy) fn take(&self, is_retryable: bool) -> Option<Sender> {
        let mut pool = self.pool();
        let has_room = |users: &Arc<()>| Arc::strong_count(users) <= MAX_STREAMS_PER_CONNECTION;
        let shared = pool.shared.iter().find(|(sender, users)| sender.is_ready() && has_room(users));
        if let Some((sender, users)) = shared {
            return Some(Sender::Http2(sender.clone(), users.clone()));
        }
        let age = if is_retryable { IDLE_TIMEOUT } else { NON_RETRYABLE_IDLE_TIMEOUT };
        let idle = pool.idle.get_mut(&thread::current().id())?;
        while let Some((_, sender)) = idle.pop_if(|(since, _)| since.elapsed() < age) {
            if sender.is_ready() {
                return Some(Sender::Http1(sender));
            }
        }
        None
    }

    /// Returns a connection to the pool once it is ready for the next request.
    pub(in crate::proxy) fn release(self: &Arc<Self>, sender: Sender) {
        match sender {
            // A small response is already complete when its headers are processed.
            Sender::Http1(sender) if sender.is_ready() => self.put(sender),
            Sender::Http1(sender) => drop(tokio::spawn(self.clone().put_when_ready(sender))),
            Sender::Http2(sender, users) => {
                let mut pool = self.pool();
                let is_pooled = pool.shared.iter().any(|(_, others)| Arc::ptr_eq(others, &users));
                if !pool.is_removed && !is_pooled {
                    pool.shared.push((sender, users));
                }
            }
        }
    }

    async fn put_when_ready(self: Arc<Self>, mut sender: http1::SendRequest<Upload>) {
        if sender.ready().await.is_ok() {
            self.put(sender);
        }
    }

    fn put(&self, sender: http1::SendRequest<Upload>) {
        let mut pool = self.pool();
        let is_removed = pool.is_removed;
        let idle = pool.idle.entry(thread::current().id()).or_default();
        if !is_removed && idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push((Instant::now(), sender));
        }
    }

    pub(in crate::proxy) fn mark_unreachable(&self) {
        self.pool().unreachable_since = Some(Instant::now());
    }

    fn is_unreachable(&self, now: Instant) -> bool {
        self.pool().unreachable_since.is_some_and(|since| now.duration_since(since) < UNREACHABLE_BACKOFF)
    }

    fn mark_removed(&self) {
        *self.pool() = ConnectionPool { is_removed: true, ..ConnectionPool::default() };
    }

    /// Closes expired idle connections, and all unused HTTP/2 connections except the first.
    fn close_idle(&self) {
        let mut pool = self.pool();
        for idle in pool.idle.values_mut() {
            idle.retain(|(since, sender)| since.elapsed() < IDLE_TIMEOUT && !sender.is_closed());
        }
        pool.shared.retain(|(sender, _)| !sender.is_closed());
        let mut is_first = true;
        pool.shared.retain(|(_, users)| std::mem::take(&mut is_first) || Arc::strong_count(users) > 1);
    }

    fn pool(&self) -> MutexGuard<'_, ConnectionPool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Guard that counts a request as in flight at a pod until it is dropped.
pub(in crate::proxy) struct InFlightRequest {
    peer: Arc<Peer>,
    _shares: Option<Arc<()>>,
}

impl InFlightRequest {
    /// Returns the pod's address.
    pub(in crate::proxy) fn pod(&self) -> SocketAddr {
        self.peer.address
    }

    /// Counts the request as a user of the connection, if that is HTTP/2.
    pub(in crate::proxy) fn share(&mut self, sender: &Sender) {
        if let Sender::Http2(_, users) = sender {
            self._shares = Some(users.clone());
        }
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        self.peer.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use hyper_util::rt::TokioIo;

    use super::*;

    fn backend(count: u16) -> Backend {
        let endpoints = (1..=count).map(|port| ([10, 0, 0, 1], port).into()).collect();
        Backend { endpoints, ..Backend::default() }
    }

    #[test]
    fn least_loaded_pod_is_chosen() {
        let (peers, backend) = (Peers::default(), backend(3));
        let port = |tried: &[SocketAddr], offset| peers.choose(&backend, tried, offset).map(|peer| peer.address.port());
        assert_eq!([0, 1, 2, 3].map(|offset| port(&[], offset)), [1, 2, 3, 1].map(Some));
        let busy = peers.choose(&backend, &[], 0).unwrap().start_request();
        assert_eq!(port(&[], 0), Some(2));
        drop(busy);
        assert_eq!(port(&[], 0), Some(1));
        assert_eq!(port(&backend.endpoints[..2], 0), Some(3));
        assert_eq!(port(&backend.endpoints, 0), None);
        assert!(peers.choose(&Backend::default(), &[], 0).is_none());
    }

    #[test]
    fn unreachable_pod_is_chosen_last() {
        let (peers, backend) = (Peers::default(), backend(2));
        let first = backend.endpoints[0];
        assert!(peers.peer_at(&backend, first).is_some());
        peers.choose(&backend, &[], 0).unwrap().mark_unreachable();
        assert!(peers.peer_at(&backend, first).is_none());
        let _busy = peers.choose(&backend, &[], 1).unwrap().start_request();
        assert_eq!(peers.choose(&backend, &[], 0).unwrap().address.port(), 2);
        assert_eq!(peers.choose(&backend, &backend.endpoints[1..], 0).unwrap().address.port(), 1);
    }

    #[tokio::test]
    async fn non_retryable_request_does_not_reuse_a_stale_connection() {
        let (client_end, _server_end) = tokio::io::duplex(1024);
        let (mut sender, connection) = http1::handshake(TokioIo::new(client_end)).await.unwrap();
        tokio::spawn(connection);
        sender.ready().await.unwrap();
        let peer = Peer::new(([10, 0, 0, 1], 1).into());
        let since = Instant::now().checked_sub(NON_RETRYABLE_IDLE_TIMEOUT).unwrap();
        peer.pool().idle.insert(thread::current().id(), vec![(since, sender)]);
        assert!(peer.take(false).is_none());
        assert!(peer.take(true).is_some());
    }
}
