//! An index of EndpointSlices by Service, used to connect to Services.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{CacheEvent, CachedObject, Stored};

/// The label that names a slice's Service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// Slices by the namespace and name of their Service, then by key.
#[derive(Default)]
pub(super) struct SlicesByService {
    services: BTreeMap<(String, String), BTreeMap<Bytes, Stored>>,
}

impl SlicesByService {
    pub(super) fn of(&self, namespace: &str, service: &str) -> Vec<Stored> {
        let slices = self.services.get(&(namespace.to_owned(), service.to_owned()));
        slices.map(|slices| slices.values().cloned().collect()).unwrap_or_default()
    }

    pub(super) fn clear(&mut self) {
        self.services.clear();
    }

    pub(super) fn record(&mut self, event: &CacheEvent) {
        if let Some(previous) = &event.previous {
            self.remove(&event.key, previous);
        }
        if let Some(current) = &event.current {
            self.add(&event.key, current);
        }
    }

    pub(super) fn add(&mut self, key: &Bytes, entry: &CachedObject) {
        let Some(service) = service(entry) else { return };
        self.services.entry(service).or_default().insert(key.clone(), entry.stored().clone());
    }

    fn remove(&mut self, key: &Bytes, entry: &CachedObject) {
        let Some(service) = service(entry) else { return };
        let Some(slices) = self.services.get_mut(&service) else { return };
        slices.remove(key);
        if slices.is_empty() {
            self.services.remove(&service);
        }
    }
}

fn service(entry: &CachedObject) -> Option<(String, String)> {
    let meta = entry.stored().object.meta();
    Some((meta.namespace.clone()?, meta.labels.get(SERVICE_NAME)?.clone()))
}
