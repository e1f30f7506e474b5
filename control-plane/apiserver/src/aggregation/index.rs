//! The index of aggregated group versions, and the discovery order of all groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;

use super::local;
use super::remote::Remote;

pub(super) type GroupVersion = (String, String);

/// The parts of an APIService that routing and discovery need.
#[derive(Clone)]
pub(super) struct ApiServiceEntry {
    pub(super) group_priority: i64,
    pub(super) version_priority: i64,
    /// `None` if the masters serve the API locally.
    pub(super) remote: Option<Arc<Remote>>,
}

pub(super) type Index = BTreeMap<GroupVersion, ApiServiceEntry>;

/// Looks up aggregated APIs. Clones share the same index.
#[derive(Clone, Default)]
pub struct Aggregator {
    index: Arc<ArcSwap<Index>>,
}

impl Aggregator {
    pub(super) fn publish(&self, index: Index) {
        self.index.store(Arc::new(index));
    }

    /// Returns the extension API server for a group version, or `None` if it is not aggregated.
    pub fn find(&self, group: &str, version: &str) -> Option<Arc<Remote>> {
        let index = self.index.load();
        if index.is_empty() {
            return None;
        }
        index.get(&(group.to_owned(), version.to_owned()))?.remote.clone()
    }

    /// Returns the servers of all aggregated group versions.
    pub fn remotes(&self) -> Vec<Arc<Remote>> {
        self.index.load().values().filter_map(|entry| entry.remote.clone()).collect()
    }

    /// The discovery priority of a group: the highest among its APIServices.
    pub fn group_priority(&self, group: &str) -> i64 {
        let index = self.index.load();
        let configured =
            index.iter().filter(|((entry_group, _), _)| entry_group == group).map(|(_, entry)| entry.group_priority);
        configured.max().unwrap_or_else(|| local::group_priority(group))
    }

    /// The discovery priority of a version within its group.
    pub fn version_priority(&self, group: &str, version: &str) -> i64 {
        let index = self.index.load();
        let configured = index.get(&(group.to_owned(), version.to_owned()));
        configured.map_or_else(|| local::version_priority(group, version), |entry| entry.version_priority)
    }
}
