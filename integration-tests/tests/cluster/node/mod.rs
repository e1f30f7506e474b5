//! Scenarios for the node agent: images, static pods, ConfigMap volumes and devices.

pub(crate) mod configmap_update;
pub(crate) mod dynamic_resource_allocation;
pub(crate) mod image_load;
pub(crate) mod image_sharing;
pub(crate) mod static_pod;
