//! Node requirements that follow from a pod's PersistentVolumeClaims.

use std::sync::Arc;

use super::SelectorTerm;
use crate::LabelSelector;

/// The node requirement of one claim.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumeRequirement {
    /// The claim is bound, and its volume is accessible from nodes that match one of these terms. `None` means all
    /// nodes.
    Reach(Option<Vec<SelectorTerm>>),
    /// The claim is bound to a volume with zone labels. One of these terms must match.
    Zone(Vec<SelectorTerm>),
    /// The claim is not bound yet.
    Choice {
        /// Suitable existing volumes, best first.
        volumes: Arc<[FreeVolume]>,
        /// Where a new volume can be provisioned, if at all.
        making: Option<Provisioning>,
    },
    /// These other pods (sorted) have exclusive use of the pod's claims.
    InUse(Arc<[Arc<str>]>),
    /// The pod cannot run on these nodes (sorted), because they have reached the CSI driver's volume limit.
    Elsewhere(Arc<[Arc<str>]>),
}

/// An unbound PersistentVolume.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FreeVolume {
    pub name: Arc<str>,
    /// The volume's node affinity; `None` means all nodes.
    pub reach: Option<Vec<SelectorTerm>>,
}

/// Where a volume can be dynamically provisioned.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Provisioning {
    /// One of these terms must match. Empty means all nodes.
    pub terms: Vec<SelectorTerm>,
    /// Whether the volume is a local directory, which only nodes that advertise support can provide.
    pub is_local_path: bool,
    /// The nodes for which the CSI driver reports enough capacity; `None` if it does not report capacity.
    pub room: Option<Vec<LabelSelector>>,
}
