//! Detects that the machine has rebooted since an agent last ran here, by the kernel's boot id.

use std::path::Path;

use xebec_node_client::Uplink;
use xebec_node_host::saved::{SaveError, Saved};
use xebec_proto::causes::chain;

use super::node_ref;
use crate::linux::system::boot_id;

/// Records the boot ID and returns whether it has changed. If so, emits the kubelet's `Rebooted` event for the node.
pub(crate) fn record_boot_id(name: &str, data_dir: &Path, uplink: &Uplink) -> bool {
    let id = boot_id();
    let has_rebooted = replace_boot_id(data_dir, &id).unwrap_or_else(|error| {
        tracing::warn!(error = chain(&error), "failed to read or record the boot ID");
        false
    });
    if has_rebooted {
        tracing::info!(boot_id = id, "this machine has rebooted");
        uplink.event(&node_ref(name), "Warning", "Rebooted", &format!("Node {name} has been rebooted, boot id: {id}"));
    }
    has_rebooted
}

/// Whether an agent has run here since the machine booted. Must precede [`record_boot_id`].
pub(crate) fn has_run_since_boot(data_dir: &Path) -> bool {
    let saved = Saved::<String>::load(data_dir, "boot-id.json");
    saved.is_ok_and(|saved| !saved.value().is_empty() && *saved.value() == boot_id())
}

/// Saves `id` and returns whether it has changed. An unknown ID, current or previous, does not count as a reboot.
fn replace_boot_id(data_dir: &Path, id: &str) -> Result<bool, SaveError> {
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
        let rebooted = ["a", "a", "", "a", "b", "b"].map(|id| replace_boot_id(directory.path(), id).unwrap());
        assert_eq!(rebooted, [false, false, false, false, true, false]);
    }
}
