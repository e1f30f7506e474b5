//! Adds, replaces and removes kind caches when a CustomResourceDefinition changes.
//!
//! A kind whose CRD changes gets a new cache that holds the old objects in their current form. Watches on the old cache
//! expire, because their view of the kind is outdated. All of this runs under the cache's `gate` lock.

use std::sync::Arc;

use xebec_kinds::kinds::CUSTOM_RESOURCE_DEFINITION;
use xebec_kinds::{Catalogue, Kind};
use xebec_kv::State;

use super::{Cache, CacheEvent, CachedObject, KindCache, Objects, ServedKinds, Stored, to_current_form};

/// Applies the creation, update or deletion of a CRD.
pub(super) fn apply_change(cache: &Cache, event: &CacheEvent) {
    let Some(stored) = event.current.as_deref().or(event.previous.as_deref()).map(CachedObject::stored) else { return };
    let name = &stored.object.meta().name;
    let served = cache.served.load();
    let before = served.catalogue.defined_by(name);
    let mut catalogue = (*served.catalogue).clone();
    match event.current() {
        Some(stored) => define(&mut catalogue, stored),
        None => catalogue.forget(name),
    }
    let after = catalogue.defined_by(name);
    let mut next = ServedKinds { catalogue: Arc::new(catalogue), kind_caches: served.kind_caches.clone() };
    let is_unchanged = before.zip(after).is_some_and(|(before, after)| std::ptr::eq(before, after));
    let old = before.filter(|_| !is_unchanged).and_then(|kind| next.kind_caches.remove(&(kind.group, kind.plural)));
    if let Some(kind) = after.filter(|_| !is_unchanged) {
        let objects = old.as_ref().map(|kind_cache| converted_objects(kind, kind_cache)).unwrap_or_default();
        next.kind_caches.insert((kind.group, kind.plural), kind_cache(kind, objects, event.revision));
    }
    cache.served.store(Arc::new(next));
    if let Some(old) = old {
        old.reset(Objects::new(), event.revision);
    }
}

/// Rebuilds the catalogue from the CRDs in `state`. All custom resources get new, empty caches.
pub(super) fn restore(cache: &Cache, state: &State) {
    let served = cache.served.load();
    let mut catalogue = Catalogue::default();
    for entry in cache.load(&CUSTOM_RESOURCE_DEFINITION, state).values() {
        define(&mut catalogue, entry.stored());
    }
    let mut kind_caches = served.kind_caches.clone();
    let old = served.catalogue.stored_custom().filter_map(|kind| kind_caches.remove(&(kind.group, kind.plural)));
    let replaced: Vec<Arc<KindCache>> = old.collect();
    kind_caches.extend(catalogue.stored_custom().map(|kind| ((kind.group, kind.plural), KindCache::new(Some(kind)))));
    cache.served.store(Arc::new(ServedKinds { catalogue: Arc::new(catalogue), kind_caches }));
    replaced.iter().for_each(|kind_cache| kind_cache.reset(Objects::new(), state.revision()));
}

fn define(catalogue: &mut Catalogue, stored: &Stored) {
    if let Err(error) = catalogue.define(&stored.object.to_value()) {
        let definition = &stored.object.meta().name;
        tracing::error!(%definition, %error, "cannot serve custom resource");
    }
}

fn kind_cache(kind: &'static Kind, objects: Objects, revision: u64) -> Arc<KindCache> {
    let kind_cache = KindCache::new(Some(kind));
    kind_cache.history_mut().reset(objects, revision);
    kind_cache
}

/// Returns the objects of a cache, converted to the current form of `kind`.
fn converted_objects(kind: &Kind, kind_cache: &KindCache) -> Objects {
    let entry = |entry: &Arc<CachedObject>| {
        let Stored { object, revision } = entry.stored().clone();
        Arc::new(CachedObject::new(Stored { object: to_current_form(kind, object), revision }))
    };
    kind_cache.history().objects().iter().map(|(key, old)| (key.clone(), entry(old))).collect()
}
