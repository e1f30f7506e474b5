//! Converts the node information from a CSI driver into its entry in the CSINode object.

use std::collections::BTreeMap;

use k8s_openapi::api::storage::v1::{CSINodeDriver, VolumeNodeResources};

use crate::plugins::Refusal;

/// A driver's response to `NodeGetInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeInfo {
    /// The driver's ID for the node.
    pub id: String,
    /// The maximum number of volumes on the node; 0 if unspecified.
    pub most_volumes: i64,
    /// The node's topology labels.
    pub topology: BTreeMap<String, String>,
}

/// Returns the driver's entry for the node's CSINode object.
pub fn node_driver(name: &str, node: &NodeInfo) -> Result<CSINodeDriver, Refusal> {
    if node.id.is_empty() {
        return Err(Refusal::NoId(name.to_owned()));
    }
    let keys: Vec<String> = node.topology.keys().cloned().collect();
    let count = i32::try_from(node.most_volumes).ok().filter(|count| *count > 0);
    Ok(CSINodeDriver {
        name: name.to_owned(),
        node_id: node.id.clone(),
        topology_keys: (!keys.is_empty()).then_some(keys),
        allocatable: count.map(|count| VolumeNodeResources { count: Some(count) }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csi_node_entry_has_id_topology_keys_and_volume_limit() {
        let topology = BTreeMap::from([("zone".to_owned(), "a".to_owned())]);
        let mut node = NodeInfo { id: "n1".into(), most_volumes: 16, topology };
        let driver = node_driver("d", &node).unwrap();
        assert_eq!(driver.topology_keys, Some(vec!["zone".to_owned()]));
        assert_eq!(driver.allocatable.unwrap().count, Some(16));
        node.most_volumes = 0;
        assert_eq!(node_driver("d", &node).unwrap().allocatable, None);
        assert_eq!(node_driver("d", &NodeInfo::default()), Err(Refusal::NoId("d".into())));
    }
}
