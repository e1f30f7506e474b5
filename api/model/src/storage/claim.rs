//! The requests and binding state of a PersistentVolumeClaim.

use k8s_openapi::api::core::v1::{PersistentVolumeClaimSpec, PersistentVolumeClaimStatus};

use super::{BIND_COMPLETED, BLOCK, LEGACY_CLASS_ANNOTATION, SELECTED_NODE, VolumeInfo};
use crate::{LabelSelector, Meta, Quantity, pod_resources};

/// The frequently read fields of a PersistentVolumeClaim.
#[derive(Clone, Debug, PartialEq)]
pub struct ClaimInfo {
    /// The requested StorageClass. An empty name requests a volume without a class.
    pub class: Option<String>,
    /// The requested size.
    pub size: Quantity,
    /// The requested access modes.
    pub modes: Vec<String>,
    /// Whether it requests a raw block device.
    pub is_block: bool,
    /// The requested VolumeAttributesClass, or empty.
    pub attributes: String,
    /// The VolumeAttributesClasses that its volume has or is being changed to.
    pub applied_attributes: Vec<String>,
    /// Selects candidate volumes. An invalid selector matches none.
    pub selector: Option<LabelSelector>,
    /// Whether the volume is to be populated from a data source.
    pub has_source: bool,
    /// The volume that the claim is bound or pre-bound to.
    pub volume: Option<String>,
    /// Whether binding to that volume is complete.
    pub is_bound: bool,
    /// The node on which a volume is to be provisioned.
    pub selected_node: Option<String>,
    pub phase: String,
    /// The capacity last reported in the status.
    pub capacity: Option<Quantity>,
    /// Whether the volume was expanded and a node must resize the file system.
    pub grows_on_node: bool,
}

impl ClaimInfo {
    pub(crate) fn new(
        meta: &Meta,
        spec: Option<PersistentVolumeClaimSpec>,
        status: Option<PersistentVolumeClaimStatus>,
    ) -> Self {
        let (spec, status) = (spec.unwrap_or_default(), status.unwrap_or_default());
        let annotation = |name: &str| meta.annotations.get(name).cloned();
        let volume = spec.volume_name.clone().filter(|name| !name.is_empty());
        let needs_node_resize = needs_node_resize(&status);
        let modified = status.modify_volume_status.and_then(|modified| modified.target_volume_attributes_class_name);
        let applied = status.current_volume_attributes_class_name.into_iter().chain(modified);
        let capacity =
            status.capacity.as_ref().and_then(|quantities| pod_resources::read(quantities).remove("storage"));
        Self {
            class: annotation(LEGACY_CLASS_ANNOTATION).or_else(|| spec.storage_class_name.clone()),
            size: size(&spec),
            is_block: spec.volume_mode.as_deref() == Some(BLOCK),
            attributes: spec.volume_attributes_class_name.clone().unwrap_or_default(),
            applied_attributes: applied.filter(|name| !name.is_empty()).collect(),
            selector: spec
                .selector
                .as_ref()
                .map(|selector| LabelSelector::from_typed(selector).unwrap_or_else(|_| LabelSelector::nothing())),
            has_source: spec.data_source.is_some() || spec.data_source_ref.is_some(),
            modes: spec.access_modes.unwrap_or_default(),
            is_bound: volume.is_some() && annotation(BIND_COMPLETED).is_some(),
            volume,
            selected_node: annotation(SELECTED_NODE).filter(|node| !node.is_empty()),
            phase: status.phase.unwrap_or_default(),
            capacity,
            grows_on_node: needs_node_resize,
        }
    }

    /// Returns the requested StorageClass name, or an empty string.
    pub fn class_name(&self) -> &str {
        self.class.as_deref().unwrap_or_default()
    }

    /// Returns why a volume does not match, in Kubernetes' wording.
    pub fn mismatch(&self, volume: &VolumeInfo) -> Option<&'static str> {
        let class_checks = [
            (volume.class != self.class_name(), "storageClassName does not match"),
            (volume.attributes != self.attributes, "volumeAttributesClassName does not match"),
        ];
        self.mismatch_ignoring_class(volume).or_else(|| first_mismatch(&class_checks))
    }

    /// Like [`Self::mismatch`], but ignores classes, as for a volume that is pre-bound to the claim.
    pub fn mismatch_ignoring_class(&self, volume: &VolumeInfo) -> Option<&'static str> {
        let has_modes = self.modes.iter().all(|mode| volume.modes.contains(mode));
        first_mismatch(&[
            (volume.size < self.size, "requested PV is too small"),
            (volume.is_block != self.is_block, "incompatible volumeMode"),
            (!has_modes, "incompatible accessMode"),
        ])
    }
}

/// Returns the message of the first check that applies.
fn first_mismatch(checks: &[(bool, &'static str)]) -> Option<&'static str> {
    checks.iter().find(|(applies, _)| *applies).map(|(_, message)| *message)
}

/// Resizers report this with a condition; current ones also set the resource status.
fn needs_node_resize(status: &PersistentVolumeClaimStatus) -> bool {
    let mut conditions = status.conditions.iter().flatten();
    let state = status.allocated_resource_statuses.as_ref().and_then(|states| states.get("storage"));
    conditions.any(|condition| condition.type_ == "FileSystemResizePending" && condition.status == "True")
        || state.is_some_and(|state| state == "NodeResizePending" || state == "NodeResizeInProgress")
}

fn size(spec: &PersistentVolumeClaimSpec) -> Quantity {
    let requests = spec.resources.as_ref().and_then(|resources| resources.requests.as_ref());
    requests.and_then(|quantities| pod_resources::read(quantities).remove("storage")).unwrap_or_default()
}
