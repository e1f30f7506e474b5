//! Mounts images as pod volumes.
//!
//! Each mount has its own snapshot, which retains the layers even if the image is removed, and a placeholder container
//! record that never runs. A restarted agent uses these records to find orphaned mounts.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};

use containerd_client::services::v1::snapshots::ViewSnapshotRequest;
use containerd_client::services::v1::{Container, CreateContainerRequest};
use nix::mount::{MsFlags, mount};
use serde_json::json;
use xebec_node_plan::sandbox::runtimes::ContainerRunner;

use super::client::{CALL_TIMEOUT, Containerd, call, namespaced};
use super::containers::{OWNER_EXTENSION, extension};
use super::options::{layers, oci, shim};
use super::overlay::Layers;
use super::runtime::{ContainerOwner, Image, PodUserNamespace, RuntimeError};
use crate::linux::mount_table::{MOUNTINFO, MountTable};

impl Containerd {
    pub(super) async fn mount_view(
        &self,
        id: &str,
        owner: &ContainerOwner,
        image: &Image,
        mount_point: &Path,
        users: Option<&PodUserNamespace>,
    ) -> Result<(), RuntimeError> {
        if is_mounted(mount_point) {
            return Ok(());
        }
        // Remove leftovers from an interrupted attempt or from before a reboot.
        self.delete_container(id).await?;
        let request = ViewSnapshotRequest {
            snapshotter: self.settings.snapshotter.clone(),
            key: id.to_owned(),
            parent: image.chain_id.clone(),
            labels: HashMap::from([("containerd.io/gc.root".to_owned(), "volume".to_owned())]),
        };
        let mounts = call("view snapshot", id, CALL_TIMEOUT, self.snapshots().view(namespaced(request))).await?.mounts;
        let request = namespaced(CreateContainerRequest { container: Some(self.placeholder_record(id, owner, image)) });
        call("create container", id, CALL_TIMEOUT, self.containers().create(request)).await?;
        let failed = |source| RuntimeError::Io { operation: "mount an image at", path: mount_point.to_owned(), source };
        mount_overlay(&layers(&mounts), mount_point, users).map_err(failed)
    }

    fn placeholder_record(&self, id: &str, owner: &ContainerOwner, image: &Image) -> Container {
        Container {
            id: id.to_owned(),
            image: image.name.clone(),
            runtime: Some(shim(&ContainerRunner::default(), None, &self.settings)),
            spec: Some(oci("Spec", &json!({}))),
            snapshotter: self.settings.snapshotter.clone(),
            snapshot_key: id.to_owned(),
            extensions: HashMap::from([extension(OWNER_EXTENSION, owner)]),
            ..Container::default()
        }
    }
}

/// Whether a directory is a mount point.
pub(super) fn is_mounted(mount_point: &Path) -> bool {
    let Ok(mount_point) = mount_point.canonicalize() else { return false };
    MountTable::read(Path::new(MOUNTINFO)).is_ok_and(|table| table.is_mount_point(&mount_point))
}

/// Mounts a read-only overlay of `layers`, topmost first, on the empty directory `mount_point`.
fn mount_overlay(layers: &[PathBuf], mount_point: &Path, users: Option<&PodUserNamespace>) -> io::Result<()> {
    let mut layers = Layers::open(layers, mount_point, users)?;
    // An overlay needs at least two layers. The empty mount point serves as the lowest and adds nothing.
    layers.push(mount_point)?;
    let options = format!("lowerdir={}", layers.lowerdir());
    let flags = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    Ok(mount(Some("overlay"), mount_point, Some("overlay"), flags, Some(options.as_str()))?)
}

#[cfg(test)]
mod tests {
    use nix::sched::{CloneFlags, unshare};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    #[test]
    fn layers_are_merged_read_only() {
        if skip::unless(Need::Mounts) {
            return;
        }
        // The default temporary directory may be on overlayfs, which can be stacked only two deep.
        let tmp = tempfile::tempdir_in("/dev/shm").unwrap();
        let root = tmp.path().to_owned();
        let worker = std::thread::spawn(move || {
            unshare(CloneFlags::CLONE_NEWNS).unwrap();
            mount(None::<&str>, "/", None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>).unwrap();
            check_overlays(&root);
        });
        worker.join().unwrap();
    }

    fn check_overlays(root: &Path) {
        let layers: Vec<PathBuf> = (0..100).map(|number| root.join(format!("{number:0>60}"))).collect();
        for (number, layer) in layers.iter().enumerate() {
            std::fs::create_dir(layer).unwrap();
            std::fs::write(layer.join("top"), number.to_string()).unwrap();
        }
        std::fs::write(layers[99].join("deep"), "x").unwrap();
        for (name, layers) in [("all", &layers[..]), ("one", &layers[99..])] {
            let mount_point = root.join(name);
            std::fs::create_dir(&mount_point).unwrap();
            assert!(!is_mounted(&mount_point));
            mount_overlay(layers, &mount_point, None).unwrap();
            assert!(is_mounted(&mount_point) && mount_point.join("deep").exists());
            let error = std::fs::write(mount_point.join("new"), "x").unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::ReadOnlyFilesystem);
        }
        assert_eq!(std::fs::read_to_string(root.join("all/top")).unwrap(), "0");
    }
}
