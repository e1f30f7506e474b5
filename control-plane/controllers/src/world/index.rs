//! The indexes of the world. Each follows every change: what an entry put in, its removal takes out. They share the entries, so that an
//! index takes a pointer for each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::IpNetwork;
use xebec_api::Object;
use xebec_api::node::Readiness;

use super::Entry;
use super::buckets::{Buckets, add, entries, entries_of, take};
use super::ended::EndedPod;
use super::facts::Facts;
use super::keys::IndexKey;
use super::labels::Labels;
use super::ranges::TakenRanges;
use super::reads::Reads;
use crate::resource::{ObjectRef, Resource};

#[derive(Default)]
pub(super) struct Index {
    uids: BTreeMap<Box<str>, Arc<Entry>>,
    dependents: Buckets<String>,
    pods_on: Buckets<Arc<str>>,
    pub(super) labels: Labels,
    pub(super) ranges: TakenRanges,
    pub(super) reads: Reads,
    ready_nodes: usize,
    missing: BTreeMap<Arc<str>, Duration>,
    by_key: Buckets<IndexKey>,
    ended: BTreeSet<EndedPod>,
}

impl Index {
    pub(super) fn insert(&mut self, entry: &Arc<Entry>) {
        self.uids.insert(entry.meta().uid.as_str().into(), entry.clone());
        for owner in &entry.meta().owner_references {
            add(&mut self.dependents, owner.uid.clone(), entry);
        }
        IndexKey::of(entry).into_iter().for_each(|key| add(&mut self.by_key, key, entry));
        self.labels.insert(entry);
        pod_ranges(entry).for_each(|range| self.ranges.insert(range));
        self.ended.extend(EndedPod::of(entry));
        match &entry.facts {
            Facts::Pod(pod) => {
                if let Some(node) = pod.pod().and_then(|facts| facts.node.as_ref()) {
                    add(&mut self.pods_on, node.clone(), entry);
                }
            }
            Facts::Node(node) if is_ready(node) => self.ready_nodes += 1,
            _ => {}
        }
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        let reference = &entry.reference;
        self.uids.remove(entry.meta().uid.as_str());
        for owner in &entry.meta().owner_references {
            take(&mut self.dependents, &owner.uid, reference);
        }
        IndexKey::of(entry).iter().for_each(|key| take(&mut self.by_key, key, reference));
        self.labels.remove(entry);
        pod_ranges(entry).for_each(|range| self.ranges.remove(range));
        if let Some(ended) = EndedPod::of(entry) {
            self.ended.remove(&ended);
        }
        match &entry.facts {
            Facts::Pod(pod) => {
                if let Some(node) = pod.pod().and_then(|facts| facts.node.as_ref()) {
                    take(&mut self.pods_on, node, reference);
                }
            }
            Facts::Node(node) if is_ready(node) => self.ready_nodes -= 1,
            _ => {}
        }
    }

    /// Notes whether a node that something refers to is there, and forgets the missing one that no pod is bound to.
    pub(super) fn note_node(&mut self, node: Arc<str>, exists: bool, now: Duration) {
        if exists || !self.pods_on.contains_key(&node) {
            self.missing.remove(&node);
        } else {
            self.missing.entry(node).or_insert(now);
        }
    }

    pub(super) fn missing_since(&self, node: &str) -> Option<Duration> {
        self.missing.get(node).copied()
    }

    pub(super) fn by_uid(&self, uid: &str) -> Option<&Entry> {
        self.uids.get(uid).map(|entry| &**entry)
    }

    pub(super) fn dependents<'a>(&'a self, uid: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.reads.of(entries(self.dependents.get(uid)))
    }

    pub(super) fn dependents_of<'a>(
        &'a self,
        uid: &str,
        resource: Resource,
    ) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.reads.of(entries_of(self.dependents.get(uid), resource))
    }

    pub(super) fn pods_on<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.reads.of(entries(self.pods_on.get(node)))
    }

    pub(super) fn found_by<'a>(&'a self, key: &IndexKey) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.reads.of(entries(self.by_key.get(key)))
    }

    /// Those under all keys from the first to the last.
    pub(super) fn found_between(&self, first: IndexKey, last: IndexKey) -> impl Iterator<Item = &Entry> {
        self.reads.of(self.by_key.range(first..=last).flat_map(|(_, bucket)| entries(Some(bucket))))
    }

    pub(super) fn count_by(&self, key: &IndexKey) -> usize {
        self.by_key.get(key).map_or(0, BTreeSet::len)
    }

    /// The Gateways and routes that name an object of this resource and namespace.
    pub(super) fn naming_in(&self, resource: Resource, namespace: &str) -> impl Iterator<Item = &Entry> {
        let by_key = self.by_key.range(IndexKey::Named(ObjectRef::new(resource, namespace, ""))..);
        let by_key = by_key.take_while(move |(key, _)| {
            matches!(key, IndexKey::Named(named) if named.resource == resource && &*named.namespace == namespace)
        });
        self.reads.of(by_key.flat_map(|(_, bucket)| entries(Some(bucket))))
    }

    pub(super) fn ended(&self) -> &BTreeSet<EndedPod> {
        &self.ended
    }

    pub(super) fn ready_nodes(&self) -> usize {
        self.ready_nodes
    }
}

fn pod_ranges(entry: &Entry) -> impl Iterator<Item = IpNetwork> {
    entry.facts.node().into_iter().flat_map(|node| node.pod_cidrs.iter().copied())
}

fn is_ready(node: &Object) -> bool {
    node.node().is_some_and(|facts| facts.readiness == Readiness::Ready)
}
