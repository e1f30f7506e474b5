//! A container's labels of SELinux, for its runtime and for its root file system.

use std::path::PathBuf;

use containerd_client::types::Mount;
use serde_json::{Value, json};
use xebec_node_plan::selinux::Labels;

use super::options::layers;
use super::runtime::RuntimeError;
use crate::volumes::label_tree;

/// The container sees its files with the label of the mount. The layers below are shared, and the kernel asks for their own label when a
/// program is mapped from them.
pub(super) async fn label(oci: &mut Value, root: &mut [Mount], labels: &Labels) -> Result<(), RuntimeError> {
    if root.iter().any(|mount| mount.r#type != "overlay") {
        return Err(RuntimeError::Invalid("seLinuxOptions need the snapshotter overlayfs".to_owned()));
    }
    let (layers, label) = (layers(root), labels.layer.clone());
    let one = move |path: PathBuf| {
        label_tree(&path, &label).map_err(|source| RuntimeError::Io { operation: "label", path, source })
    };
    let labelled = tokio::task::spawn_blocking(move || layers.into_iter().try_for_each(one));
    labelled.await.expect("labelling does not panic, and is not cancelled")?;
    root.iter_mut().for_each(|mount| mount.options.push(format!("context=\"{}\"", labels.file)));
    oci["process"]["selinuxLabel"] = json!(labels.process);
    oci["linux"]["mountLabel"] = json!(labels.file);
    Ok(())
}
