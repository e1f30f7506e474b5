//! The connections of clients: no more than so many, and none that is of no use.
//!
//! A client may keep its connection for its next request. When there are as many connections as may be, the one that has waited longest for
//! that gives its place to the next client; only when all are busy a new one is turned away. One that waits for too long ends by itself.
//! Who is told to go may still have some of an answer to take, or of a request to send: half as many again may be on their way out, and none
//! for ever.
//!
//! No client can keep others out that way. While one address has more than an eighth of the connections, places are taken from it alone: its
//! idle connections first, and then, for other clients, its busy ones.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

/// For the next request, or the first. As long as nginx waits.
pub(super) const IDLE: Duration = Duration::from_secs(75);
/// Without a request for so long, a connection that was told to go is closed. By then, only who takes less than a few kilobytes a second has
/// not got the rest of the last answer.
pub(super) const GONE: Duration = Duration::from_secs(150);

/// A client with more than one in so many connections is heavy.
const HEAVY: usize = 8;

/// What counts as one client: an IPv4 address, or the /64 of an IPv6 address, since one machine may have all of that.
pub(super) fn client_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from(u128::from(v6) >> 64 << 64).into(),
        v4 => v4,
    }
}

/// All connections.
pub(super) struct Connections {
    most: usize,
    all: Mutex<OpenConnections>,
    /// The last one has ended.
    emptied: Notify,
}

#[derive(Default)]
struct OpenConnections {
    open: usize,
    next: u64,
    /// Those without a request, in the order in which they came to be so.
    idle: BTreeMap<u64, (IpAddr, CancellationToken)>,
    idle_by_client: BTreeSet<(IpAddr, u64)>,
    /// What aborts each connection of a client, the oldest first.
    clients: BTreeMap<IpAddr, BTreeMap<u64, CancellationToken>>,
    /// The same clients by their number of connections.
    by_count: BTreeSet<(usize, IpAddr)>,
}

impl OpenConnections {
    fn wait(&mut self, client: IpAddr, gives_way: &CancellationToken) -> u64 {
        self.next += 1;
        self.idle.insert(self.next, (client, gives_way.clone()));
        self.idle_by_client.insert((client, self.next));
        self.next
    }

    fn stop_waiting(&mut self, number: u64) -> Option<CancellationToken> {
        let (client, gives_way) = self.idle.remove(&number)?;
        self.idle_by_client.remove(&(client, number));
        Some(gives_way)
    }

    /// Changes the connections of a client.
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

    /// Ends a connection for a new one of this client; `None` if none may be ended.
    fn make_room(&mut self, client: IpAddr, most: usize) -> Option<()> {
        let heavy = self.by_count.last().copied().filter(|(count, _)| *count > (most / HEAVY).max(1));
        let idle = match heavy {
            Some((_, heavy)) => self.idle_by_client.range((heavy, 0)..=(heavy, u64::MAX)).next().map(|(_, one)| *one),
            None => self.idle.keys().next().copied(),
        };
        if let Some(number) = idle.filter(|_| self.open < most + most.div_ceil(2)) {
            self.stop_waiting(number)?.cancel();
            return Some(());
        }
        let own = self.clients.get(&client).map_or(0, BTreeMap::len);
        let (_, heavy) = heavy.filter(|(count, _)| *count > own + 1)?;
        self.change(heavy, BTreeMap::pop_first)?.1.cancel();
        Some(())
    }
}

impl Connections {
    pub(super) fn new(most: usize) -> Arc<Connections> {
        Arc::new(Connections { most, all: Mutex::default(), emptied: Notify::new() })
    }

    /// A place for one more from this address, if there is one or can be made.
    pub(super) fn enter(self: &Arc<Self>, address: IpAddr) -> Option<Arc<Slot>> {
        let (mut all, client) = (self.all(), client_key(address));
        if all.open >= self.most {
            all.make_room(client, self.most)?;
        }
        all.open += 1;
        let (gives_way, aborted) = (CancellationToken::new(), CancellationToken::new());
        let id = all.wait(client, &gives_way);
        all.change(client, |connections| connections.insert(id, aborted.clone()));
        let used = Mutex::new(ConnectionUse { requests: 0, waits: Some(id), since: Instant::now() });
        Some(Arc::new(Slot { connections: self.clone(), client, id, gives_way, aborted, used }))
    }

    /// How many there are.
    pub(super) fn open(&self) -> usize {
        self.all().open
    }

    /// Ends when there are none. For one who waits.
    pub(super) async fn ended(&self) {
        while self.open() > 0 {
            self.emptied.notified().await;
        }
    }

    fn all(&self) -> MutexGuard<'_, OpenConnections> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The place of one connection, until it is dropped.
pub(super) struct Slot {
    connections: Arc<Connections>,
    client: IpAddr,
    id: u64,
    gives_way: CancellationToken,
    aborted: CancellationToken,
    used: Mutex<ConnectionUse>,
}

struct ConnectionUse {
    requests: usize,
    /// Its number among the idle ones.
    waits: Option<u64>,
    since: Instant,
}

impl Slot {
    /// Cancelled when the connection must be closed at once, whatever it is doing.
    pub(super) fn aborted(&self) -> &CancellationToken {
        &self.aborted
    }

    /// A request begins.
    pub(super) fn begin(self: &Arc<Self>) -> Busy {
        let mut used = self.used();
        used.requests += 1;
        if let Some(number) = used.waits.take() {
            self.connections.all().stop_waiting(number);
        }
        drop(used);
        Busy(self.clone())
    }

    /// Ends when the connection should: another needs the place, or nothing was asked for too long.
    pub(super) async fn over(&self) {
        tokio::select! {
            () = self.gives_way.cancelled() => {}
            () = self.unused(IDLE) => {}
        }
    }

    /// Ends when there was no request for so long.
    pub(super) async fn unused(&self, time: Duration) {
        while let Some(until) = self.unused_until(time).filter(|until| Instant::now() < *until) {
            sleep_until(until).await;
        }
    }

    /// When that will be, counted from now while there is one.
    fn unused_until(&self, time: Duration) -> Option<Instant> {
        let used = self.used();
        let since = if used.requests > 0 { Instant::now() } else { used.since };
        since.checked_add(time)
    }

    fn used(&self) -> MutexGuard<'_, ConnectionUse> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let number = self.used().waits.take();
        let mut all = self.connections.all();
        all.open -= 1;
        if let Some(number) = number {
            all.stop_waiting(number);
        }
        all.change(self.client, |connections| connections.remove(&self.id));
        if all.open == 0 {
            self.connections.emptied.notify_one();
        }
    }
}

/// A request under way; it ends when this is dropped.
pub(super) struct Busy(Arc<Slot>);

impl Busy {
    /// See [`Slot::aborted`].
    pub(super) fn aborted(&self) -> &CancellationToken {
        self.0.aborted()
    }

    /// Whether other requests are in progress on its connection.
    pub(super) fn has_company(&self) -> bool {
        self.0.used().requests > 1
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut used = self.0.used();
        used.requests -= 1;
        if used.requests == 0 {
            // Who was told to go has no place to give.
            let stays = !self.0.gives_way.is_cancelled();
            used.waits = stays.then(|| self.0.connections.all().wait(self.0.client, &self.0.gives_way));
            used.since = Instant::now();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

    #[tokio::test]
    async fn who_waits_longest_gives_its_place() {
        let connections = Connections::new(2);
        let [first, second] = [(); 2].map(|()| connections.enter(CLIENT).unwrap());
        drop(first.begin());
        let third = connections.enter(CLIENT).unwrap();
        assert_eq!([&first, &second, &third].map(|slot| slot.gives_way.is_cancelled()), [false, true, false]);
        drop(second);
        let busy = [&first, &third].map(Slot::begin);
        assert!(connections.enter(CLIENT).is_none());
        drop(busy);
        assert!(connections.enter(CLIENT).is_some());
        assert!(first.gives_way.is_cancelled());
    }

    #[tokio::test]
    async fn who_is_slow_to_go_is_counted() {
        let connections = Connections::new(4);
        let slots: Vec<Arc<Slot>> = std::iter::from_fn(|| connections.enter(CLIENT)).take(10).collect();
        assert_eq!((slots.len(), connections.all().idle.len()), (6, 4));
        drop(slots[0].begin());
        assert_eq!(connections.all().idle.len(), 4, "its place was given away");
    }

    #[tokio::test]
    async fn places_are_given_back() {
        let connections = Connections::new(1);
        let slot = connections.enter(CLIENT).unwrap();
        let busy = slot.begin();
        drop(slot);
        assert_eq!(connections.open(), 1, "what it has become is still there");
        let (waiting, last) = (connections.clone(), async move { drop(busy) });
        let both = async { tokio::join!(waiting.ended(), last) };
        tokio::time::timeout(Duration::from_secs(30), both).await.expect("the last one has ended");
        assert_eq!((connections.open(), connections.all().idle.len()), (0, 0));
    }

    #[tokio::test]
    async fn a_client_that_has_all_connections_makes_room_for_others() {
        let connections = Connections::new(16);
        let in_prefix = |host: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, host]);
        let other = connections.enter(CLIENT).unwrap();
        let slots: Vec<Arc<Slot>> = (0..15).filter_map(|host| connections.enter(in_prefix(host))).collect();
        let busy: Vec<Busy> = slots.iter().map(Slot::begin).collect();
        assert!(connections.enter(in_prefix(99)).is_none() && !other.gives_way.is_cancelled());
        assert!(connections.enter(CLIENT).is_some());
        assert_eq!(slots.iter().filter(|slot| slot.aborted.is_cancelled()).count(), 1);
        drop((other, slots, busy));
        let all = connections.all();
        assert!(all.clients.is_empty() && all.by_count.is_empty() && all.idle_by_client.is_empty());
    }
}
