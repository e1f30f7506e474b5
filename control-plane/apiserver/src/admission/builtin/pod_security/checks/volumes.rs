//! Checks for volume types.

use k8s_openapi::api::core::v1::Volume;

use super::super::pod_info::PodInfo;
use super::super::policy::Policy;
use super::{Violation, violation};

/// Forbids `hostPath` volumes.
pub(super) fn host_path(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let volumes = subject.spec.volumes.iter().flatten().filter(|volume| volume.host_path.is_some());
    let details = volumes.map(|volume| format!("volume \"{}\"", volume.name));
    violation("hostPath volumes", details.collect())
}

/// Allows only volume types that need no privileges on the node.
pub(super) fn kinds(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let volumes = subject.spec.volumes.iter().flatten();
    let details = volumes
        .filter(|volume| !is_allowed(volume))
        .map(|volume| format!("volume \"{}\" uses restricted volume type \"{}\"", volume.name, type_of(volume)));
    violation("restricted volume types", details.collect())
}

/// A volume without a source defaults to `emptyDir`.
fn is_allowed(volume: &Volume) -> bool {
    volume.config_map.is_some()
        || volume.csi.is_some()
        || volume.downward_api.is_some()
        || volume.empty_dir.is_some()
        || volume.ephemeral.is_some()
        || volume.image.is_some()
        || volume.persistent_volume_claim.is_some()
        || volume.projected.is_some()
        || volume.secret.is_some()
        || type_of(volume) == "emptyDir"
}

/// Returns the name of the volume's source field.
fn type_of(volume: &Volume) -> String {
    let value = serde_json::to_value(volume).unwrap_or_default();
    let mut fields = value.as_object().into_iter().flatten().map(|(field, _)| field.clone());
    fields.find(|field| field != "name").unwrap_or_else(|| "emptyDir".to_owned())
}
