//! The indexes of the cluster state. All are updated on every change: removing an entry undoes exactly what inserting
//! it did. Entries are shared, so each index costs one pointer per entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::IpNetwork;
use xebec_model::Object;
use xebec_model::node::Readiness;

use super::Entry;
use super::buckets::{Buckets, add, entries, entries_of, remove_from};
use super::keys::IndexKey;
use super::labels::LabelIndex;
use super::object_info::ObjectInfo;
use super::pod_cidrs::AllocatedCidrs;
use super::reads::ReadCounter;
use super::terminated_pods::TerminatedPod;
use crate::resource::{ObjectRef, Resource};

#[derive(Default)]
pub(super) struct Index {
    uids: BTreeMap<Box<str>, Arc<Entry>>,
    dependents: Buckets<String>,
    pods_on: Buckets<Arc<str>>,
    pub(super) labels: LabelIndex,
    pub(super) ranges: AllocatedCidrs,
    pub(super) reads: ReadCounter,
    ready_nodes: usize,
    missing: BTreeMap<Arc<str>, Duration>,
    by_key: Buckets<IndexKey>,
    terminated: BTreeSet<TerminatedPod>,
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
        self.terminated.extend(TerminatedPod::of(entry));
        match &entry.facts {
            ObjectInfo::Pod(pod) => {
                if let Some(node) = pod.pod().and_then(|info| info.node.as_ref()) {
                    add(&mut self.pods_on, node.clone(), entry);
                }
            }
            ObjectInfo::Node(node) if is_ready(node) => self.ready_nodes += 1,
            _ => {}
        }
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        let reference = &entry.reference;
        self.uids.remove(entry.meta().uid.as_str());
        for owner in &entry.meta().owner_references {
            remove_from(&mut self.dependents, &owner.uid, reference);
        }
        IndexKey::of(entry).iter().for_each(|key| remove_from(&mut self.by_key, key, reference));
        self.labels.remove(entry);
        pod_ranges(entry).for_each(|range| self.ranges.remove(range));
        if let Some(terminated) = TerminatedPod::of(entry) {
            self.terminated.remove(&terminated);
        }
        match &entry.facts {
            ObjectInfo::Pod(pod) => {
                if let Some(node) = pod.pod().and_then(|info| info.node.as_ref()) {
                    remove_from(&mut self.pods_on, node, reference);
                }
            }
            ObjectInfo::Node(node) if is_ready(node) => self.ready_nodes -= 1,
            _ => {}
        }
    }

    /// Records whether a referenced node exists. A missing node is forgotten once no pod is bound to it.
    pub(super) fn record_node(&mut self, node: Arc<str>, exists: bool, now: Duration) {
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
        self.reads.counting(entries(self.dependents.get(uid)))
    }

    pub(super) fn dependents_of<'a>(
        &'a self,
        uid: &str,
        resource: Resource,
    ) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.reads.counting(entries_of(self.dependents.get(uid), resource))
    }

    pub(super) fn pods_on<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.reads.counting(entries(self.pods_on.get(node)))
    }

    pub(super) fn found_by<'a>(&'a self, key: &IndexKey) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.reads.counting(entries(self.by_key.get(key)))
    }

    /// Returns the entries under all keys from `first` to `last`, inclusive.
    pub(super) fn found_between(&self, first: IndexKey, last: IndexKey) -> impl Iterator<Item = &Entry> {
        self.reads.counting(self.by_key.range(first..=last).flat_map(|(_, bucket)| entries(Some(bucket))))
    }

    pub(super) fn count_by(&self, key: &IndexKey) -> usize {
        self.by_key.get(key).map_or(0, BTreeSet::len)
    }

    /// Returns the Gateways and routes that refer to an object of this resource and namespace.
    pub(super) fn referrers_in(&self, resource: Resource, namespace: &str) -> impl Iterator<Item = &Entry> {
        let by_key = self.by_key.range(IndexKey::Referenced(ObjectRef::new(resource, namespace, ""))..);
        let by_key = by_key.take_while(move |(key, _)| {
            matches!(key, IndexKey::Referenced(named) if named.resource == resource && &*named.namespace == namespace)
        });
        self.reads.counting(by_key.flat_map(|(_, bucket)| entries(Some(bucket))))
    }

    pub(super) fn terminated(&self) -> &BTreeSet<TerminatedPod> {
        &self.terminated
    }

    pub(super) fn ready_nodes(&self) -> usize {
        self.ready_nodes
    }
}

fn pod_ranges(entry: &Entry) -> impl Iterator<Item = IpNetwork> {
    entry.facts.node().into_iter().flat_map(|node| node.pod_cidrs.iter().copied())
}

fn is_ready(node: &Object) -> bool {
    node.node().is_some_and(|info| info.readiness == Readiness::Ready)
}
