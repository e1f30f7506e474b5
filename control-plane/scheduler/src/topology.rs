//! Which nodes belong together: those that have the same value of a label.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use crate::snapshot::{NodeId, Snapshot};

/// The label that names a node's zone.
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";

/// Topologies that are kept. Nearly all rules are about zones or hosts.
const KEPT: usize = 16;

/// Those that were asked for since nodes last got other labels, by their keys: all classes of pods share them.
#[derive(Default)]
pub(crate) struct Topologies(Mutex<(u64, BTreeMap<String, Arc<Topology>>)>);

impl Topologies {
    pub(crate) fn get(&self, key: &str, snapshot: &Snapshot) -> Arc<Topology> {
        let (era, known) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(era, snapshot.changes.era()) != *era || known.len() > KEPT {
            known.clear();
        }
        known.entry(key.to_owned()).or_insert_with(|| Arc::new(Topology::new(key, snapshot))).clone()
    }
}

/// The nodes by their values of one label. The values are numbered.
pub(crate) struct Topology {
    domains: Vec<Option<usize>>,
    /// How many nodes have each value.
    sizes: Vec<usize>,
}

impl Topology {
    fn new(key: &str, snapshot: &Snapshot) -> Self {
        let mut numbers: BTreeMap<&str, usize> = BTreeMap::new();
        let (mut domains, mut sizes) = (Vec::new(), Vec::new());
        for (id, _, offer) in snapshot.offers() {
            let Some(value) = offer.labels.get(key) else { continue };
            let next = numbers.len();
            let domain = *numbers.entry(value).or_insert(next);
            sizes.resize(numbers.len(), 0);
            sizes[domain] += 1;
            domains.resize(id + 1, None);
            domains[id] = Some(domain);
        }
        Self { domains, sizes }
    }

    /// The number of a node's value; none if it has none.
    pub(crate) fn domain(&self, node: NodeId) -> Option<usize> {
        self.domains.get(node).copied().flatten()
    }

    /// Whether no other node has the same value.
    pub(crate) fn is_alone(&self, domain: usize) -> bool {
        self.sizes[domain] == 1
    }

    /// How many values there are.
    pub(crate) fn values(&self) -> usize {
        self.sizes.len()
    }
}
