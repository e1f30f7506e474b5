//! The scheduler's public interface: applies changes to the cluster state, and schedules pods against it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_model::node::NodeInfo;
use xebec_model::pod::PodInfo;
use xebec_model::{Meta, StringMap};

use crate::candidate::Candidate;
use crate::classes::ClassCache;
use crate::cluster::Cluster;
use crate::cluster::budgets::Budget;
use crate::decision::{ChangeEffect, Decision};
use crate::node::NodeState;

/// The nodes, the pods that are bound or about to be bound to them, and the cached rankings of the nodes.
#[derive(Default)]
pub struct Snapshot {
    pub(crate) cluster: Cluster,
    classes: ClassCache,
}

impl Snapshot {
    pub fn new() -> Self {
        Self::default()
    }

    /// Schedules the pods in order; the caller sorts them by priority. A placed pod counts on its node immediately; if
    /// binding it fails, call [`Snapshot::remove_pod`].
    pub fn schedule(&mut self, batch: &[Candidate<'_>]) -> Vec<Decision> {
        self.cluster.schedule(batch, &mut self.classes)
    }

    /// Applies the creation or update of a Node.
    pub fn apply_node(&mut self, name: &str, labels: &StringMap, node: &NodeInfo) -> ChangeEffect {
        self.cluster.apply_node(name, labels, node)
    }

    /// Applies the deletion of a Node. Its pods stay counted until they are deleted too.
    pub fn remove_node(&mut self, name: &str) -> ChangeEffect {
        self.cluster.remove_node(name)
    }

    /// Applies the creation or update of a Pod. An unbound pod uses nothing, although one that [`Snapshot::schedule`]
    /// has placed stays counted until it is bound or removed. A terminated pod releases its resources; a resized one is
    /// counted with its new requests.
    pub fn apply_pod(&mut self, meta: &Meta, pod: &PodInfo) -> ChangeEffect {
        self.cluster.apply_pod(meta, pod)
    }

    /// Removes a pod that was deleted or whose binding failed.
    pub fn remove_pod(&mut self, uid: &str) -> ChangeEffect {
        self.cluster.remove_pod(uid)
    }

    /// Reverts a preemption victim that could not be evicted.
    pub fn spare_pod(&mut self, uid: &str) {
        self.cluster.spare_pod(uid);
    }

    /// Keeps the reservation of a placed pod that cannot be bound yet. A higher-priority pod can take the reservation
    /// without evicting it.
    pub fn keep_reservation(&mut self, uid: &str) {
        self.cluster.keep_reservation(uid);
    }

    /// Returns the effect on other pods of the reservations that were released since the last call.
    pub fn take_freed(&mut self) -> ChangeEffect {
        self.cluster.take_freed()
    }

    /// Returns the nodes that changed, or whose pods did, since the last call or [`Snapshot::skip_changed`]. Empty if
    /// there are too many.
    pub fn take_changed(&mut self) -> BTreeSet<Arc<str>> {
        self.cluster.take_changed()
    }

    /// Marks all changes so far as seen by the caller.
    pub fn skip_changed(&mut self) {
        self.cluster.skip_changed();
    }

    /// Returns the node that a pod is bound to or reserved on.
    pub fn node_of(&self, uid: &str) -> Option<&Arc<str>> {
        self.cluster.node_of(uid)
    }

    /// Updates a namespace's labels, or, for `None`, removes the namespace.
    pub fn apply_namespace(&mut self, name: &str, labels: Option<&StringMap>) -> ChangeEffect {
        self.cluster.apply_namespace(name, labels)
    }

    /// Updates a Service's selector, or, for `None`, removes the Service.
    pub fn apply_service(&mut self, namespace: &str, name: &str, selector: Option<&BTreeMap<String, String>>) {
        self.cluster.apply_service(namespace, name, selector);
    }

    /// Adds, updates or, for `None`, removes a PodDisruptionBudget.
    pub fn apply_budget(&mut self, namespace: &str, name: &str, budget: Option<Budget>) {
        self.cluster.apply_budget(namespace, name, budget);
    }

    /// Returns a node by name.
    pub fn node_by_name(&self, name: &str) -> Option<&NodeState> {
        self.cluster.node_by_name(name)
    }

    /// Returns the nodes that have a Node object.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeState> {
        self.cluster.nodes()
    }
}
