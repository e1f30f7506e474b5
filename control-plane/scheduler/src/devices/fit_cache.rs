//! Caches the nodes on which a set of claims can be allocated. A node is searched again only if it, or the devices that
//! it can access, changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_model::fit::{DeviceAvailability, DeviceSearch};

use super::plan::SearchError;
use crate::cluster::changes::{LogPosition, NodeChange};
use crate::cluster::{Cluster, NodeId};
use crate::node::{NodeAttributes, NodeState};

/// Maximum number of cached claim sets. Each takes about 100 bytes per node.
const MAX_ENTRIES: usize = 64;
/// Maximum number of nodes on which one pass may abandon the device search. Each takes about 10 ms, during which all
/// pods wait.
const MAX_ABANDONED_SEARCHES: usize = 4;

/// The specs of all of a pod's unallocated claims.
type ClaimSpecs = Vec<Arc<[u8]>>;

/// The cached result for one set of claim specs.
struct CachedFits {
    search: DeviceSearch,
    /// The searched nodes, with their attributes at the time.
    nodes: BTreeMap<NodeId, (Arc<str>, Arc<NodeAttributes>)>,
    seen: LogPosition,
    /// The nodes that were skipped or whose devices have changed since; `None` for all.
    stale: Option<BTreeSet<Arc<str>>>,
    /// The lookup number of the last use.
    last_used: u64,
}

#[derive(Default)]
pub(super) struct FitCache {
    known: BTreeMap<ClaimSpecs, CachedFits>,
    /// The number of lookups so far.
    lookups: u64,
    /// Whether nodes were skipped since the last call to [`Self::take_skipped`].
    has_skipped: bool,
}

impl FitCache {
    /// Marks the results for these nodes as stale; for `None`, those of all nodes.
    pub(super) fn invalidate<'n>(&mut self, nodes: Option<impl IntoIterator<Item = &'n Arc<str>>>) {
        let nodes: Option<Vec<&Arc<str>>> = nodes.map(Vec::from_iter);
        for known in self.known.values_mut() {
            match (&mut known.stale, &nodes) {
                // Bounds the set: nodes keep being added and removed, and the entry may never be used again.
                (Some(stale), Some(nodes)) if stale.len() <= known.nodes.len() => {
                    stale.extend(nodes.iter().copied().cloned())
                }
                (stale, _) => *stale = None,
            }
        }
    }

    /// Returns the nodes on which all these claims can be allocated. `search_node` searches one node, and returns
    /// `None` if there are too many combinations.
    pub(super) fn nodes(
        &mut self,
        specs: ClaimSpecs,
        cluster: &Cluster,
        search_node: impl FnMut(&NodeState) -> Result<Option<bool>, SearchError>,
    ) -> Result<DeviceSearch, String> {
        self.lookups += 1;
        let mut known = self.known.remove(&specs).unwrap_or_else(|| CachedFits::new(self.lookups));
        known.last_used = self.lookups;
        let due = known.take_due(cluster);
        let skipped = known.search_nodes(
            due.into_iter().filter_map(|id| Some((id, cluster.node_with_attributes(id)?.0))),
            search_node,
        )?;
        self.has_skipped |= !skipped.is_empty();
        known.stale = Some(skipped);
        if self.known.len() >= MAX_ENTRIES {
            let oldest = self.known.values().map(|other| other.last_used).min();
            self.known.retain(|_, other| Some(other.last_used) != oldest);
        }
        Ok(self.known.entry(specs).or_insert(known).search.clone())
    }

    /// Whether nodes were skipped since the last call. The next pass continues with them.
    pub(super) fn take_skipped(&mut self) -> bool {
        std::mem::take(&mut self.has_skipped)
    }
}

impl CachedFits {
    fn new(number: u64) -> Self {
        let search = DeviceSearch::new(number);
        Self { search, nodes: BTreeMap::new(), seen: LogPosition::default(), stale: None, last_used: number }
    }

    /// Drops the results for changed and deleted nodes, and returns all nodes that need a search.
    fn take_due(&mut self, cluster: &Cluster) -> BTreeSet<NodeId> {
        let mut due: BTreeSet<NodeId> = match cluster.changes.since(self.seen) {
            Some(changed) => changed.filter(|(_, kind)| *kind == NodeChange::Attributes).map(|(id, _)| id).collect(),
            None => (0..cluster.node_slot_count()).collect(),
        };
        self.seen = cluster.changes.position();
        due.retain(|id| {
            let now = cluster.node_with_attributes(*id).map(|(_, attributes)| attributes);
            !self.nodes.get(id).zip(now).is_some_and(|((_, before), now)| std::ptr::eq(&**before, now))
        });
        for (name, _) in due.iter().filter_map(|id| self.nodes.remove(id)) {
            self.search.set(&name, None);
        }
        match self.stale.take() {
            Some(stale) => due.extend(stale.iter().filter_map(|name| cluster.find(name))),
            None => due.extend(0..cluster.node_slot_count()),
        }
        due
    }

    /// Searches these nodes, and returns those that were skipped because the earlier searches took too long.
    fn search_nodes<'n>(
        &mut self,
        nodes: impl Iterator<Item = (NodeId, &'n NodeState)>,
        mut search_node: impl FnMut(&NodeState) -> Result<Option<bool>, SearchError>,
    ) -> Result<BTreeSet<Arc<str>>, String> {
        let (mut skipped, mut abandoned) = (BTreeSet::new(), 0);
        for (index, (id, node)) in nodes.enumerate() {
            let fits = match (skipped.is_empty() && abandoned < MAX_ABANDONED_SEARCHES).then(|| search_node(node)) {
                Some(Ok(fits)) => fits,
                Some(Err(SearchError::Invalid(why))) => return Err(why),
                // A node that exceeds the budget on its own always will, so it is not retried.
                Some(Err(SearchError::TooExpensive)) if index == 0 => None,
                Some(Err(SearchError::TooExpensive)) | None => {
                    skipped.insert(node.name.clone());
                    None
                }
            };
            abandoned += usize::from(fits.is_none());
            self.search.set(
                &node.name,
                fits.map_or(Some(DeviceAvailability::Unknown), |fits| fits.then_some(DeviceAvailability::Free)),
            );
            self.nodes.extend(node.offer.clone().map(|attributes| (id, (node.name.clone(), attributes))));
        }
        Ok(skipped)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::{Object, StringMap};

    use super::*;

    fn put(cluster: &mut Cluster, name: &str, rack: &str) {
        let node = Object::from_value(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}})).unwrap();
        cluster.apply_node(name, &StringMap::from([("rack".to_owned(), rack.to_owned())]), node.node().unwrap());
    }

    /// Runs a search in which all nodes but `n7` have devices. Returns the result and the nodes that were searched.
    fn lookup(fits: &mut FitCache, cluster: &Cluster, specs: u8) -> (DeviceSearch, Vec<String>) {
        let mut searched = Vec::new();
        let search = fits.nodes(vec![Arc::from([specs])], cluster, |node| {
            searched.push(node.name.to_string());
            Ok(Some(&*node.name != "n7"))
        });
        (search.unwrap(), searched)
    }

    #[test]
    fn only_changed_nodes_are_searched_again() {
        let (mut fits, mut cluster) = (FitCache::default(), Cluster::default());
        (0..1_000).for_each(|number| put(&mut cluster, &format!("n{number}"), "a"));
        let (first, searched) = lookup(&mut fits, &cluster, 0);
        assert_eq!(
            (searched.len(), first.result_for("n7"), first.result_for("n8")),
            (1_000, None, Some(DeviceAvailability::Free))
        );
        fits.invalidate(Some([&Arc::from("n3")]));
        put(&mut cluster, "n5", "b");
        cluster.remove_node("n8");
        put(&mut cluster, "new", "a");
        let (second, searched) = lookup(&mut fits, &cluster, 0);
        assert_eq!(searched, ["n3", "n5", "new"]);
        assert_eq!(second.changed_since(&first).map(|name| &**name).collect::<Vec<_>>(), ["n8", "new"]);
        fits.invalidate(None::<&[Arc<str>]>);
        assert_eq!(lookup(&mut fits, &cluster, 0).1.len(), 1_000);
    }

    #[test]
    fn recently_used_entry_is_not_evicted() {
        let (mut fits, mut cluster) = (FitCache::default(), Cluster::default());
        put(&mut cluster, "n1", "a");
        lookup(&mut fits, &cluster, 0);
        for other in 1..=200 {
            lookup(&mut fits, &cluster, other);
            assert_eq!(lookup(&mut fits, &cluster, 0).1, [""; 0]);
        }
        assert_eq!(fits.known.len(), MAX_ENTRIES);
    }
}
