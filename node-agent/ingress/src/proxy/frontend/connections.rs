//! Limits the number of client connections and closes idle ones.
//!
//! A client may keep its connection open between requests. At the limit, the connection that has been idle longest is
//! evicted for a new one. A new connection is rejected only if all are busy. A connection that is idle for too long is
//! closed. An evicted connection may still have part of a response to receive or of a request to send, so the limit may
//! be exceeded by half, but no evicted connection stays open forever.
//!
//! No client can use this to lock others out. While one address holds more than an eighth of the connections, only its
//! connections are evicted: first the idle ones and then, for other clients, the busy ones.
//!
//! A request takes no lock that other connections share. It leaves its connection's entry in the idle map outdated, and
//! eviction corrects the entries that it meets. The shared lock is always taken before that of a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

/// How long to wait for the first or the next request. The same as in nginx.
pub(in crate::proxy) const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// An evicted connection is closed after this long without a request. By then, only a client that reads less than a few
/// kilobytes per second has not received all of its last response.
pub(in crate::proxy) const EVICTED_TIMEOUT: Duration = Duration::from_secs(150);

/// A client is heavy if it has more connections than the limit divided by this.
const HEAVY_CLIENT_DIVISOR: usize = 8;

/// Identifies a client: an IPv4 address, or the /64 prefix of an IPv6 address, since one machine may own the whole
/// prefix.
pub(in crate::proxy) fn client_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from(u128::from(v6) >> 64 << 64).into(),
        v4 => v4,
    }
}

/// The set of open client connections.
pub(in crate::proxy) struct Connections {
    limit: usize,
    state: Mutex<OpenConnections>,
    /// Numbers the moments at which connections become idle.
    next: AtomicU64,
    /// Notified when the last connection closes.
    emptied: Notify,
}

#[derive(Default)]
struct OpenConnections {
    open: usize,
    /// Every connection without a request, in the order in which they became idle. One that has had a request since it
    /// was entered is too early in this order, or is busy.
    idle: BTreeMap<u64, Arc<Activity>>,
    idle_by_client: BTreeSet<(IpAddr, u64)>,
    /// The abort token of each connection of a client, oldest first.
    clients: BTreeMap<IpAddr, BTreeMap<u64, CancellationToken>>,
    /// The same clients, ordered by their number of connections.
    by_count: BTreeSet<(usize, IpAddr)>,
}

impl OpenConnections {
    /// Enters the connection in the idle map, unless it is there or is busy. An evicted connection has no slot left to
    /// give up.
    fn mark_idle(&mut self, activity: &Arc<Activity>) {
        let mut usage = activity.usage();
        if usage.idle_key.is_none() && usage.requests == 0 && !activity.evicted.is_cancelled() {
            usage.idle_key = Some(usage.idle_number);
            self.idle.insert(usage.idle_number, activity.clone());
            self.idle_by_client.insert((activity.client, usage.idle_number));
        }
    }

    fn remove_idle(&mut self, activity: &Activity) {
        if let Some(number) = activity.usage().idle_key.take() {
            self.idle.remove(&number);
            self.idle_by_client.remove(&(activity.client, number));
        }
    }

    /// Returns the connection that has been idle longest, of this client or of any.
    fn longest_idle(&mut self, client: Option<IpAddr>) -> Option<Arc<Activity>> {
        loop {
            let number = match client {
                Some(client) => self.idle_by_client.range((client, 0)..=(client, u64::MAX)).next()?.1,
                None => *self.idle.keys().next()?,
            };
            let activity = self.idle.get(&number)?.clone();
            if activity.is_idle_since(number) {
                return Some(activity);
            }
            self.remove_idle(&activity);
            self.mark_idle(&activity);
        }
    }

    /// Modifies a client's connections and keeps `by_count` in sync.
    fn change<T>(&mut self, client: IpAddr, change: impl FnOnce(&mut BTreeMap<u64, CancellationToken>) -> T) -> T {
        let mut connections = self.clients.remove(&client).unwrap_or_default();
        self.by_count.remove(&(connections.len(), client));
        let result = change(&mut connections);
        if !connections.is_empty() {
            self.by_count.insert((connections.len(), client));
            self.clients.insert(client, connections);
        }
        result
    }

    /// Evicts a connection to make room for a new one from `client`. Returns `None` if none can be evicted.
    fn make_room(&mut self, client: IpAddr, limit: usize) -> Option<()> {
        let heavy = self.by_count.last().copied().filter(|(count, _)| *count > (limit / HEAVY_CLIENT_DIVISOR).max(1));
        let idle = self.longest_idle(heavy.map(|(_, heavy)| heavy));
        if let Some(activity) = idle.filter(|_| self.open < limit + limit.div_ceil(2)) {
            self.remove_idle(&activity);
            activity.evicted.cancel();
            return Some(());
        }
        let own_count = self.clients.get(&client).map_or(0, BTreeMap::len);
        let (_, heavy) = heavy.filter(|(count, _)| *count > own_count + 1)?;
        self.change(heavy, BTreeMap::pop_first)?.1.cancel();
        Some(())
    }
}

impl Connections {
    pub(in crate::proxy) fn new(limit: usize) -> Arc<Connections> {
        Arc::new(Connections { limit, state: Mutex::default(), next: AtomicU64::new(0), emptied: Notify::new() })
    }

    /// Returns a slot for a new connection from this address, evicting another connection if necessary and possible.
    pub(in crate::proxy) fn acquire(self: &Arc<Self>, address: IpAddr) -> Option<Arc<Slot>> {
        let (mut state, client) = (self.state(), client_key(address));
        if state.open >= self.limit {
            state.make_room(client, self.limit)?;
        }
        state.open += 1;
        let (evicted, aborted) = (CancellationToken::new(), CancellationToken::new());
        let id = self.next_number();
        state.change(client, |connections| connections.insert(id, aborted.clone()));
        let usage = ConnectionUsage { requests: 0, idle_key: None, idle_number: id, idle_since: Instant::now() };
        let activity = Arc::new(Activity { client, evicted, usage: Mutex::new(usage) });
        state.mark_idle(&activity);
        Some(Arc::new(Slot { connections: self.clone(), id, aborted, activity }))
    }

    fn next_number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    pub(in crate::proxy) fn open(&self) -> usize {
        self.state().open
    }

    /// Completes when no connection is open. Supports only one waiter.
    pub(in crate::proxy) async fn wait_until_empty(&self) {
        while self.open() > 0 {
            self.emptied.notified().await;
        }
    }

    fn state(&self) -> MutexGuard<'_, OpenConnections> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts one connection against the limit until it is dropped.
pub(in crate::proxy) struct Slot {
    connections: Arc<Connections>,
    id: u64,
    aborted: CancellationToken,
    activity: Arc<Activity>,
}

/// The part of a slot that eviction needs.
struct Activity {
    client: IpAddr,
    evicted: CancellationToken,
    usage: Mutex<ConnectionUsage>,
}

struct ConnectionUsage {
    requests: usize,
    /// The connection's key in the idle map, if it is there.
    idle_key: Option<u64>,
    /// The key that it should have while it is idle.
    idle_number: u64,
    idle_since: Instant,
}

impl Activity {
    fn is_idle_since(&self, number: u64) -> bool {
        let usage = self.usage();
        usage.requests == 0 && usage.idle_number == number
    }

    fn usage(&self) -> MutexGuard<'_, ConnectionUsage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Slot {
    /// Cancelled when the connection must be closed immediately, even if it is busy.
    pub(in crate::proxy) fn aborted(&self) -> &CancellationToken {
        &self.aborted
    }

    /// Marks the start of a request.
    pub(in crate::proxy) fn start_request(self: &Arc<Self>) -> RequestGuard {
        self.usage().requests += 1;
        RequestGuard(self.clone())
    }

    /// Completes when the connection should be closed: it was evicted, or it has been idle for too long.
    pub(in crate::proxy) async fn should_close(&self) {
        tokio::select! {
            () = self.activity.evicted.cancelled() => {}
            () = self.idle_for(IDLE_TIMEOUT) => {}
        }
    }

    /// Completes when there has been no request for `time`.
    pub(in crate::proxy) async fn idle_for(&self, time: Duration) {
        while let Some(until) = self.idle_deadline(time).filter(|until| Instant::now() < *until) {
            sleep_until(until).await;
        }
    }

    /// Returns when the connection will have been idle for `time`, counting from now if a request is in progress.
    fn idle_deadline(&self, time: Duration) -> Option<Instant> {
        let usage = self.usage();
        let idle_since = if usage.requests > 0 { Instant::now() } else { usage.idle_since };
        idle_since.checked_add(time)
    }

    fn usage(&self) -> MutexGuard<'_, ConnectionUsage> {
        self.activity.usage()
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.connections.state();
        state.open -= 1;
        state.remove_idle(&self.activity);
        state.change(self.activity.client, |connections| connections.remove(&self.id));
        if state.open == 0 {
            self.connections.emptied.notify_one();
        }
    }
}

/// A guard that marks a request as in progress until it is dropped.
pub(in crate::proxy) struct RequestGuard(Arc<Slot>);

impl RequestGuard {
    /// See [`Slot::aborted`].
    pub(in crate::proxy) fn aborted(&self) -> &CancellationToken {
        self.0.aborted()
    }

    /// Whether other requests are in progress on its connection.
    pub(in crate::proxy) fn has_concurrent_requests(&self) -> bool {
        self.0.usage().requests > 1
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let mut usage = self.0.usage();
        usage.requests -= 1;
        if usage.requests > 0 {
            return;
        }
        usage.idle_number = self.0.connections.next_number();
        usage.idle_since = Instant::now();
        let is_entered = usage.idle_key.is_some();
        drop(usage);
        if !is_entered {
            self.0.connections.state().mark_idle(&self.0.activity);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

    #[tokio::test]
    async fn longest_idle_connection_is_evicted() {
        let connections = Connections::new(2);
        let [first, second] = [(); 2].map(|()| connections.acquire(CLIENT).unwrap());
        drop(first.start_request());
        let third = connections.acquire(CLIENT).unwrap();
        assert_eq!([&first, &second, &third].map(|slot| slot.activity.evicted.is_cancelled()), [false, true, false]);
        drop(second);
        let busy = [&first, &third].map(Slot::start_request);
        assert!(connections.acquire(CLIENT).is_none());
        drop(busy);
        assert!(connections.acquire(CLIENT).is_some());
        assert!(first.activity.evicted.is_cancelled());
    }

    #[tokio::test]
    async fn eviction_follows_the_order_in_which_the_last_requests_ended() {
        let connections = Connections::new(8);
        let acquire = |host: u8| connections.acquire([192, 0, 2, host].into()).unwrap();
        let slots: Vec<Arc<Slot>> = (0..8).map(acquire).collect();
        let evicted = || (0..8).filter(|at| slots[*at].activity.evicted.is_cancelled()).collect::<Vec<_>>();
        let busy = slots[0].start_request();
        for at in [1, 7, 6, 5, 4, 3, 2, 1] {
            drop(slots[at].start_request());
        }
        let _first = acquire(8);
        assert_eq!(evicted(), [7]);
        drop(slots[6].start_request());
        drop(busy);
        let _second = acquire(9);
        assert_eq!(evicted(), [5, 7]);
    }

    #[tokio::test]
    async fn requests_do_not_wait_for_the_shared_lock() {
        let connections = Connections::new(1);
        let slot = connections.acquire(CLIENT).unwrap();
        let _locked = connections.state();
        let (done, finished) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            drop(slot.start_request());
            done.send(()).unwrap();
        });
        finished.recv_timeout(Duration::from_secs(30)).expect("the request should finish");
    }

    #[tokio::test]
    async fn evicted_connections_count_until_they_close() {
        let connections = Connections::new(4);
        let slots: Vec<Arc<Slot>> = std::iter::from_fn(|| connections.acquire(CLIENT)).take(10).collect();
        assert_eq!((slots.len(), connections.state().idle.len()), (6, 4));
        drop(slots[0].start_request());
        assert_eq!(connections.state().idle.len(), 4, "an evicted connection must not become idle again");
    }

    #[tokio::test]
    async fn slot_is_released_when_its_last_request_ends() {
        let connections = Connections::new(1);
        let slot = connections.acquire(CLIENT).unwrap();
        let busy = slot.start_request();
        drop(slot);
        assert_eq!(connections.open(), 1, "the request guard keeps the connection open");
        let (waiting, last) = (connections.clone(), async move { drop(busy) });
        let both = async { tokio::join!(waiting.wait_until_empty(), last) };
        tokio::time::timeout(Duration::from_secs(30), both).await.expect("all connections are closed");
        assert_eq!((connections.open(), connections.state().idle.len()), (0, 0));
    }

    #[tokio::test]
    async fn heavy_client_is_evicted_for_other_clients() {
        let connections = Connections::new(16);
        let in_prefix = |host: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, host]);
        let other = connections.acquire(CLIENT).unwrap();
        let slots: Vec<Arc<Slot>> = (0..15).filter_map(|host| connections.acquire(in_prefix(host))).collect();
        let busy: Vec<RequestGuard> = slots.iter().map(Slot::start_request).collect();
        assert!(connections.acquire(in_prefix(99)).is_none() && !other.activity.evicted.is_cancelled());
        assert!(connections.acquire(CLIENT).is_some());
        assert_eq!(slots.iter().filter(|slot| slot.aborted.is_cancelled()).count(), 1);
        drop((other, slots, busy));
        let state = connections.state();
        assert!(state.clients.is_empty() && state.by_count.is_empty() && state.idle_by_client.is_empty());
    }
}
