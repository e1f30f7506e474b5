//! The storage capacity of CSI drivers, and their per-node volume limits.

use std::collections::BTreeMap;

use k8s_openapi::api::storage::v1::{CSINode, CSIStorageCapacity};

use crate::{LabelSelector, Object, ObjectError, Quantity};

/// The relevant fields of a CSIStorageCapacity.
#[derive(Clone, Debug, PartialEq)]
pub struct CapacityInfo {
    /// The StorageClass.
    pub class: String,
    /// The largest volume that can be provisioned.
    pub largest: Option<Quantity>,
    /// The nodes that can access this capacity.
    pub nodes: LabelSelector,
}

impl CapacityInfo {
    /// Decodes a CSIStorageCapacity. A missing or invalid topology matches no nodes.
    pub fn read(object: &Object) -> Result<Self, ObjectError> {
        let capacity: CSIStorageCapacity = object.decode()?;
        let largest = capacity.maximum_volume_size.or(capacity.capacity);
        let nodes = capacity.node_topology.and_then(|nodes| LabelSelector::from_typed(&nodes).ok());
        Ok(Self {
            class: capacity.storage_class_name,
            largest: largest.and_then(|size| Quantity::parse(&size.0).ok()),
            nodes: nodes.unwrap_or_else(LabelSelector::nothing),
        })
    }
}

/// Returns the maximum number of volumes per driver from a CSINode. Drivers without a limit are omitted.
pub fn volume_limits(node: &Object) -> Result<BTreeMap<String, i64>, ObjectError> {
    let drivers = node.decode::<CSINode>()?.spec.drivers.into_iter();
    Ok(drivers.filter_map(|driver| Some((driver.name, driver.allocatable?.count?.into()))).collect())
}
