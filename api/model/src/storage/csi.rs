//! CSI volumes, as identified by masters and nodes.

use k8s_openapi::api::core::v1::{CSIPersistentVolumeSource, SecretReference};
use sha2::{Digest, Sha256};

/// The relevant fields of a PersistentVolume's `csi` source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsiVolumeInfo {
    pub driver: String,
    /// The driver's ID for the volume.
    pub handle: String,
    /// The Secrets that the driver needs on nodes, as namespace and name.
    pub node_secrets: Vec<(String, String)>,
}

impl CsiVolumeInfo {
    pub(super) fn new(source: &CSIPersistentVolumeSource) -> Self {
        let secrets = [&source.node_stage_secret_ref, &source.node_publish_secret_ref, &source.node_expand_secret_ref];
        let key = |secret: &SecretReference| Some((secret.namespace.clone()?, secret.name.clone()?));
        let mut node_secrets: Vec<_> = secrets.into_iter().flatten().filter_map(key).collect();
        node_secrets.sort();
        node_secrets.dedup();
        Self { driver: source.driver.clone(), handle: source.volume_handle.clone(), node_secrets }
    }

    /// Returns the volume's name in a Node's status.
    pub fn unique_name(&self) -> String {
        unique_volume_name(&self.driver, &self.handle)
    }

    /// Returns the name of the VolumeAttachment for the volume on `node`.
    pub fn attachment(&self, node: &str) -> String {
        attachment_name(&self.driver, &self.handle, node)
    }
}

/// Returns the name of a CSI volume in a Node's status.
pub fn unique_volume_name(driver: &str, handle: &str) -> String {
    format!("kubernetes.io/csi/{driver}^{handle}")
}

/// Uses Kubernetes' naming scheme, so that other components can find a volume's attachment.
fn attachment_name(driver: &str, handle: &str, node: &str) -> String {
    format!("csi-{}", digest(&format!("{handle}{driver}{node}")))
}

/// Returns the hex SHA-256 digest, which Kubernetes uses for generated names.
pub fn digest(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attachment_name_hashes_handle_driver_and_node() {
        let name = attachment_name("d.example.com", "h", "n1");
        assert_eq!(name, "csi-bf00c1a8390d248b3d2cf999edcf90407ea15c756d80e7f004a227d25e1a3492");
    }
}
