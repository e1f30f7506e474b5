//! The paths used by CSI drivers. They match the kubelet's, because driver manifests hard-code them.
//!
//! ```text
//! plugins_registry/                                                    registration sockets of drivers
//! plugins/kubernetes.io/csi/<driver>/<hash>/globalmount                staged volume, shared by all pods of the node
//! plugins/kubernetes.io/csi/volumeDevices/staging/<volume>             staged block volume
//! pods/<uid>/volumes/kubernetes.io~csi/<volume>/mount                  volume published to one pod
//! plugins/kubernetes.io/csi/volumeDevices/publish/<volume>/<uid>       block volume published to one pod
//! ```

use std::path::{Path, PathBuf};

use xebec_model::storage::digest;

const CSI_PLUGIN_DIR: &str = "kubernetes.io/csi";

/// The kubelet's directory layout.
#[derive(Clone, Debug)]
pub struct KubeletDirectories {
    root: PathBuf,
}

impl KubeletDirectories {
    pub fn new(root: &Path) -> KubeletDirectories {
        KubeletDirectories { root: root.to_owned() }
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the directory where drivers register.
    pub fn registry(&self) -> PathBuf {
        self.root.join("plugins_registry")
    }

    /// Returns the directory for driver sockets and staged volumes.
    pub fn plugins(&self) -> PathBuf {
        self.root.join("plugins")
    }

    /// Returns the directory for volumes published to pods.
    pub fn pods(&self) -> PathBuf {
        self.root.join("pods")
    }

    /// Returns the staging path of a volume, shared by all pods of the node. `name` is the PersistentVolume's name.
    pub fn staging(&self, driver: &str, handle: &str, name: &str, is_block: bool) -> PathBuf {
        let csi_dir = self.plugins().join(CSI_PLUGIN_DIR);
        match is_block {
            true => csi_dir.join("volumeDevices/staging").join(name),
            false => csi_dir.join(driver).join(digest(handle)).join("globalmount"),
        }
    }

    /// Returns the target path at which a volume is published to one pod.
    pub fn target(&self, uid: &str, name: &str, is_block: bool) -> PathBuf {
        match is_block {
            true => self.plugins().join(CSI_PLUGIN_DIR).join("volumeDevices/publish").join(name).join(uid),
            false => self.pods().join(uid).join("volumes/kubernetes.io~csi").join(name).join("mount"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_match_the_kubelet_layout() {
        let directories = KubeletDirectories::new(Path::new("/var/lib/kubelet"));
        let target = directories.target("u1", "pvc-1", false);
        assert_eq!(target, Path::new("/var/lib/kubelet/pods/u1/volumes/kubernetes.io~csi/pvc-1/mount"));
        let staging = directories.staging("d.example.com", "h", "pvc-1", false);
        let hash = "aaa9402664f1a41f40ebbc52c9993eb66aeb366602958fdfaa283b71e64db123";
        let expect = format!("/var/lib/kubelet/plugins/kubernetes.io/csi/d.example.com/{hash}/globalmount");
        assert_eq!(staging, Path::new(&expect));
        let device = directories.target("u1", "pvc-1", true);
        assert_eq!(device, Path::new("/var/lib/kubelet/plugins/kubernetes.io/csi/volumeDevices/publish/pvc-1/u1"));
    }
}
