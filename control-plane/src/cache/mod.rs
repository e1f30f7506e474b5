//! The watch cache: every object of the cluster, by kind, and the newest changes of each kind.
//!
//! The store calls it synchronously as it applies, on every master, before a write is acknowledged; so whoever has seen
//! a write's answer from this master, or waited for the store's read barrier, finds it here. Readers never touch the
//! store: a list is a clone of a persistent map, a watch a cursor over a ring of changes that all watchers of the kind
//! share.
//!
//! ```text
//!  store ── applied(events) ──► KindCache (one a kind): objects + ring ──► Subscription (cursor) ──► watches, hub
//!                          └──► the ring of all kinds ──► Subscription over everything ──► the runtime
//! ```
//!
//! A batch of changes is taken in behind a gate, and its revision is published before the gate opens; who clones a
//! state goes through the gate too, so that a state is complete at the revision published at that moment. Readers of
//! the rings need no gate.

mod by_label;
mod by_node;
mod by_service;
mod cached_object;
mod candidates;
mod decoding;
mod definitions;
mod history;
pub mod keys;
mod population;
mod selection;
mod snapshot;
mod stored;
mod subscription;
mod wakeups;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use arc_swap::ArcSwap;
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::Instant;
use xebec_api::{Catalogue, FieldSelector, Kind, LabelSelector};
use xebec_kv::{Event, State};
use xebec_store::ApplyObserver;

use crate::encryption::Keyring;

use by_label::ByLabel;
use by_node::PodsByNode;
use by_service::SlicesByService;
use history::{History, StoredChange};
use population::Population;
use wakeups::{Topic, Wakeup, Wakeups};

pub use cached_object::{CacheEvent, CachedObject};
pub(crate) use decoding::revived;
pub use history::Objects;
pub use selection::Selection;
pub use snapshot::{Snapshot, Walk};
pub use stored::{DeleteOutcome, Listing, Stored};
pub use subscription::Subscription;

/// The changes asked for are not kept any more: list again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the requested changes are gone; the oldest kept follow revision {oldest}")]
pub struct Expired {
    /// The ring is complete after this revision.
    pub oldest: u64,
}

/// How much history each kind keeps. Beyond either bound the oldest changes go, and the readers that still wanted them
/// are expired.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Changes.
    pub events: usize,
    /// Bytes of objects in these changes.
    pub bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { events: 8_192, bytes: 16 << 20 }
    }
}

type KindKey = (&'static str, &'static str);

/// The kinds of a moment, and a cache for each that is stored.
#[derive(Clone)]
struct ServedKinds {
    catalogue: Arc<Catalogue>,
    kind_caches: BTreeMap<KindKey, Arc<KindCache>>,
}

/// The watch cache.
pub struct Cache {
    served: ArcSwap<ServedKinds>,
    all: Arc<KindCache>,
    pods_by_node: RwLock<PodsByNode>,
    slices_by_service: RwLock<SlicesByService>,
    gate: RwLock<()>,
    revision: watch::Sender<u64>,
    limits: Limits,
    /// What Secrets are decrypted with.
    keys: Arc<Keyring>,
    undecodable: Mutex<decoding::ObjectNames>,
}

/// One kind's history behind its lock, which nobody holds for longer than it takes to copy a pointer or to take in one
/// change.
struct KindCache {
    kind: Option<&'static Kind>,
    history: RwLock<History>,
    wakeups: Mutex<Wakeups>,
}

impl KindCache {
    fn new(kind: Option<&'static Kind>) -> Arc<KindCache> {
        Arc::new(KindCache { kind, history: RwLock::default(), wakeups: Mutex::default() })
    }

    fn history(&self) -> RwLockReadGuard<'_, History> {
        self.history.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn history_mut(&self) -> RwLockWriteGuard<'_, History> {
        self.history.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn reset(&self, objects: Objects, revision: u64) {
        self.history_mut().reset(objects, revision);
        self.wakeups().wake_all();
    }

    fn wakeups(&self) -> MutexGuard<'_, Wakeups> {
        self.wakeups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cache {
    /// An empty cache of all kinds that are stored, for a store without encrypted Secrets.
    pub fn new(limits: Limits) -> Arc<Cache> {
        Cache::with_keys(limits, Arc::default())
    }

    /// The same, which reads Secrets that are encrypted with these keys.
    pub fn with_keys(limits: Limits, keys: Arc<Keyring>) -> Arc<Cache> {
        let catalogue = Arc::new(Catalogue::default());
        let kind_cache = |kind: &'static Kind| ((kind.group, kind.plural), KindCache::new(Some(kind)));
        let kind_caches = catalogue.kept().map(kind_cache).collect();
        let served = ArcSwap::from_pointee(ServedKinds { catalogue, kind_caches });
        let (all, gate, revision) = (KindCache::new(None), RwLock::new(()), watch::Sender::new(0));
        let (pods_by_node, slices_by_service) = Default::default();
        let undecodable = Mutex::default();
        Arc::new(Cache { served, all, pods_by_node, slices_by_service, gate, revision, limits, keys, undecodable })
    }

    /// The kinds that there are now.
    pub fn catalogue(&self) -> Arc<Catalogue> {
        self.served.load().catalogue.clone()
    }

    /// The newest revision that every kind has taken in.
    pub fn revision(&self) -> u64 {
        *self.revision.borrow()
    }

    /// Follows [`Cache::revision`].
    pub fn revisions(&self) -> watch::Receiver<u64> {
        self.revision.subscribe()
    }

    /// Waits until the cache is at least at `revision`; false when the deadline comes first.
    pub async fn wait_revision(&self, revision: u64, deadline: Instant) -> bool {
        let mut published = self.revision.subscribe();
        let reached = published.wait_for(|now| *now >= revision);
        matches!(tokio::time::timeout_at(deadline, reached).await, Ok(Ok(_)))
    }

    /// Waits until something is so, which is asked now and after every change; for ever, if it never is.
    pub async fn wait_until(&self, is_so: impl Fn() -> bool) {
        let mut revisions = self.revisions();
        while !is_so() && revisions.changed().await.is_ok() {}
    }

    /// One object.
    pub fn get(&self, kind: &Kind, namespace: Option<&str>, name: &str) -> Option<Stored> {
        let key = keys::object(kind, namespace, name);
        self.entry(kind, &key).map(|entry| entry.stored().clone())
    }

    /// One entry by its key.
    pub fn entry(&self, kind: &Kind, key: &[u8]) -> Option<Arc<CachedObject>> {
        let kind_cache = self.kind_cache(kind)?;
        let history = kind_cache.history();
        history.objects().get(key).cloned()
    }

    /// All objects of a kind, or of one namespace of it, in the order of their keys.
    pub fn list(&self, kind: &Kind, namespace: Option<&str>) -> Vec<Stored> {
        self.snapshot(kind).stored(&keys::prefix(kind, namespace))
    }

    /// The whole state of a kind, at no cost.
    pub fn snapshot(&self, kind: &Kind) -> Snapshot {
        self.state_of(&self.read_gate(), kind)
    }

    fn state_of(&self, _gate: &RwLockReadGuard<'_, ()>, kind: &Kind) -> Snapshot {
        let revision = self.revision();
        let snapshot = self.kind_cache(kind).map(|kind_cache| kind_cache.history().snapshot(revision));
        snapshot.unwrap_or_else(|| Snapshot::new(Objects::new(), Population::default(), ByLabel::default(), revision))
    }

    /// The revision of a kind's newest change: its state is the same at every later revision.
    pub fn kind_revision(&self, kind: &Kind) -> u64 {
        self.kind_cache(kind).map_or(0, |kind_cache| kind_cache.history().newest())
    }

    /// The pods bound to a node.
    pub fn pods_on_node(&self, node: &str) -> Vec<Stored> {
        self.pods_by_node().on(node)
    }

    /// Whether a pod that is bound to the node refers to an object of the core group.
    pub fn node_refers(&self, node: &str, plural: &'static str, namespace: &str, name: &str) -> bool {
        self.pods_by_node().refers(node, plural, namespace, name)
    }

    /// The EndpointSlices of a Service.
    pub fn slices_of_service(&self, namespace: &str, service: &str) -> Vec<Stored> {
        self.slices_by_service.read().unwrap_or_else(PoisonError::into_inner).of(namespace, service)
    }

    fn slices_by_service_mut(&self) -> RwLockWriteGuard<'_, SlicesByService> {
        self.slices_by_service.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn pods_by_node(&self) -> RwLockReadGuard<'_, PodsByNode> {
        self.pods_by_node.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn pods_by_node_mut(&self) -> RwLockWriteGuard<'_, PodsByNode> {
        self.pods_by_node.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows a kind, or one namespace of it: after `from`, or with the present state first.
    pub fn subscribe(
        self: &Arc<Self>,
        kind: &Kind,
        namespace: Option<&str>,
        from: Option<u64>,
    ) -> Result<Subscription, Expired> {
        let (labels, fields) = (LabelSelector::everything(), FieldSelector::default());
        self.follow_selected(&Selection::new(kind, namespace, &labels, &fields), from)
    }

    /// Follows all kinds at once, in the order in which the changes happened: after `from`, or with the present state
    /// first.
    pub fn subscribe_all(self: &Arc<Self>, from: Option<u64>) -> Result<Subscription, Expired> {
        self.follow(&self.read_gate(), &self.all, (keys::all(), Topic::Under(keys::all())), from)
    }

    fn read_gate(&self) -> RwLockReadGuard<'_, ()> {
        self.gate.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn follow(
        self: &Arc<Self>,
        _gate: &RwLockReadGuard<'_, ()>,
        kind_cache: &Arc<KindCache>,
        (prefix, topic): (Bytes, Topic),
        from: Option<u64>,
    ) -> Result<Subscription, Expired> {
        let history = kind_cache.history();
        let (next, initial) = match from {
            Some(revision) => (history.seek(revision)?, Vec::new()),
            None => (history.next_number(), self.states(kind_cache, &history)),
        };
        let revision = from.unwrap_or_else(|| self.revision());
        let reader = subscription::Reader { cache: self.clone(), kind_cache: kind_cache.clone(), prefix, topic };
        Ok(Subscription::new(reader, next, initial, revision))
    }

    /// The states that a subscription to this cache begins with. The gate is held.
    fn states(&self, kind_cache: &KindCache, history: &History) -> Vec<Snapshot> {
        let revision = self.revision();
        if kind_cache.kind.is_some() {
            return vec![history.snapshot(revision)];
        }
        // Definitions come first, so that who reads the states in order knows every kind it comes to.
        let served = self.served.load();
        let (first, rest): (Vec<_>, Vec<_>) =
            served.kind_caches.values().partition(|kind_cache| kind_cache.kind.is_some_and(is_definitions));
        first.into_iter().chain(rest).map(|kind_cache| kind_cache.history().snapshot(revision)).collect()
    }

    fn kind_cache(&self, kind: &Kind) -> Option<Arc<KindCache>> {
        let kind = kind.stored();
        self.served.load().kind_caches.get(&(kind.group, kind.plural)).cloned()
    }

    /// The cache that a key of the store belongs to, if it is an object of a kind we know.
    fn cache_of(&self, key: &[u8]) -> Option<Arc<KindCache>> {
        let parsed = keys::parse(key)?;
        self.served.load().kind_caches.get(&(parsed.group, parsed.plural)).cloned()
    }

    /// Takes in one change. Who is to be woken by it is added to `woken`.
    fn take_in(&self, event: &Event, woken: &mut Vec<Arc<Wakeup>>) {
        let Some(kind_cache) = self.cache_of(&event.key) else { return };
        let Some(kind) = kind_cache.kind else { return };
        let decoded = event.current.as_ref().map(|pair| self.decode(kind, pair)).transpose();
        self.note_decoding(&event.key, decoded.is_ok());
        let current = match decoded {
            Ok(current) => current,
            Err(error) => return error.report(&event.key),
        };
        let change = StoredChange { kind, key: event.key.clone(), current, revision: event.revision };
        let (recorded, number) = kind_cache.history_mut().record(change, &self.limits);
        kind_cache.wakeups().note(&recorded, number, woken);
        if is_pods(kind) {
            self.pods_by_node_mut().record(&recorded);
        }
        if is_slices(kind) {
            self.slices_by_service_mut().record(&recorded);
        }
        let number = self.all.history_mut().append(recorded.clone(), &self.limits);
        self.all.wakeups().note(&recorded, number, woken);
        if is_definitions(kind) {
            definitions::take_in(self, &recorded);
        }
    }

    fn load(&self, kind: &Kind, state: &State) -> Objects {
        self.decode_all(kind, state.range(&keys::prefix(kind, None), None))
    }
}

impl Cache {
    /// Builds the index again from the whole state. The gate is held.
    fn index_pods(&self) {
        let mut index = self.pods_by_node_mut();
        index.clear();
        let served = self.served.load();
        let pods = served.kind_caches.values().filter(|kind_cache| kind_cache.kind.is_some_and(is_pods));
        for kind_cache in pods {
            kind_cache.history().objects().iter().for_each(|(key, entry)| index.add(key, entry));
        }
    }
}

impl Cache {
    /// Builds the index again from the whole state. The gate is held.
    fn index_slices(&self) {
        let mut index = self.slices_by_service_mut();
        index.clear();
        let served = self.served.load();
        for kind_cache in served.kind_caches.values().filter(|kind_cache| kind_cache.kind.is_some_and(is_slices)) {
            kind_cache.history().objects().iter().for_each(|(key, entry)| index.add(key, entry));
        }
    }
}

fn is_slices(kind: &Kind) -> bool {
    *kind == xebec_api::kinds::ENDPOINT_SLICE
}

fn is_definitions(kind: &Kind) -> bool {
    *kind == xebec_api::kinds::CUSTOM_RESOURCE_DEFINITION
}

fn is_pods(kind: &Kind) -> bool {
    kind.group.is_empty() && kind.plural == "pods"
}

impl ApplyObserver for Cache {
    fn restored(&self, state: &State) {
        let _gate = self.gate.write().unwrap_or_else(PoisonError::into_inner);
        self.keys.begin_anew();
        definitions::restore(self, state);
        for kind_cache in self.served.load().kind_caches.values() {
            let objects = kind_cache.kind.map(|kind| self.load(kind, state));
            kind_cache.reset(objects.unwrap_or_default(), state.revision());
        }
        self.index_pods();
        self.index_slices();
        self.all.reset(Objects::new(), state.revision());
        self.revision.send_replace(state.revision());
    }

    /// The state may be ahead of these events, by those of the same batch that are yet to come; what counts is what has been
    /// taken in.
    fn applied(&self, _: &State, events: &[Event]) {
        let Some(newest) = events.iter().map(|event| event.revision).max() else { return };
        let _gate = self.gate.write().unwrap_or_else(PoisonError::into_inner);
        let mut woken = Vec::new();
        events.iter().for_each(|event| self.take_in(event, &mut woken));
        self.revision.send_replace(newest);
        woken.iter().for_each(|wakeup| wakeup.wake());
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod waking_tests;
