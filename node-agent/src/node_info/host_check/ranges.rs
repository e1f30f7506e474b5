//! Checks that the pod and Service ranges do not overlap the machine's own networks, which their routes would cut off.

use std::path::Path;

use serde_json::Value;
use xebec_model::networking::family::Cidrs;
use xebec_node_network::host_networks::overlap;

use super::Finding;
use crate::config::AgentConfig;

const CHECK: &str = "ranges";
const CLUSTER_FILE: &str = "pki/cluster.json";

/// Returns a finding for each pod and Service range.
pub async fn ranges(pods: Cidrs, services: Cidrs) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (flag, ranges) in [("--cluster-cidr", pods), ("--service-cidr", services)] {
        for range in ranges.all() {
            findings.push(match overlap(range).await {
                Ok(None) => Finding::passed(CHECK, format!("{flag} {range} is free on this machine")),
                Ok(Some(found)) => Finding::failed(
                    CHECK,
                    format!("{flag} {range} overlaps this machine's {found}"),
                    format!("create the cluster with another {flag}, or change this machine's network"),
                ),
                Err(error) => Finding::untested(CHECK, error),
            });
        }
    }
    findings
}

/// Whether the agent with this data directory has joined a cluster.
pub fn has_joined(data_dir: &Path) -> bool {
    data_dir.join(CLUSTER_FILE).exists()
}

/// Checks the IPv4 ranges of the cluster that the node has joined. A node that already had a pod subnet may work despite
/// an overlap, and only gets a warning. The devices and routes of CNI plugins cannot be told from the machine's.
pub async fn joined_ranges(config: &AgentConfig) -> Vec<Finding> {
    let read = |name: &str| {
        serde_json::from_slice::<Value>(&std::fs::read(config.data_dir.join(name)).unwrap_or_default())
            .unwrap_or_default()
    };
    let cluster = read(CLUSTER_FILE);
    let saved = ["clusterCidr", "serviceCidr"].map(|key| cluster[key].as_str().and_then(|text| text.parse().ok()));
    let ([Some(pods), Some(services)], None) = (saved, &config.cni) else { return Vec::new() };
    let has_run = config.data_dir.join("pod-addresses.json").exists();
    ranges(pods, services)
        .await
        .into_iter()
        .map(|finding| if has_run { finding.into_warning() } else { finding })
        .collect()
}
