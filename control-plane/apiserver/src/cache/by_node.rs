//! An index of pods by node, and of the objects that they reference. Used by the node authorizer and the node sessions.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::{CacheEvent, CachedObject, Objects, Stored};

/// Pods by the name of their node, then by key.
#[derive(Default)]
pub(super) struct PodsByNode {
    nodes: BTreeMap<String, NodeEntry>,
}

#[derive(Default)]
struct NodeEntry {
    pods: Objects,
    /// The number of pods that reference each object, by (plural, namespace, name).
    references: BTreeMap<(&'static str, String, String), usize>,
}

impl PodsByNode {
    pub(super) fn on(&self, node: &str) -> Vec<Stored> {
        self.nodes.get(node).map(|on| on.pods.values().map(|pod| pod.stored().clone()).collect()).unwrap_or_default()
    }

    /// The pods on a node by key, without copying them.
    pub(super) fn objects(&self, node: &str) -> Objects {
        self.nodes.get(node).map(|node_entry| node_entry.pods.clone()).unwrap_or_default()
    }

    /// Whether a pod that is bound to the node references the object.
    pub(super) fn refers(&self, node: &str, plural: &'static str, namespace: &str, name: &str) -> bool {
        let wanted = (plural, namespace.to_owned(), name.to_owned());
        self.nodes.get(node).is_some_and(|node_entry| node_entry.references.contains_key(&wanted))
    }

    pub(super) fn clear(&mut self) {
        self.nodes.clear();
    }

    pub(super) fn record(&mut self, event: &CacheEvent) {
        if let Some(previous) = &event.previous {
            self.remove(&event.key, previous);
        }
        if let Some(current) = &event.current {
            self.add(&event.key, current);
        }
    }

    pub(super) fn add(&mut self, key: &Bytes, entry: &Arc<CachedObject>) {
        let Some(node) = entry.node() else { return };
        let node_entry = self.nodes.entry(node.to_owned()).or_default();
        node_entry.pods.insert(key.clone(), entry.clone());
        for reference in references(entry) {
            *node_entry.references.entry(reference).or_default() += 1;
        }
    }

    fn remove(&mut self, key: &Bytes, entry: &CachedObject) {
        let Some(node) = entry.node() else { return };
        let Some(node_entry) = self.nodes.get_mut(node) else { return };
        node_entry.pods.remove(key);
        for reference in references(entry) {
            let count = node_entry.references.get(&reference).copied().unwrap_or_default();
            match count {
                0 | 1 => node_entry.references.remove(&reference),
                more => node_entry.references.insert(reference, more - 1),
            };
        }
        if node_entry.pods.is_empty() {
            self.nodes.remove(node);
        }
    }
}

fn references(entry: &CachedObject) -> impl Iterator<Item = (&'static str, String, String)> + '_ {
    let object = &entry.stored().object;
    let namespace = object.meta().namespace.clone().unwrap_or_default();
    let references = object.pod().into_iter().flat_map(|pod| pod.references.iter());
    references.map(move |reference| (reference.to.plural(), namespace.clone(), reference.name.to_string()))
}
