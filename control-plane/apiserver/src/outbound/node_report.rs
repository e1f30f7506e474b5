//! What a master knows about a node from its session, for the APIs that serve node and pod metrics.

use std::time::Duration;

use xebec_proto::v1::{NodeUsage, UsageWanted};

/// A node's connection state and its latest reported usage.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeReport {
    pub connected: bool,
    /// The usage of the node and its pods, and the age of that report. `None` if it is stale.
    pub usage: Option<(NodeUsage, Duration)>,
}

/// Looks up the report of a node by name; `None` if the node was never seen. The second argument requests detailed
/// usage, which appears in later reports.
pub type NodeReports = dyn Fn(&str, Option<UsageWanted>) -> Option<NodeReport> + Send + Sync;
