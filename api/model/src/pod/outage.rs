//! What masters, agents and the CLI must agree on about pods whose node is down.

use k8s_openapi::api::core::v1::Volume;

/// The `tolerationSeconds` that admission gives a pod for a not-ready or unreachable node, as in Kubernetes.
pub const DEFAULT_TOLERATION_SECONDS: u32 = 300;
/// The default of earlier releases. Pods that carry it are treated as if they had the current one.
pub const FORMER_TOLERATION_SECONDS: u32 = 10;
/// Pod annotation: a toleration of [`FORMER_TOLERATION_SECONDS`] is the pod's own choice.
pub const OWN_TOLERATIONS: &str = "xebec.dev/own-tolerations";
/// Pod annotation: the name of the replica in whose place this pod runs while that one's node is down.
pub const STAND_IN_FOR: &str = "xebec.dev/stand-in-for";

/// Whether a volume may hold data that lives outside the pod. Unknown types do.
pub fn is_persistent(volume: &Volume) -> bool {
    let is_transient = volume.empty_dir.is_some()
        || volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.projected.is_some()
        || volume.downward_api.is_some()
        || volume.image.is_some()
        || volume.csi.as_ref().is_some_and(|csi| csi.read_only == Some(true));
    !is_transient
}
