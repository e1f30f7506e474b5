//! Limits of connections: nobody's connections keep others out.
//!
//! | who | limit | beyond it |
//! | --- | --- | --- |
//! | anonymous callers together | half, or what the others leave | the oldest of the address with the most is closed |
//! | one name | a quarter | the new one is refused |
//! | authenticated callers together | 15/16 | the newest of the tenant with the most is closed, unless that is the caller's own |
//!
//! Every connection begins as anonymous, and has a name within milliseconds, by certificate or with a request's token. A tenant is a user,
//! or all ServiceAccounts and pods of a namespace. So a node or an administrator finds a place however many names somebody else has.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio_util::sync::CancellationToken;

use crate::request::user::account_namespace;

/// All who are connected.
pub(super) struct ConnectionLimits {
    most_nameless: usize,
    most_of_one: usize,
    most_named: usize,
    /// Less than the listener accepts, so that there is room while evicted connections close.
    most: usize,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    next: u64,
    nameless: Groups<Option<IpAddr>>,
    tenants: Groups<String>,
    named: HashMap<String, usize>,
}

/// Connections by who holds them, each with the token that closes it.
#[derive(Default)]
struct Groups<K> {
    members: BTreeMap<K, BTreeMap<u64, CancellationToken>>,
    by_size: BTreeSet<(usize, K)>,
    total: usize,
}

impl<K: Ord + Clone> Groups<K> {
    fn edit(&mut self, key: &K, change: impl FnOnce(&mut BTreeMap<u64, CancellationToken>)) {
        let mut members = self.members.remove(key).unwrap_or_default();
        self.by_size.remove(&(members.len(), key.clone()));
        self.total -= members.len();
        change(&mut members);
        self.total += members.len();
        if !members.is_empty() {
            self.by_size.insert((members.len(), key.clone()));
            self.members.insert(key.clone(), members);
        }
    }

    fn size_of(&self, key: &K) -> usize {
        self.members.get(key).map_or(0, BTreeMap::len)
    }

    fn largest_size(&self) -> usize {
        self.by_size.last().map_or(0, |(size, _)| *size)
    }

    /// Closes the connection that `take` removes from the largest group.
    fn evict(&mut self, take: impl FnOnce(&mut BTreeMap<u64, CancellationToken>) -> Option<(u64, CancellationToken)>) {
        if let Some((_, key)) = self.by_size.last().cloned() {
            self.edit(&key, |members| take(members).into_iter().for_each(|(_, evicted)| evicted.cancel()));
        }
    }
}

impl ConnectionLimits {
    /// For so many connections.
    pub(super) fn new(connections: usize) -> Arc<Self> {
        Arc::new(Self {
            most_nameless: (connections / 2).max(1),
            most_of_one: (connections / 4).max(1),
            most_named: connections - connections / 16,
            most: connections - connections / 32,
            inner: Mutex::default(),
        })
    }

    /// A connection of somebody whom we do not know yet, from this address or IPv6 network.
    pub(super) fn enter_from(self: &Arc<Self>, from: Option<IpAddr>) -> ConnectionSlot {
        let evicted = CancellationToken::new();
        let mut inner = self.inner();
        let id = inner.next;
        inner.next += 1;
        if inner.nameless.total >= self.most_nameless.min(self.most.saturating_sub(inner.tenants.total)) {
            inner.nameless.evict(BTreeMap::pop_first);
        }
        inner.nameless.edit(&from, |members| _ = members.insert(id, evicted.clone()));
        let gives_way = evicted.child_token();
        ConnectionSlot(NamedCaller { limits: self.clone(), id, from, name: Arc::default(), evicted, gives_way })
    }

    #[cfg(test)]
    pub(super) fn enter(self: &Arc<Self>) -> ConnectionSlot {
        self.enter_from(None)
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn tenant(name: &str) -> String {
    account_namespace(name).map_or_else(|| format!("user {name}"), |namespace| format!("namespace {namespace}"))
}

/// The slot of one connection, until it is dropped.
pub(super) struct ConnectionSlot(NamedCaller);

impl ConnectionSlot {
    /// Ends when the connection is refused or evicted.
    pub(super) fn gives_way(&self) -> CancellationToken {
        self.0.gives_way.clone()
    }

    /// Ends when another connection has taken its place, so that it must close at once.
    pub(super) fn evicted(&self) -> CancellationToken {
        self.0.evicted.clone()
    }

    /// What tells that the caller is somebody, once that is known.
    pub(super) fn named_caller(&self) -> NamedCaller {
        self.0.clone()
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let NamedCaller { limits, id, from, name, .. } = &self.0;
        let mut inner = limits.inner();
        inner.nameless.edit(from, |members| _ = members.remove(id));
        // A request that outlives its connection takes no place any more.
        let name = name.get_or_init(String::new);
        inner.tenants.edit(&tenant(name), |members| _ = members.remove(id));
        let left = inner.named.get_mut(name).map(|count| {
            *count -= 1;
            *count
        });
        if left == Some(0) {
            inner.named.remove(name);
        }
    }
}

/// Who has said a name on a connection: the listener tells it of a certificate, the handler of a token.
#[derive(Clone)]
pub(super) struct NamedCaller {
    limits: Arc<ConnectionLimits>,
    id: u64,
    from: Option<IpAddr>,
    name: Arc<OnceLock<String>>,
    evicted: CancellationToken,
    gives_way: CancellationToken,
}

impl NamedCaller {
    /// The caller has this name. Says whether it may have one connection more; if not, this one gives way. Each request says a name again,
    /// and the first counts.
    pub(super) fn take_name(&self, name: &str) -> bool {
        if self.is_set() {
            return true;
        }
        let mut inner = self.limits.inner();
        // Another request may have been faster.
        if self.is_set() {
            return true;
        }
        let tenant = tenant(name);
        let is_full = inner.tenants.total >= self.limits.most_named;
        let has_its_share = is_full && inner.tenants.size_of(&tenant) + 1 >= inner.tenants.largest_size();
        if has_its_share || inner.named.get(name).is_some_and(|count| *count >= self.limits.most_of_one) {
            self.gives_way.cancel();
            return false;
        }
        if is_full {
            // A node's oldest connection carries its heartbeats.
            inner.tenants.evict(BTreeMap::pop_last);
        }
        *inner.named.entry(name.to_owned()).or_default() += 1;
        inner.nameless.edit(&self.from, |members| _ = members.remove(&self.id));
        inner.tenants.edit(&tenant, |members| _ = members.insert(self.id, self.evicted.clone()));
        self.name.get_or_init(|| name.to_owned());
        true
    }

    /// Whether somebody has said one.
    pub(super) fn is_set(&self) -> bool {
        self.name.get().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_without_a_name_gives_way() {
        let limits = ConnectionLimits::new(4);
        let slots: Vec<ConnectionSlot> = (0..2).map(|_| limits.enter()).collect();
        assert!(slots[0].named_caller().take_name("jane"));
        let third = limits.enter();
        assert!(slots.iter().all(|slot| !slot.gives_way().is_cancelled()), "one of three has said a name");
        let fourth = limits.enter();
        let gave_way = [&slots[0], &slots[1], &third, &fourth].map(|slot| slot.gives_way().is_cancelled());
        assert_eq!(gave_way, [false, true, false, false]);
        assert!(slots[0].named_caller().is_set() && !third.named_caller().is_set());
        drop((slots, third));
        let fifth = limits.enter();
        assert!(!fourth.gives_way().is_cancelled() && !fifth.gives_way().is_cancelled());
    }

    #[test]
    fn a_name_has_so_many_places_and_gets_them_back() {
        let limits = ConnectionLimits::new(8);
        let enter = |name: &str| {
            let slot = limits.enter();
            let may_stay = slot.named_caller().take_name(name);
            assert_eq!(slot.gives_way().is_cancelled(), !may_stay);
            may_stay.then_some(slot)
        };
        let first = enter("jane").unwrap();
        let _second = enter("jane").unwrap();
        assert!(enter("jane").is_none());
        assert!(enter("joe").is_some());
        let late = first.named_caller();
        drop(first);
        assert!(late.take_name("jane"), "a request that is answered when its connection has ended");
        assert!(enter("jane").is_some());
        let inner = limits.inner();
        assert!(inner.nameless.members.is_empty() && inner.tenants.total == 1 && inner.named.len() == 1);
    }

    #[test]
    fn the_first_name_on_a_connection_counts() {
        let limits = ConnectionLimits::new(4);
        let slot = limits.enter();
        assert!(["jane", "joe", "jane"].iter().all(|name| slot.named_caller().take_name(name)));
        assert_eq!(limits.inner().named, HashMap::from([("jane".to_owned(), 1)]));
        drop(slot);
        assert!(limits.inner().named.is_empty());
    }

    #[test]
    fn a_namespace_with_many_accounts_keeps_no_node_out() {
        let limits = ConnectionLimits::new(64);
        let enter = |name: &str| Some(limits.enter()).filter(|slot| slot.named_caller().take_name(name));
        let pods: Vec<_> = (0..100).filter_map(|n| enter(&format!("system:serviceaccount:shop:a{n}"))).collect();
        assert_eq!(pods.len(), 60, "the listener has places left for handshakes");
        let nodes: Vec<_> = (0..10).filter_map(|n| enter(&format!("system:node:n{n}"))).collect();
        let evicted = |slots: &[ConnectionSlot]| slots.iter().filter(|slot| slot.evicted().is_cancelled()).count();
        assert_eq!((nodes.len(), evicted(&nodes), evicted(&pods)), (10, 0, 10));
    }

    #[test]
    fn a_flood_from_one_address_closes_no_handshake_from_another() {
        let limits = ConnectionLimits::new(8);
        let from = |host: u8| limits.enter_from(Some(IpAddr::from([10, 0, 0, host])));
        let node = from(1);
        let flood: Vec<_> = (0..20).map(|_| from(2)).collect();
        assert!(!node.gives_way().is_cancelled());
        assert_eq!(flood.iter().filter(|slot| !slot.gives_way().is_cancelled()).count(), 3);
    }
}
