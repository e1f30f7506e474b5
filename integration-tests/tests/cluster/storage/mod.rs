//! Scenarios for persistent volumes: local volumes and CSI drivers.

pub(crate) mod csi_driver;
pub(crate) mod disaster_recovery;
pub(crate) mod local_volumes;
pub(crate) mod volume_operations;
