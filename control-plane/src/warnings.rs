//! Reports problems that need an operator, both in the log and as Warning events.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use xebec_apiserver::cache::{Cache, Stored};
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::kinds::{NODE, SERVICE};

const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// The maximum number of distinct warnings within [`REPEAT_AFTER`].
const MAX_RECENT: usize = 256;

/// Reports each message at most once a minute, so that retry loops can call it on every attempt.
#[derive(Clone)]
pub(crate) struct Warnings {
    cache: Arc<Cache>,
    record: Arc<dyn Fn(ObjectEvent) + Send + Sync>,
    recent: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl Warnings {
    pub(crate) fn new(cache: Arc<Cache>, record: impl Fn(ObjectEvent) + Send + Sync + 'static) -> Self {
        Self { cache, record: Arc::new(record), recent: Arc::default() }
    }

    /// Masters have no objects of their own, so the event is on the Service `default/kubernetes`.
    pub(crate) fn about_masters(&self, reason: &'static str, message: &str) {
        let service = self.cache.get(&SERVICE, Some("default"), "kubernetes");
        self.report(ObjectRef::new(Resource::SERVICES, "default", "kubernetes"), service, reason, message);
    }

    pub(crate) fn about_node(&self, name: &str, reason: &'static str, message: &str) {
        self.report(ObjectRef::new(Resource::NODES, "", name), self.cache.get(&NODE, None, name), reason, message);
    }

    fn report(&self, regarding: ObjectRef, object: Option<Stored>, reason: &'static str, message: &str) {
        // In a new cluster the event fails until the object exists, and must then be repeated.
        let uid = object.map(|stored| stored.object.meta().uid.clone()).unwrap_or_default();
        let key = format!("{uid} {message}");
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|_, reported_at| reported_at.elapsed() < REPEAT_AFTER);
        if recent.contains_key(&key) || recent.len() >= MAX_RECENT {
            return;
        }
        recent.insert(key, Instant::now());
        tracing::warn!(reason, "{message}");
        (self.record)(ObjectEvent {
            regarding,
            uid,
            kind: EventType::Warning,
            reason,
            message: message.to_owned(),
            component: "xebec-server",
        });
    }
}
