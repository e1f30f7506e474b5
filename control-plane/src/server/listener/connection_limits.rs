//! Limits connections so that no client can lock others out.
//!
//! | clients | limit | when exceeded |
//! | --- | --- | --- |
//! | all anonymous clients | half, or whatever authenticated clients do not use | the oldest connection from the address with the most is closed |
//! | one user | a quarter | the new connection is rejected |
//! | all authenticated clients | 15/16 | the newest connection of the tenant with the most is closed, unless that is the caller's own tenant |
//!
//! Every connection starts as anonymous and is authenticated within milliseconds, by its certificate or by the token of
//! a request. A tenant is a user, or all ServiceAccounts and pods of a namespace. So a node or an administrator can
//! connect no matter how many identities another tenant has.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio_util::sync::CancellationToken;
use xebec_apiserver::request::user::account_namespace;

/// Tracks all open connections.
pub(in crate::server) struct ConnectionLimits {
    max_anonymous: usize,
    max_per_user: usize,
    max_authenticated: usize,
    /// Less than the listener accepts, so that there is room while evicted connections close.
    max_total: usize,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    next_id: u64,
    anonymous: Groups<Option<IpAddr>>,
    tenants: Groups<String>,
    per_user: HashMap<String, usize>,
}

/// Connections grouped by owner, each with the token that closes it.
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
    /// Derives the limits from the total number of `connections`.
    pub(in crate::server) fn new(connections: usize) -> Arc<Self> {
        Arc::new(Self {
            max_anonymous: (connections / 2).max(1),
            max_per_user: (connections / 4).max(1),
            max_authenticated: connections - connections / 16,
            max_total: connections - connections / 32,
            inner: Mutex::default(),
        })
    }

    /// Registers a new, anonymous connection from this address or IPv6 network.
    pub(in crate::server) fn register_from(self: &Arc<Self>, from: Option<IpAddr>) -> ConnectionSlot {
        let evicted = CancellationToken::new();
        let mut inner = self.inner();
        let id = inner.next_id;
        inner.next_id += 1;
        if inner.anonymous.total >= self.max_anonymous.min(self.max_total.saturating_sub(inner.tenants.total)) {
            inner.anonymous.evict(BTreeMap::pop_first);
        }
        inner.anonymous.edit(&from, |members| _ = members.insert(id, evicted.clone()));
        let closing = evicted.child_token();
        ConnectionSlot(ConnectionUser { limits: self.clone(), id, from, name: Arc::default(), evicted, closing })
    }

    #[cfg(test)]
    pub(in crate::server) fn register(self: &Arc<Self>) -> ConnectionSlot {
        self.register_from(None)
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn tenant(name: &str) -> String {
    account_namespace(name).map_or_else(|| format!("user {name}"), |namespace| format!("namespace {namespace}"))
}

/// One connection's slot, released on drop.
pub(in crate::server) struct ConnectionSlot(ConnectionUser);

impl ConnectionSlot {
    /// Returns a token that is cancelled when the connection is rejected or evicted.
    pub(in crate::server) fn closing(&self) -> CancellationToken {
        self.0.closing.clone()
    }

    /// Returns a token that is cancelled when another connection has taken the slot. The connection must then close
    /// immediately.
    pub(in crate::server) fn evicted(&self) -> CancellationToken {
        self.0.evicted.clone()
    }

    /// Returns the handle through which the connection's user is recorded after authentication.
    pub(in crate::server) fn user(&self) -> ConnectionUser {
        self.0.clone()
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let ConnectionUser { limits, id, from, name, .. } = &self.0;
        let mut inner = limits.inner();
        inner.anonymous.edit(from, |members| _ = members.remove(id));
        // Setting an empty name keeps a request that outlives its connection from taking a slot.
        let name = name.get_or_init(String::new);
        inner.tenants.edit(&tenant(name), |members| _ = members.remove(id));
        let remaining = inner.per_user.get_mut(name).map(|count| {
            *count -= 1;
            *count
        });
        if remaining == Some(0) {
            inner.per_user.remove(name);
        }
    }
}

/// Records the user of a connection. The listener sets it from a client certificate, the request handler from a token.
#[derive(Clone)]
pub(in crate::server) struct ConnectionUser {
    limits: Arc<ConnectionLimits>,
    id: u64,
    from: Option<IpAddr>,
    name: Arc<OnceLock<String>>,
    evicted: CancellationToken,
    closing: CancellationToken,
}

impl ConnectionUser {
    /// Assigns the connection to the user `name`. Returns whether that user may have another connection; if not, this
    /// one is closed. It is called for each request, and only the first name counts.
    pub(in crate::server) fn set_user(&self, name: &str) -> bool {
        if self.is_set() {
            return true;
        }
        let mut inner = self.limits.inner();
        // A concurrent request may have set the name in the meantime.
        if self.is_set() {
            return true;
        }
        let tenant = tenant(name);
        let is_full = inner.tenants.total >= self.limits.max_authenticated;
        let has_its_share = is_full && inner.tenants.size_of(&tenant) + 1 >= inner.tenants.largest_size();
        if has_its_share || inner.per_user.get(name).is_some_and(|count| *count >= self.limits.max_per_user) {
            self.closing.cancel();
            return false;
        }
        if is_full {
            // A node's oldest connection carries its heartbeats.
            inner.tenants.evict(BTreeMap::pop_last);
        }
        *inner.per_user.entry(name.to_owned()).or_default() += 1;
        inner.anonymous.edit(&self.from, |members| _ = members.remove(&self.id));
        inner.tenants.edit(&tenant, |members| _ = members.insert(self.id, self.evicted.clone()));
        self.name.get_or_init(|| name.to_owned());
        true
    }

    /// Whether the connection has been assigned to a user.
    pub(in crate::server) fn is_set(&self) -> bool {
        self.name.get().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_anonymous_connection_is_evicted() {
        let limits = ConnectionLimits::new(4);
        let slots: Vec<ConnectionSlot> = (0..2).map(|_| limits.register()).collect();
        assert!(slots[0].user().set_user("jane"));
        let third = limits.register();
        assert!(
            slots.iter().all(|slot| !slot.closing().is_cancelled()),
            "one of the three connections is authenticated"
        );
        let fourth = limits.register();
        let closed = [&slots[0], &slots[1], &third, &fourth].map(|slot| slot.closing().is_cancelled());
        assert_eq!(closed, [false, true, false, false]);
        assert!(slots[0].user().is_set() && !third.user().is_set());
        drop((slots, third));
        let fifth = limits.register();
        assert!(!fourth.closing().is_cancelled() && !fifth.closing().is_cancelled());
    }

    #[test]
    fn per_user_limit_is_enforced_and_slots_are_released() {
        let limits = ConnectionLimits::new(8);
        let register = |name: &str| {
            let slot = limits.register();
            let may_stay = slot.user().set_user(name);
            assert_eq!(slot.closing().is_cancelled(), !may_stay);
            may_stay.then_some(slot)
        };
        let first = register("jane").unwrap();
        let _second = register("jane").unwrap();
        assert!(register("jane").is_none());
        assert!(register("joe").is_some());
        let late = first.user();
        drop(first);
        assert!(late.set_user("jane"), "a request that outlives its connection is still served");
        assert!(register("jane").is_some());
        let inner = limits.inner();
        assert!(inner.anonymous.members.is_empty() && inner.tenants.total == 1 && inner.per_user.len() == 1);
    }

    #[test]
    fn only_the_first_user_of_a_connection_counts() {
        let limits = ConnectionLimits::new(4);
        let slot = limits.register();
        assert!(["jane", "joe", "jane"].iter().all(|name| slot.user().set_user(name)));
        assert_eq!(limits.inner().per_user, HashMap::from([("jane".to_owned(), 1)]));
        drop(slot);
        assert!(limits.inner().per_user.is_empty());
    }

    #[test]
    fn namespace_with_many_service_accounts_cannot_lock_out_nodes() {
        let limits = ConnectionLimits::new(64);
        let register = |name: &str| Some(limits.register()).filter(|slot| slot.user().set_user(name));
        let pods: Vec<_> = (0..100).filter_map(|n| register(&format!("system:serviceaccount:shop:a{n}"))).collect();
        assert_eq!(pods.len(), 60, "slots remain for handshakes");
        let nodes: Vec<_> = (0..10).filter_map(|n| register(&format!("system:node:n{n}"))).collect();
        let evicted = |slots: &[ConnectionSlot]| slots.iter().filter(|slot| slot.evicted().is_cancelled()).count();
        assert_eq!((nodes.len(), evicted(&nodes), evicted(&pods)), (10, 0, 10));
    }

    #[test]
    fn a_flood_from_one_address_closes_no_handshake_from_another() {
        let limits = ConnectionLimits::new(8);
        let from = |host: u8| limits.register_from(Some(IpAddr::from([10, 0, 0, host])));
        let node = from(1);
        let flood: Vec<_> = (0..20).map(|_| from(2)).collect();
        assert!(!node.closing().is_cancelled());
        assert_eq!(flood.iter().filter(|slot| !slot.closing().is_cancelled()).count(), 3);
    }
}
