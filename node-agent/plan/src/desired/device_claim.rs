//! The fields of a ResourceClaim that the node needs.

use std::collections::BTreeSet;

/// A ResourceClaim as received from the control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceClaim {
    pub uid: String,
    /// The UID of the pod that it was created for; empty if any pod may use it.
    pub owner: String,
    /// The drivers of its devices; `None` if it is not allocated yet.
    pub drivers: Option<BTreeSet<String>>,
    /// Whether it is reserved for the pod in question.
    pub is_reserved: bool,
}
