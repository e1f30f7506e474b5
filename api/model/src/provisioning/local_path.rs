//! Checks whether a claim can be satisfied by a node-local directory.

use super::StorageClassInfo;
use crate::storage::{ClaimInfo, LOCAL_PATH};

const SUPPORTED_ACCESS_MODES: [&str; 2] = ["ReadWriteOnce", "ReadWriteOncePod"];

/// Returns why a claim with a local-path class cannot be provisioned on any node.
pub fn local_path_error(claim: &ClaimInfo, class: &StorageClassInfo) -> Option<String> {
    if class.provisioner != LOCAL_PATH {
        return None;
    }
    if let Some(mode) = claim.modes.iter().find(|mode| !SUPPORTED_ACCESS_MODES.contains(&mode.as_str())) {
        return Some(format!("local-path volumes support {}, not {mode}", SUPPORTED_ACCESS_MODES.join(" and ")));
    }
    if let Some(option) = class.wishes.first() {
        return Some(format!("the StorageClass sets {option}, which local-path volumes do not support"));
    }
    let checks = [
        (
            !class.is_delayed,
            "the StorageClass must have volumeBindingMode WaitForFirstConsumer, because the pod's node \
             creates the directory",
        ),
        (claim.is_block, "local-path volumes support volumeMode Filesystem, not Block"),
        (claim.selector.is_some(), "local-path volumes do not support spec.selector"),
        (claim.has_source, "local-path volumes do not support spec.dataSource or spec.dataSourceRef"),
        (!claim.attributes.is_empty(), "local-path volumes do not support spec.volumeAttributesClassName"),
    ];
    checks.into_iter().find(|(applies, _)| *applies).map(|(_, message)| message.to_owned())
}
