//! Scenarios for persistent volumes: local volumes and CSI drivers.

pub(crate) mod csi_driver;
pub(crate) mod local_volumes;
