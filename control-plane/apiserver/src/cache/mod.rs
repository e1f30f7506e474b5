//! The watch cache: every object in the cluster by kind, and the most recent changes of each kind.
//!
//! On every master, the store updates the cache synchronously while applying a write, before the write is acknowledged.
//! A client that got a write's response from this master, or waited for the store's read barrier, therefore sees the
//! write here. Readers never access the store: a list is a clone of a persistent map, and a watch is a cursor over a
//! ring buffer of changes that all watchers of the kind share.
//!
//! ```text
//!  store ── applied(events) ──► KindCache (one per kind): objects + ring ──► Subscription (cursor) ──► watches, hub
//!                          └──► the ring of all kinds ──► Subscription to all kinds ──► the controller manager
//! ```
//!
//! A batch of changes is applied under the write side of the `gate` lock, and its revision is published before the lock
//! is released. Taking a snapshot needs the read side, so a snapshot is complete at the revision that is published at
//! that time. Reading the ring buffers does not need the lock.

mod by_label;
mod by_node;
mod by_service;
mod cached_object;
mod candidates;
mod crds;
mod decoding;
mod history;
pub mod keys;
mod namespace_counts;
mod selection;
mod snapshot;
mod stored;
mod subscription;
mod wakeups;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use arc_swap::ArcSwap;
use by_label::ByLabel;
use by_node::PodsByNode;
use by_service::SlicesByService;
use bytes::Bytes;
pub use cached_object::{CacheEvent, CachedObject};
pub use decoding::ObjectNames;
pub(crate) use decoding::to_current_form;
pub use history::Objects;
use history::{History, StoredChange};
use namespace_counts::NamespaceCounts;
pub use selection::Selection;
pub use snapshot::{Snapshot, SnapshotCursor};
pub use stored::{DeleteOutcome, Listing, Stored};
pub use subscription::Subscription;
use tokio::sync::watch;
use tokio::time::Instant;
use wakeups::{Topic, Wakeup, Wakeups};
use xebec_kinds::{Catalogue, FieldSelector, Kind};
use xebec_kv::{Event, State};
use xebec_model::LabelSelector;
use xebec_store::ApplyObserver;

use crate::encryption::Keyring;

/// The requested changes are no longer retained. The client must list again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the requested changes are no longer available; history starts after revision {oldest}")]
pub struct Expired {
    /// All changes after this revision are retained.
    pub oldest: u64,
}

/// How much history each kind retains. When either limit is exceeded, the oldest changes are dropped, and watchers that
/// still need them expire.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum number of changes.
    pub events: usize,
    /// The maximum total size of the objects in these changes.
    pub bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { events: 8_192, bytes: 16 << 20 }
    }
}

type KindKey = (&'static str, &'static str);

/// The current set of kinds, and a cache for each stored kind.
#[derive(Clone)]
struct ServedKinds {
    catalogue: Arc<Catalogue>,
    kind_caches: BTreeMap<KindKey, Arc<KindCache>>,
}

/// The watch cache.
pub struct Cache {
    served: ArcSwap<ServedKinds>,
    all_kinds: Arc<KindCache>,
    pods_by_node: RwLock<PodsByNode>,
    slices_by_service: RwLock<SlicesByService>,
    gate: RwLock<()>,
    revision: watch::Sender<u64>,
    limits: Limits,
    /// The keys for decrypting Secrets.
    keys: Arc<Keyring>,
    undecodable: Mutex<decoding::ObjectNames>,
}

/// The history of one kind. Its lock is only held to copy a pointer or to apply one change.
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
    /// Creates an empty cache for a store without encrypted Secrets.
    pub fn new(limits: Limits) -> Arc<Cache> {
        Cache::with_keys(limits, Arc::default())
    }

    /// Creates an empty cache that decrypts Secrets with `keys`.
    pub fn with_keys(limits: Limits, keys: Arc<Keyring>) -> Arc<Cache> {
        let catalogue = Arc::new(Catalogue::default());
        let kind_cache = |kind: &'static Kind| ((kind.group, kind.plural), KindCache::new(Some(kind)));
        let kind_caches = catalogue.persisted().map(kind_cache).collect();
        let served = ArcSwap::from_pointee(ServedKinds { catalogue, kind_caches });
        let (all_kinds, gate, revision) = (KindCache::new(None), RwLock::new(()), watch::Sender::new(0));
        let (pods_by_node, slices_by_service) = Default::default();
        let undecodable = Mutex::default();
        Arc::new(Cache {
            served,
            all_kinds,
            pods_by_node,
            slices_by_service,
            gate,
            revision,
            limits,
            keys,
            undecodable,
        })
    }

    /// The kinds that are currently served.
    pub fn catalogue(&self) -> Arc<Catalogue> {
        self.served.load().catalogue.clone()
    }

    /// The newest revision that has been applied to every kind.
    pub fn revision(&self) -> u64 {
        *self.revision.borrow()
    }

    /// Watches [`Cache::revision`].
    pub fn revisions(&self) -> watch::Receiver<u64> {
        self.revision.subscribe()
    }

    /// Waits until the cache has reached `revision`. Returns false if the deadline passes first.
    pub async fn wait_revision(&self, revision: u64, deadline: Instant) -> bool {
        let mut published = self.revision.subscribe();
        let reached = published.wait_for(|current| *current >= revision);
        matches!(tokio::time::timeout_at(deadline, reached).await, Ok(Ok(_)))
    }

    /// Waits until the condition is true, checking it now and after every change. There is no timeout.
    pub async fn wait_until(&self, condition: impl Fn() -> bool) {
        let mut revisions = self.revisions();
        while !condition() && revisions.changed().await.is_ok() {}
    }

    /// Returns one object.
    pub fn get(&self, kind: &Kind, namespace: Option<&str>, name: &str) -> Option<Stored> {
        let key = keys::object(kind, namespace, name);
        self.entry(kind, &key).map(|entry| entry.stored().clone())
    }

    /// Returns one entry by its store key.
    pub fn entry(&self, kind: &Kind, key: &[u8]) -> Option<Arc<CachedObject>> {
        let kind_cache = self.kind_cache(kind)?;
        let history = kind_cache.history();
        history.objects().get(key).cloned()
    }

    /// Lists the objects of a kind in key order, optionally in one namespace.
    pub fn list(&self, kind: &Kind, namespace: Option<&str>) -> Vec<Stored> {
        self.snapshot(kind).stored(&keys::prefix(kind, namespace))
    }

    /// Returns a snapshot of a kind without copying its objects.
    pub fn snapshot(&self, kind: &Kind) -> Snapshot {
        self.snapshot_locked(&self.read_gate(), kind)
    }

    fn snapshot_locked(&self, _gate: &RwLockReadGuard<'_, ()>, kind: &Kind) -> Snapshot {
        let revision = self.revision();
        let snapshot = self.kind_cache(kind).map(|kind_cache| kind_cache.history().snapshot(revision));
        snapshot
            .unwrap_or_else(|| Snapshot::new(Objects::new(), NamespaceCounts::default(), ByLabel::default(), revision))
    }

    /// The revision of the last change to a kind. Its state is the same at every later revision.
    pub fn kind_revision(&self, kind: &Kind) -> u64 {
        self.kind_cache(kind).map_or(0, |kind_cache| kind_cache.history().newest())
    }

    /// The pods bound to a node.
    pub fn pods_on_node(&self, node: &str) -> Vec<Stored> {
        self.pods_by_node().on(node)
    }

    /// Whether a pod that is bound to the node references this object of the core group.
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

    /// Watches a kind, optionally in one namespace. Starts after revision `from`, or with the current state if that is
    /// `None`.
    pub fn subscribe(
        self: &Arc<Self>,
        kind: &Kind,
        namespace: Option<&str>,
        from: Option<u64>,
    ) -> Result<Subscription, Expired> {
        let (labels, fields) = (LabelSelector::everything(), FieldSelector::default());
        self.follow_selected(&Selection::new(kind, namespace, &labels, &fields), from)
    }

    /// Watches all kinds in the order of their changes. Starts after revision `from`, or with the current state if that
    /// is `None`.
    pub fn subscribe_all(self: &Arc<Self>, from: Option<u64>) -> Result<Subscription, Expired> {
        self.follow(&self.read_gate(), &self.all_kinds, (keys::all(), Topic::Prefix(keys::all())), from)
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
            None => (history.next_number(), self.initial_snapshots(kind_cache, &history)),
        };
        let revision = from.unwrap_or_else(|| self.revision());
        let reader = subscription::Reader { cache: self.clone(), kind_cache: kind_cache.clone(), prefix, topic };
        Ok(Subscription::new(reader, next, initial, revision))
    }

    /// The initial snapshots of a subscription. The caller must hold `gate`.
    fn initial_snapshots(&self, kind_cache: &KindCache, history: &History) -> Vec<Snapshot> {
        let revision = self.revision();
        if kind_cache.kind.is_some() {
            return vec![history.snapshot(revision)];
        }
        // CRDs come first, so that a reader that goes through the snapshots in order already knows every kind.
        let served = self.served.load();
        let (first, rest): (Vec<_>, Vec<_>) =
            served.kind_caches.values().partition(|kind_cache| kind_cache.kind.is_some_and(is_crd_kind));
        first.into_iter().chain(rest).map(|kind_cache| kind_cache.history().snapshot(revision)).collect()
    }

    fn kind_cache(&self, kind: &Kind) -> Option<Arc<KindCache>> {
        let kind = kind.stored();
        self.served.load().kind_caches.get(&(kind.group, kind.plural)).cloned()
    }

    /// Returns the cache for a store key, if the key belongs to an object of a known kind.
    fn cache_for_key(&self, key: &[u8]) -> Option<Arc<KindCache>> {
        let parsed = keys::parse(key)?;
        self.served.load().kind_caches.get(&(parsed.group, parsed.plural)).cloned()
    }

    /// Applies one change, and adds the watchers to wake to `to_wake`.
    fn apply_event(&self, event: &Event, to_wake: &mut Vec<Arc<Wakeup>>) {
        let Some(kind_cache) = self.cache_for_key(&event.key) else { return };
        let Some(kind) = kind_cache.kind else { return };
        let decoded = event.current.as_ref().map(|pair| self.decode(kind, pair)).transpose();
        self.record_decode_result(&event.key, decoded.is_ok());
        let current = match decoded {
            Ok(current) => current,
            Err(error) => return error.report(&event.key),
        };
        let change = StoredChange { kind, key: event.key.clone(), current, revision: event.revision };
        let (recorded, number) = kind_cache.history_mut().record(change, &self.limits);
        kind_cache.wakeups().record(&recorded, number, to_wake);
        if is_pods(kind) {
            self.pods_by_node_mut().record(&recorded);
        }
        if is_slices(kind) {
            self.slices_by_service_mut().record(&recorded);
        }
        let number = self.all_kinds.history_mut().append(recorded.clone(), &self.limits);
        self.all_kinds.wakeups().record(&recorded, number, to_wake);
        if is_crd_kind(kind) {
            crds::apply_change(self, &recorded);
        }
    }

    fn load(&self, kind: &Kind, state: &State) -> Objects {
        self.decode_all(kind, state.range(&keys::prefix(kind, None), None))
    }
}

impl Cache {
    /// Rebuilds the pods-by-node index. The caller must hold `gate`.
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
    /// Rebuilds the slices-by-Service index. The caller must hold `gate`.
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
    *kind == xebec_kinds::kinds::ENDPOINT_SLICE
}

fn is_crd_kind(kind: &Kind) -> bool {
    *kind == xebec_kinds::kinds::CUSTOM_RESOURCE_DEFINITION
}

fn is_pods(kind: &Kind) -> bool {
    kind.group.is_empty() && kind.plural == "pods"
}

impl ApplyObserver for Cache {
    fn restored(&self, state: &State) {
        let _gate = self.gate.write().unwrap_or_else(PoisonError::into_inner);
        self.keys.clear_missing();
        crds::restore(self, state);
        for kind_cache in self.served.load().kind_caches.values() {
            let objects = kind_cache.kind.map(|kind| self.load(kind, state));
            kind_cache.reset(objects.unwrap_or_default(), state.revision());
        }
        self.index_pods();
        self.index_slices();
        self.all_kinds.reset(Objects::new(), state.revision());
        self.revision.send_replace(state.revision());
    }

    /// The state is not used, because it may already include later events of the same batch.
    fn applied(&self, _: &State, events: &[Event]) {
        let Some(newest) = events.iter().map(|event| event.revision).max() else { return };
        let _gate = self.gate.write().unwrap_or_else(PoisonError::into_inner);
        let mut to_wake = Vec::new();
        events.iter().for_each(|event| self.apply_event(event, &mut to_wake));
        self.revision.send_replace(newest);
        to_wake.iter().for_each(|wakeup| wakeup.wake());
    }
}

#[cfg(test)]
mod tests;
