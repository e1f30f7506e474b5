//! Detects that the machine has rebooted since an agent last ran here, by the kernel's boot id.

use std::path::Path;

use k8s_openapi::api::core::v1::ObjectReference;
use xebec_proto::causes::chain;

use super::system::boot_id;
use crate::node::Node;
use crate::saved::{SaveError, Saved};

/// Records the boot id, and returns whether it has changed. If so, the node gets the kubelet's event `Rebooted`.
pub(crate) fn note_boot(node: &Node) -> bool {
    let (name, id) = (&node.config.node_name, boot_id());
    let has_rebooted = replace(&node.config.data_dir, &id).unwrap_or_else(|error| {
        tracing::warn!(error = chain(&error), "the boot id cannot be read or recorded");
        false
    });
    if has_rebooted {
        tracing::info!(boot_id = id, "this machine has rebooted");
        let (api_version, kind) = (Some("v1".to_owned()), Some("Node".to_owned()));
        let (uid, own) = (Some(name.clone()), Some(name.clone()));
        let about = ObjectReference { api_version, kind, name: own, uid, ..ObjectReference::default() };
        node.uplink.event(&about, "Warning", "Rebooted", &format!("Node {name} has been rebooted, boot id: {id}"));
    }
    has_rebooted
}

/// An id that is unknown, now or before, proves no reboot.
fn replace(data_dir: &Path, id: &str) -> Result<bool, SaveError> {
    if id.is_empty() {
        return Ok(false);
    }
    let previous =
        Saved::<String>::load(data_dir, "boot-id.json")?.change(|saved| std::mem::replace(saved, id.into()))?;
    Ok(!previous.is_empty() && previous != id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_between_two_known_boot_ids_is_a_reboot() {
        let directory = tempfile::tempdir().unwrap();
        let rebooted = ["a", "a", "", "a", "b", "b"].map(|id| replace(directory.path(), id).unwrap());
        assert_eq!(rebooted, [false, false, false, false, true, false]);
    }
}
