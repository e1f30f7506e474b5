//! The pods that requests go to: who gets the next one, and over which connection.
//!
//! A connection is kept when its answer is through, for the next request; one to a pod that is no endpoint any more is not. A pod that could
//! not be reached gets no requests for a while, unless there is no other.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

use hyper::client::conn::{http1, http2};
use tokio::time::Instant;

use super::connect::Sender;
use super::upload::Upload;
use crate::table::{Backend, Protocol, Table};

/// How many pods are compared to find one that has little to do.
const COMPARED: usize = 8;
/// For a pod that could not be reached.
const SHUNNED: Duration = Duration::from_secs(10);
/// A connection that was not used for so long is closed. Many servers do it sooner.
const KEPT: Duration = Duration::from_secs(60);
/// The same for a request that cannot be repeated: it would be lost if the pod closed the connection at this very moment. No server does it
/// so soon.
const FRESH: Duration = Duration::from_secs(1);
/// Connections to one pod that each thread keeps.
const MOST_KEPT: usize = 64;
/// Requests that share a connection. Some servers take no more at once, and whatever comes then waits for the others to end.
const MOST_SHARING: usize = 100;

/// All pods that have got requests.
#[derive(Default)]
pub(super) struct Peers(Mutex<BTreeMap<(SocketAddr, Protocol), Arc<Peer>>>);

impl Peers {
    /// Who gets a request: of some neighbours by `chance` the one with the least to do. Those that it was `tried` with do not.
    pub(super) fn choose(&self, backend: &Backend, tried: &[SocketAddr], chance: usize) -> Option<Arc<Peer>> {
        let endpoints = &backend.endpoints;
        let start = chance.checked_rem(endpoints.len())?;
        let untried = endpoints.iter().cycle().skip(start).take(endpoints.len()).filter(|one| !tried.contains(one));
        let mut peers = self.all();
        let now = Instant::now();
        let compared = untried.take(COMPARED).map(|endpoint| {
            let peer = peers.entry((*endpoint, backend.protocol)).or_insert_with(|| Arc::new(Peer::new(*endpoint)));
            (peer.is_shunned(now), peer.busy.load(Ordering::Relaxed), peer.clone())
        });
        compared.min_by_key(|(is_shunned, busy, _)| (*is_shunned, *busy)).map(|(.., peer)| peer)
    }

    /// A certain one of them, unless it could not be reached.
    pub(super) fn at(&self, backend: &Backend, address: SocketAddr) -> Option<Arc<Peer>> {
        let mut peers = self.all();
        let peer = peers.entry((address, backend.protocol)).or_insert_with(|| Arc::new(Peer::new(address)));
        Some(peer.clone()).filter(|peer| !peer.is_shunned(Instant::now()))
    }

    /// Forgets the pods that the table does not have, and closes what was kept for too long.
    pub(super) fn sweep(&self, table: &Table) {
        let mut peers = self.all();
        let mut gone = std::mem::take(&mut *peers);
        peers.extend(table.endpoints().filter_map(|key| gone.remove_entry(&key)));
        drop(peers);
        gone.values().for_each(|peer| peer.leave());
        let kept: Vec<Arc<Peer>> = self.all().values().cloned().collect();
        kept.iter().for_each(|peer| peer.close_old());
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<(SocketAddr, Protocol), Arc<Peer>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A pod, at one of its ports.
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    busy: AtomicUsize,
    kept: Mutex<ConnectionPool>,
}

/// The connections that are there for the next request.
#[derive(Default)]
struct ConnectionPool {
    /// By the thread that has made them, and reads and writes them. The one that was used last is the last.
    idle: HashMap<ThreadId, Vec<(Instant, http1::SendRequest<Upload>)>>,
    /// With what each request that uses it holds too.
    shared: Vec<(http2::SendRequest<Upload>, Arc<()>)>,
    shunned: Option<Instant>,
    /// Nothing is kept any more.
    is_gone: bool,
}

impl Peer {
    fn new(address: SocketAddr) -> Peer {
        Peer { address, busy: AtomicUsize::new(0), kept: Mutex::default() }
    }

    /// A request begins.
    pub(super) fn begin(self: &Arc<Self>) -> Work {
        self.busy.fetch_add(1, Ordering::Relaxed);
        Work { peer: self.clone(), _shares: None }
    }

    /// A connection that is there, for a request that can be repeated or not.
    pub(super) fn take(&self, is_repeatable: bool) -> Option<Sender> {
        let mut kept = self.kept();
        let has_room = |users: &Arc<()>| Arc::strong_count(users) <= MOST_SHARING;
        let shared = kept.shared.iter().find(|(sender, users)| sender.is_ready() && has_room(users));
        if let Some((sender, users)) = shared {
            return Some(Sender::Http2(sender.clone(), users.clone()));
        }
        let age = if is_repeatable { KEPT } else { FRESH };
        let idle = kept.idle.get_mut(&thread::current().id())?;
        while let Some((_, sender)) = idle.pop_if(|(since, _)| since.elapsed() < age) {
            if sender.is_ready() {
                return Some(Sender::Http1(sender));
            }
        }
        None
    }

    /// Keeps a connection once it can take the next request.
    pub(super) fn keep(self: &Arc<Self>, sender: Sender) {
        match sender {
            // A small answer is through by the time that its head is looked at.
            Sender::Http1(sender) if sender.is_ready() => self.put(sender),
            Sender::Http1(sender) => drop(tokio::spawn(self.clone().put_when_ready(sender))),
            Sender::Http2(sender, users) => {
                let mut kept = self.kept();
                let is_there = kept.shared.iter().any(|(_, others)| Arc::ptr_eq(others, &users));
                if !kept.is_gone && !is_there {
                    kept.shared.push((sender, users));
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
        let mut kept = self.kept();
        let is_gone = kept.is_gone;
        let idle = kept.idle.entry(thread::current().id()).or_default();
        if !is_gone && idle.len() < MOST_KEPT {
            idle.push((Instant::now(), sender));
        }
    }

    /// It could not be reached.
    pub(super) fn shun(&self) {
        self.kept().shunned = Some(Instant::now());
    }

    fn is_shunned(&self, now: Instant) -> bool {
        self.kept().shunned.is_some_and(|since| now.duration_since(since) < SHUNNED)
    }

    fn leave(&self) {
        *self.kept() = ConnectionPool { is_gone: true, ..ConnectionPool::default() };
    }

    /// Closes what was kept for too long, and of the connections that can be shared all that nobody uses but one.
    fn close_old(&self) {
        let mut kept = self.kept();
        for idle in kept.idle.values_mut() {
            idle.retain(|(since, sender)| since.elapsed() < KEPT && !sender.is_closed());
        }
        kept.shared.retain(|(sender, _)| !sender.is_closed());
        let mut is_first = true;
        kept.shared.retain(|(_, users)| std::mem::take(&mut is_first) || Arc::strong_count(users) > 1);
    }

    fn kept(&self) -> MutexGuard<'_, ConnectionPool> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A request that a pod is busy with, until this is dropped.
pub(super) struct Work {
    peer: Arc<Peer>,
    _shares: Option<Arc<()>>,
}

impl Work {
    /// Who it is that is busy.
    pub(super) fn pod(&self) -> SocketAddr {
        self.peer.address
    }

    /// It is under way over this connection.
    pub(super) fn share(&mut self, sender: &Sender) {
        if let Sender::Http2(_, users) = sender {
            self._shares = Some(users.clone());
        }
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        self.peer.busy.fetch_sub(1, Ordering::Relaxed);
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
    fn who_has_least_to_do_gets_the_next() {
        let (peers, backend) = (Peers::default(), backend(3));
        let port = |tried: &[SocketAddr], chance| peers.choose(&backend, tried, chance).map(|peer| peer.address.port());
        assert_eq!([0, 1, 2, 3].map(|chance| port(&[], chance)), [1, 2, 3, 1].map(Some));
        let busy = peers.choose(&backend, &[], 0).unwrap().begin();
        assert_eq!(port(&[], 0), Some(2));
        drop(busy);
        assert_eq!(port(&[], 0), Some(1));
        assert_eq!(port(&backend.endpoints[..2], 0), Some(3));
        assert_eq!(port(&backend.endpoints, 0), None);
        assert!(peers.choose(&Backend::default(), &[], 0).is_none());
    }

    #[test]
    fn who_could_not_be_reached_comes_last() {
        let (peers, backend) = (Peers::default(), backend(2));
        let first = backend.endpoints[0];
        assert!(peers.at(&backend, first).is_some());
        peers.choose(&backend, &[], 0).unwrap().shun();
        assert!(peers.at(&backend, first).is_none());
        let _busy = peers.choose(&backend, &[], 1).unwrap().begin();
        assert_eq!(peers.choose(&backend, &[], 0).unwrap().address.port(), 2);
        assert_eq!(peers.choose(&backend, &backend.endpoints[1..], 0).unwrap().address.port(), 1);
    }

    #[tokio::test]
    async fn what_cannot_be_repeated_goes_over_no_connection_that_may_be_closed_by_now() {
        let (near, _far) = tokio::io::duplex(1024);
        let (mut sender, connection) = http1::handshake(TokioIo::new(near)).await.unwrap();
        tokio::spawn(connection);
        sender.ready().await.unwrap();
        let peer = Peer::new(([10, 0, 0, 1], 1).into());
        let since = Instant::now().checked_sub(FRESH).unwrap();
        peer.kept().idle.insert(thread::current().id(), vec![(since, sender)]);
        assert!(peer.take(false).is_none());
        assert!(peer.take(true).is_some());
    }
}
