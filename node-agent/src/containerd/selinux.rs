//! Applies a container's SELinux labels to its OCI spec and root file system.

use std::path::PathBuf;

use containerd_client::types::Mount;
use serde_json::{Value, json};
use xebec_node_plan::container::selinux::SelinuxLabels;
use xebec_proto::task;

use super::options::layers;
use super::runtime::RuntimeError;
use crate::linux::selinux::label_tree;

/// The container sees its files with the mount's label. The shared lower layers are labelled too, because the kernel
/// checks their own label when an executable is mapped from them.
pub(super) async fn label(oci: &mut Value, root: &mut [Mount], labels: &SelinuxLabels) -> Result<(), RuntimeError> {
    if root.iter().any(|mount| mount.r#type != "overlay") {
        return Err(RuntimeError::Invalid("seLinuxOptions requires the overlayfs snapshotter".to_owned()));
    }
    let (layers, label) = (layers(root), labels.layer.clone());
    let label_layer = move |path: PathBuf| {
        label_tree(&path, &label).map_err(|source| RuntimeError::Io { operation: "label", path, source })
    };
    let labelled = task::spawn_blocking(move || layers.into_iter().try_for_each(label_layer));
    labelled.await.expect("labelling does not panic, and is not cancelled")?;
    root.iter_mut().for_each(|mount| mount.options.push(format!("context=\"{}\"", labels.file)));
    oci["process"]["selinuxLabel"] = json!(labels.process);
    oci["linux"]["mountLabel"] = json!(labels.file);
    Ok(())
}
