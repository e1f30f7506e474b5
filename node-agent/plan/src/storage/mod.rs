//! A pod's volumes: where their files are, the contents of those that are rendered from API objects, and the requests
//! to CSI drivers and NFS servers.

pub mod access;
pub mod csi;
pub mod nfs;
mod trust_bundles;
pub mod volume_files;
pub mod volumes;
