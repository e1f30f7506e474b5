//! Converts watch cache events into the changes that the scheduler and the controllers consume.

use xebec_apiserver::cache::{Cache, CacheEvent};
use xebec_apiserver::registry::Stored;
use xebec_controllers::{ObjectChange, ObjectRef};
use xebec_kinds::Catalogue;

/// The number of changes applied per iteration before other work may run.
pub(super) const CHANGES_PER_ITERATION: usize = 1024;

/// The change for an existing object. Returns `None` if its kind is no longer served.
pub(super) fn initial_change(cache: &Cache, stored: &Stored) -> Option<ObjectChange> {
    let object = reference(&cache.catalogue(), stored)?;
    Some(ObjectChange { object, current: Some(stored.object.clone()), revision: stored.revision })
}

/// The change for a created, updated or deleted object.
pub(super) fn changed(cache: &Cache, event: &CacheEvent) -> Option<ObjectChange> {
    if let Some(current) = event.current() {
        return initial_change(cache, current);
    }
    let deleted = event.last_state()?;
    let object = reference(&cache.catalogue(), &deleted)?;
    Some(ObjectChange { object, current: None, revision: deleted.revision })
}

fn reference(kinds: &Catalogue, stored: &Stored) -> Option<ObjectRef> {
    let meta = stored.object.meta();
    let kind = kinds.find_api_version(&meta.api_version, &meta.kind)?;
    Some(ObjectRef::new(kind.into(), meta.namespace.as_deref().unwrap_or_default(), &meta.name))
}
