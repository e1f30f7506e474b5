//! Node requirements that follow from a pod's ResourceClaims.

use std::cmp::Ordering;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::SelectorTerm;

/// The node requirement of one or more claims.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeviceRequirement {
    /// The claim is allocated, and its devices are available on nodes that match one of these terms.
    Reach(Vec<SelectorTerm>),
    /// The claims are not allocated; a search has found the nodes where they could be.
    Searched(DeviceSearch),
    /// The result of a search as sorted lists of node names.
    Free {
        /// Nodes that have devices for all claims.
        nodes: Arc<[Arc<str>]>,
        /// Nodes where the search gave up because there were too many combinations.
        unknown: Arc<[Arc<str>]>,
    },
}

/// The search result for a node that has, or may have, suitable devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceAvailability {
    /// The node has devices for all claims.
    Free,
    /// The search gave up because there were too many combinations.
    Unknown,
}

/// The nodes that have devices for a given set of requests. Searches with the same number compare equal: they answer
/// the same request at different times and share unchanged entries.
#[derive(Clone, Debug)]
pub struct DeviceSearch {
    id: u64,
    nodes: OrdMap<Arc<str>, DeviceAvailability>,
}

impl DeviceSearch {
    /// Creates a search with no results.
    pub fn new(id: u64) -> Self {
        Self { id, nodes: OrdMap::new() }
    }

    /// Returns the result for a node, or `None` if it lacks suitable devices.
    pub fn result_for(&self, node: &str) -> Option<DeviceAvailability> {
        self.nodes.get(node).copied()
    }

    /// Updates the result for a node.
    pub fn set(&mut self, node: &Arc<str>, found: Option<DeviceAvailability>) {
        match found {
            _ if self.result_for(node) == found => None,
            Some(found) => self.nodes.insert(node.clone(), found),
            None => self.nodes.remove(node),
        };
    }

    /// Returns the nodes whose result differs from `before`.
    pub fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a Arc<str>> {
        before.nodes.diff(&self.nodes).map(|item| match item {
            DiffItem::Add(node, _) | DiffItem::Update { new: (node, _), .. } | DiffItem::Remove(node, _) => node,
        })
    }

    /// Converts the results to sorted lists.
    pub fn to_lists(&self) -> DeviceRequirement {
        let nodes_with = |wanted: DeviceAvailability| {
            self.nodes.iter().filter(|(_, found)| **found == wanted).map(|(node, _)| node.clone()).collect()
        };
        DeviceRequirement::Free {
            nodes: nodes_with(DeviceAvailability::Free),
            unknown: nodes_with(DeviceAvailability::Unknown),
        }
    }
}

impl PartialEq for DeviceSearch {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for DeviceSearch {}

impl PartialOrd for DeviceSearch {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for DeviceSearch {
    fn cmp(&self, other: &Self) -> Ordering {
        self.id.cmp(&other.id)
    }
}
