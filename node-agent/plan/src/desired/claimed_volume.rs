//! The PersistentVolume behind one of a pod's claims, and its attachment to this node.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolume;

use super::redacted::RedactedMap;

/// The PersistentVolume bound to a claim, as reported by the masters.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClaimedVolume {
    pub volume: PersistentVolume,
    /// Why the volume cannot be used on this node; empty if it can.
    pub refusal: String,
    /// UID of the pod that the claim was created for; empty if any pod may use it.
    pub owner: String,
    /// The Secrets that the CSI driver needs, by namespace and name.
    pub secrets: BTreeMap<(String, String), RedactedMap>,
    /// State of the attachment to this node; `None` if no attachment was requested.
    pub attachment: Option<Attachment>,
    /// Whether the volume was expanded and its file system still has to be resized.
    pub grows: bool,
}

/// State of a volume's attachment to this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    pub attached: bool,
    /// Attachment metadata for the CSI driver.
    pub metadata: BTreeMap<String, String>,
    /// Whether attaching failed because the CSI driver has reached its volume limit on this node.
    pub exhausted: bool,
}
