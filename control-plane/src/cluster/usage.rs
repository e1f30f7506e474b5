//! Resource usage of nodes and pods for `xebec top`, from the agents' latest reports.

use xebec_proto::v1::{NodeUsageRow, PodUsageRow, UsageResponse};

use crate::agent_sessions::NodeUsageReport;
pub use crate::compat::deprecated_cluster_usage_aliases::*;

/// Returns the latest report that this master has received from each node.
pub type UsageSource = dyn Fn() -> Vec<NodeUsageReport> + Send + Sync;

/// Returns the usage of all nodes and of the pods in `namespace` (`None` means all namespaces), sorted by name.
pub fn usage_response(reports: Vec<NodeUsageReport>, namespace: Option<&str>) -> UsageResponse {
    let mut response = UsageResponse::default();
    for NodeUsageReport { node, usage } in reports {
        let row = NodeUsageRow { name: node, cpu_nanocores: usage.cpu_nanocores, memory_bytes: usage.memory_bytes };
        response.nodes.push(row);
        let selected =
            usage.pods.into_iter().filter(|pod| namespace.is_none_or(|namespace| pod.namespace == namespace));
        response.pods.extend(selected.map(|pod| PodUsageRow {
            namespace: pod.namespace,
            name: pod.name,
            cpu_nanocores: pod.cpu_nanocores,
            memory_bytes: pod.memory_bytes,
        }));
    }
    response.nodes.sort_by(|a, b| a.name.cmp(&b.name));
    response.pods.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
    response
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::{NodeUsage, PodUsage};

    use super::*;

    #[test]
    fn pods_are_filtered_by_namespace_and_sorted() {
        let pod = |namespace: &str, name: &str| PodUsage {
            namespace: namespace.into(),
            name: name.into(),
            ..PodUsage::default()
        };
        let usage =
            NodeUsage { pods: vec![pod("shop", "b"), pod("bank", "c"), pod("shop", "a")], ..NodeUsage::default() };
        let reports = vec![NodeUsageReport { node: "n1".into(), usage }];
        let names = |namespace| {
            usage_response(reports.clone(), namespace).pods.into_iter().map(|pod| pod.name).collect::<Vec<_>>()
        };
        assert_eq!(names(Some("shop")), ["a", "b"]);
        assert_eq!(names(None), ["c", "a", "b"]);
    }
}
