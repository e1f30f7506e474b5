//! The frequently read fields of a VolumeAttachment.

use std::collections::BTreeMap;

use k8s_openapi::api::storage::v1::{VolumeAttachmentSpec, VolumeAttachmentStatus};

/// The attachment of a volume to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachmentInfo {
    /// The PersistentVolume name; `None` for an inline volume spec.
    pub volume: Option<String>,
    pub node: String,
    pub is_attached: bool,
    /// The attachment metadata that is passed to the CSI node plugin.
    pub metadata: BTreeMap<String, String>,
    /// The error of the last attach attempt.
    pub error: Option<String>,
    /// The gRPC code of that error, if the driver returned one.
    pub error_code: Option<i32>,
}

impl AttachmentInfo {
    pub(crate) fn new(spec: Option<VolumeAttachmentSpec>, status: Option<VolumeAttachmentStatus>) -> Self {
        let (spec, status) = (spec.unwrap_or_default(), status.unwrap_or_default());
        Self {
            volume: spec.source.persistent_volume_name,
            node: spec.node_name,
            is_attached: status.attached,
            metadata: status.attachment_metadata.unwrap_or_default(),
            error_code: status.attach_error.as_ref().and_then(|error| error.error_code),
            error: status.attach_error.map(|error| error.message.unwrap_or_default()),
        }
    }
}
