//! Narrows a snapshot by selectors, without scanning all objects.
//!
//! A selector for one name (`kubectl wait`) or for the pods of a node (`kubectl drain`) yields a snapshot with only
//! those objects. A label selector yields a snapshot that iterates over the candidates from the label index. The reader
//! must still apply the selectors.

use std::sync::Arc;

use bytes::Bytes;
use xebec_kinds::{FieldSelector, Kind};
use xebec_model::LabelSelector;

use super::wakeups::Topic;
use super::{Cache, Expired, Snapshot, Subscription, is_pods, keys};

/// The objects of a kind that a list or watch requests.
#[derive(Clone, Copy)]
pub struct Selection<'a> {
    kind: &'a Kind,
    namespace: Option<&'a str>,
    labels: &'a LabelSelector,
    fields: &'a FieldSelector,
}

impl<'a> Selection<'a> {
    /// Selects the objects that match both selectors, in one namespace or in all.
    pub fn new(
        kind: &'a Kind,
        namespace: Option<&'a str>,
        labels: &'a LabelSelector,
        fields: &'a FieldSelector,
    ) -> Selection<'a> {
        Selection { kind, namespace: namespace.or_else(|| fields.required("metadata.namespace")), labels, fields }
    }

    /// The common key prefix of the selected objects.
    pub fn prefix(&self) -> Bytes {
        self.key().unwrap_or_else(|| keys::prefix(self.kind, self.namespace))
    }

    /// The object's key, if the selection names a single object.
    fn key(&self) -> Option<Bytes> {
        let name = self.fields.required("metadata.name")?;
        let is_unique = self.namespace.is_some() || !self.kind.is_namespaced();
        is_unique.then(|| keys::object(self.kind, self.namespace, name))
    }

    /// The node, if the selection is restricted to the pods of one node.
    fn node(&self) -> Option<&str> {
        self.fields.required("spec.nodeName").filter(|node| is_pods(self.kind) && !node.is_empty())
    }

    /// The topic whose changes wake a watcher of this selection.
    fn topic(&self) -> Topic {
        match self.node() {
            Some(node) if self.key().is_none() => Topic::OnNode(node.to_owned()),
            _ => Topic::Prefix(self.prefix()),
        }
    }
}

impl Cache {
    /// Returns a snapshot with all selected objects and as few others as possible.
    pub fn selected(&self, selection: &Selection<'_>) -> Snapshot {
        let gate = self.read_gate();
        self.narrowed(self.snapshot_locked(&gate, selection.kind), selection)
    }

    /// Watches the selected objects. Starts after revision `from`, or with the current state if that is `None`. Changes
    /// to other objects may be delivered too.
    pub fn follow_selected(
        self: &Arc<Self>,
        selection: &Selection<'_>,
        from: Option<u64>,
    ) -> Result<Subscription, Expired> {
        // Hold the gate, because a subscription to a cache that has just been replaced would never get an event.
        let gate = self.read_gate();
        let kind_cache = self.kind_cache(selection.kind).ok_or(Expired { oldest: 0 })?;
        let subscription = self.follow(&gate, &kind_cache, (selection.prefix(), selection.topic()), from)?;
        Ok(subscription.map_initial(|state| self.narrowed(state, selection)))
    }

    /// The caller must hold the gate, so that the index is at the same revision as the snapshot.
    fn narrowed(&self, state: Snapshot, selection: &Selection<'_>) -> Snapshot {
        if let Some(key) = selection.key() {
            return state.only(&key);
        }
        match selection.node() {
            Some(node) => state.with(self.pods_by_node().objects(node)),
            None => state.for_labels(selection.labels),
        }
    }
}
