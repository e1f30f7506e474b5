//! The desired state of a pod: its object and everything that it references, as sent by the control plane.
//!
//! These are the inputs of the decisions about a pod's resources, containers, volumes and lifecycle.

pub mod certificates;
pub mod claimed_volume;
pub mod device_claim;
pub mod redacted;
pub mod references;
pub mod tokens;
pub mod trust_bundles;

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use references::References;

/// The desired state of a pod.
#[derive(Clone, Debug, PartialEq)]
pub struct Desired {
    /// The latest version of the pod object.
    pub pod: Pod,
    /// Whether the pod object no longer exists, so that anything still running must stop.
    pub removed: bool,
    /// The contents of the ConfigMaps and Secrets that the pod references.
    pub references: References,
}

impl Desired {
    pub fn spec(&self) -> &PodSpec {
        static EMPTY: std::sync::LazyLock<PodSpec> = std::sync::LazyLock::new(PodSpec::default);
        self.pod.spec.as_ref().unwrap_or(&EMPTY)
    }

    /// Whether the pod is being deleted or has been removed.
    pub fn is_terminating(&self) -> bool {
        self.removed || self.pod.metadata.deletion_timestamp.is_some()
    }
}
