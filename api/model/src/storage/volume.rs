//! The properties and binding state of a PersistentVolume.

use k8s_openapi::api::core::v1::{PersistentVolumeSpec, PersistentVolumeStatus};

use super::{
    BLOCK, ClaimInfo, CsiVolumeInfo, LEGACY_CLASS_ANNOTATION, LOCAL_PATH, PROVISIONED_BY, SELECTED_NODE,
    builtin_drivers,
};
use crate::fit::{Requirement, RequirementOperator, SelectorTerm, selector_term};
use crate::{Meta, Quantity, StringMap, pod_resources};

/// The zone and region labels, each with its deprecated predecessor.
const TOPOLOGY_LABELS: [[&str; 2]; 2] = [
    ["topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone"],
    ["topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region"],
];

/// The claim that a volume is bound or reserved to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimRef {
    pub namespace: String,
    pub name: String,
    /// Empty if the volume is reserved for any claim with this name.
    pub uid: String,
}

/// The frequently read fields of a PersistentVolume.
#[derive(Clone, Debug, PartialEq)]
pub struct VolumeInfo {
    /// The StorageClass, or empty.
    pub class: String,
    /// The capacity.
    pub size: Quantity,
    /// The access modes.
    pub modes: Vec<String>,
    /// Whether it is a raw block device.
    pub is_block: bool,
    /// The VolumeAttributesClass, or empty.
    pub attributes: String,
    /// The claim that it is bound or reserved to.
    pub claim: Option<ClaimRef>,
    /// The node affinity: one of these terms must match. `None` means all nodes.
    pub reach: Option<Vec<SelectorTerm>>,
    /// Terms derived from the zone and region labels, one of which must also match. Empty if there are no such labels.
    pub zones: Vec<SelectorTerm>,
    pub phase: String,
    /// `Retain`, `Delete` or `Recycle`.
    pub reclaim_policy: String,
    /// The provisioner that created the volume; `None` if it was created manually.
    pub provisioner: Option<String>,
    /// For a local-path volume, the node that holds the directory.
    pub kept_on: Option<String>,
    /// For a CSI volume, its driver and handle.
    pub csi: Option<CsiVolumeInfo>,
    /// The labels that claims can select.
    labels: StringMap,
    is_in_transfer: bool,
}

impl VolumeInfo {
    pub(crate) fn new(meta: &Meta, spec: Option<PersistentVolumeSpec>, status: Option<PersistentVolumeStatus>) -> Self {
        let (spec, status) = (spec.unwrap_or_default(), status.unwrap_or_default());
        let annotation = |name: &str| meta.annotations.get(name).cloned();
        let provisioner = annotation(PROVISIONED_BY);
        let is_local_path = provisioner.as_deref() == Some(LOCAL_PATH);
        let builtin = builtin_drivers::persistent_csi_source(&meta.name, &spec);
        Self {
            class: annotation(LEGACY_CLASS_ANNOTATION).or_else(|| spec.storage_class_name.clone()).unwrap_or_default(),
            size: spec
                .capacity
                .as_ref()
                .and_then(|quantities| pod_resources::read(quantities).remove("storage"))
                .unwrap_or_default(),
            is_block: spec.volume_mode.as_deref() == Some(BLOCK),
            attributes: spec.volume_attributes_class_name.clone().unwrap_or_default(),
            claim: claim(&spec),
            reach: node_affinity(&spec),
            zones: zones(&meta.labels),
            modes: spec.access_modes.unwrap_or_default(),
            phase: status.phase.unwrap_or_default(),
            reclaim_policy: spec.persistent_volume_reclaim_policy.unwrap_or_else(|| "Retain".to_owned()),
            provisioner,
            kept_on: annotation(SELECTED_NODE).filter(|_| is_local_path),
            csi: builtin.as_ref().or(spec.csi.as_ref()).map(CsiVolumeInfo::new),
            labels: meta.labels.clone(),
            is_in_transfer: is_local_path && meta.annotations.contains_key(super::TRANSFER),
        }
    }

    /// Whether the volume is a dynamically provisioned directory on a node.
    pub fn is_local_path(&self) -> bool {
        self.provisioner.as_deref() == Some(LOCAL_PATH)
    }

    /// Whether a move or restore keeps new pods off the volume.
    pub fn is_in_transfer(&self) -> bool {
        self.is_in_transfer
    }

    /// Whether the volume's node affinity allows `node`.
    pub fn is_accessible_from(&self, node: &Meta) -> bool {
        self.reach.as_ref().is_none_or(|terms| terms.iter().any(|term| term.matches(&node.labels, &node.name)))
    }

    /// Whether the volume is bound or reserved to this claim. A reservation without a UID matches by name.
    pub fn is_reserved_for(&self, namespace: &str, name: &str, uid: &str) -> bool {
        self.claim.as_ref().is_some_and(|claim| {
            claim.namespace == namespace && claim.name == name && (claim.uid.is_empty() || claim.uid == uid)
        })
    }

    /// Whether the volume is available and matches the claim.
    pub fn is_available_for(&self, claim: &ClaimInfo) -> bool {
        let selected = claim.selector.as_ref().is_none_or(|selector| selector.matches(&self.labels));
        self.claim.is_none() && self.phase == "Available" && selected && claim.mismatch(self).is_none()
    }
}

fn claim(spec: &PersistentVolumeSpec) -> Option<ClaimRef> {
    let claim = spec.claim_ref.as_ref()?;
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    Some(ClaimRef { namespace: text(&claim.namespace), name: text(&claim.name), uid: text(&claim.uid) })
}

fn node_affinity(spec: &PersistentVolumeSpec) -> Option<Vec<SelectorTerm>> {
    let required = spec.node_affinity.as_ref()?.required.as_ref()?;
    Some(required.node_selector_terms.iter().map(selector_term).collect())
}

/// Returns terms that match nodes in one of the volume's zones, and nodes without topology labels.
fn zones(labels: &StringMap) -> Vec<SelectorTerm> {
    let requirement = |key: &str, operator, values| Requirement { key: key.to_owned(), operator, values };
    let named = TOPOLOGY_LABELS.iter().filter_map(|[key, deprecated]| {
        let label_value = labels.get(key).or_else(|| labels.get(deprecated))?;
        Some(requirement(key, RequirementOperator::In, label_value.split("__").map(str::to_owned).collect()))
    });
    let named: Vec<Requirement> = named.collect();
    if named.is_empty() {
        return Vec::new();
    }
    let unlabelled = TOPOLOGY_LABELS
        .iter()
        .map(|[key, _]| requirement(key, RequirementOperator::DoesNotExist, Vec::new()))
        .collect();
    [named, unlabelled].map(|labels| SelectorTerm { labels, fields: Vec::new() }).into()
}
