//! Groups nodes by zone and readiness, for evaluating a zone's health.

use super::{Entry, Readiness};

/// Nodes with this label do not count towards their zone's health.
const EXCLUDE_DISRUPTION_LABEL: &str = "node.kubernetes.io/exclude-disruption";

/// Identifies either the ready or the not-ready nodes of a zone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ZoneBucket {
    /// Nodes without a zone form one zone together.
    zone: Option<String>,
    is_ready: bool,
}

impl ZoneBucket {
    pub fn new(zone: Option<&str>, is_ready: bool) -> Self {
        Self { zone: zone.map(str::to_owned), is_ready }
    }

    /// Returns a node's bucket, or `None` for an excluded node or any other object.
    pub fn of(entry: &Entry) -> Option<Self> {
        let node = entry.facts.node().filter(|_| !entry.meta().labels.contains_key(EXCLUDE_DISRUPTION_LABEL))?;
        Some(Self::new(node.zone.as_deref(), node.readiness == Readiness::Ready))
    }
}
