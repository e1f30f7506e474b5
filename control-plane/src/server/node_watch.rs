//! Gives the REST API and the controllers what the agent sessions know about nodes.

use std::sync::Arc;

use tokio::sync::watch;
use xebec_proto::v1::UsageWanted;

use crate::agent_sessions::{NodeHub, NodeLiveness, NodeReports, NodeUsageReport};
use crate::controller_manager::NodeWatch;

pub(super) fn node_reports(hub: &NodeHub) -> Arc<NodeReports> {
    let hub = hub.clone();
    Arc::new(move |node: &str, wanted: Option<UsageWanted>| match wanted {
        Some(wanted) => hub.report_in_detail(node, wanted),
        None => hub.report(node),
    })
}

impl NodeWatch for NodeHub {
    fn liveness(&self) -> Vec<NodeLiveness> {
        Self::liveness(self)
    }

    fn changed(&self) -> watch::Receiver<u64> {
        Self::changed(self)
    }

    fn usage(&self) -> Vec<NodeUsageReport> {
        Self::usage(self)
    }
}
