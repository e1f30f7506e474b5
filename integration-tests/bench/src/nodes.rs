//! The Node objects that simulated nodes report. No machines back them.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";
pub(crate) const HOST: &str = "kubernetes.io/hostname";
/// The label for a node's disk type.
pub(crate) const DISK: &str = "bench.example/disk";
/// The fast disk type, which half of the nodes in each zone have.
pub(crate) const SSD: &str = "ssd";
/// Number of zones.
pub(crate) const ZONES: usize = 10;
/// Large enough to give thousands of nodes a pod CIDR; the default suffices only for hundreds.
pub(crate) const CLUSTER_CIDR: &str = "10.128.0.0/9";
/// The first address of the range reserved for benchmarks.
const BASE_ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 0);

pub(crate) fn name(number: usize) -> String {
    format!("node-{number:05}")
}

/// Parses the node number from a node name.
pub(crate) fn number(name: &str) -> Option<usize> {
    name.strip_prefix("node-")?.parse().ok()
}

pub(crate) fn zone(number: usize) -> usize {
    number % ZONES
}

pub(crate) fn has_ssd(number: usize) -> bool {
    (number / ZONES).is_multiple_of(2)
}

/// Returns the node's address. Nothing listens on it.
pub(crate) fn address(number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(BASE_ADDRESS.to_bits() + number as u32 + 1)
}

/// Returns the Node without its conditions, as an agent reports it.
pub(crate) fn node(number: usize) -> Value {
    let (name, address) = (name(number), address(number).to_string());
    let disk = if has_ssd(number) { SSD } else { "hdd" };
    let labels = json!({
        HOST: name, ZONE: format!("zone-{}", zone(number)), DISK: disk,
        "kubernetes.io/arch": "amd64", "kubernetes.io/os": "linux",
    });
    let size = json!({"cpu": "4", "memory": "32Gi", "pods": "110"});
    json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels},
        "status": {
            "capacity": size, "allocatable": size,
            "addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}],
            "nodeInfo": {
                "architecture": "amd64", "bootID": name, "containerRuntimeVersion": "containerd://2.2.0",
                "kernelVersion": "6.12.0", "kubeProxyVersion": "", "kubeletVersion": "v1.35.1", "machineID": name,
                "operatingSystem": "linux", "osImage": "Debian GNU/Linux 13", "systemUUID": name,
            },
        },
    })
}

/// Returns the conditions of a healthy node. Unless `is_ready`, it reports that the pod network is not ready.
pub(crate) fn conditions(is_ready: bool) -> Value {
    let condition = |condition_type: &str, status: &str, reason: &str| json!({"type": condition_type, "status": status, "reason": reason, "message": ""});
    let ready = if is_ready { ("True", "AgentReady") } else { ("False", "NetworkNotReady") };
    json!([
        condition("MemoryPressure", "False", "AgentHasSufficientMemory"),
        condition("DiskPressure", "False", "AgentHasNoDiskPressure"),
        condition("PIDPressure", "False", "AgentHasSufficientPID"),
        condition("Ready", ready.0, ready.1),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_address_and_zone_derive_from_the_node_number() {
        assert_eq!(number(&name(4711)), Some(4711));
        assert_eq!(
            [0, 255, 65_535].map(address),
            ["198.18.0.1", "198.18.1.0", "198.19.0.0"].map(|a| a.parse::<Ipv4Addr>().unwrap())
        );
        assert_eq!(node(13)["metadata"]["labels"][ZONE], "zone-3");
    }

    #[test]
    fn half_of_the_nodes_in_each_zone_have_an_ssd() {
        let ssd_count = |in_zone: usize| (0..200).filter(|node| zone(*node) == in_zone && has_ssd(*node)).count();
        assert!((0..ZONES).all(|zone| ssd_count(zone) == 10));
    }
}
