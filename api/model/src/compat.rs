//! Deprecated aliases that keep renamed and moved exports working.

use bytes::Bytes;

use crate::fit::{DeviceAvailability, DeviceRequirement, DeviceSearch, PodRequirements, Resources};
use crate::networking::family::{Cidrs, Family};
use crate::node::NodeInfo;
use crate::storage::{ClaimInfo, VolumeInfo};
use crate::workloads::indexes::Indexes;
use crate::{Meta, Object, ObjectError, Subresource};

impl Object {
    #[deprecated(note = "use `decode_count`")]
    pub fn decodings(&self) -> u32 {
        self.decode_count()
    }

    #[deprecated(note = "use `from_stored_with_info`")]
    pub fn from_stored_with_facts(bytes: Bytes) -> Result<Self, ObjectError> {
        Self::from_stored_with_info(bytes)
    }
}

impl Subresource {
    #[deprecated(note = "use `may_change_metadata`")]
    pub fn brings_metadata(self) -> bool {
        self.may_change_metadata()
    }

    #[deprecated(note = "use `is_object_view`")]
    pub fn is_part(self) -> bool {
        self.is_object_view()
    }
}

impl DeviceSearch {
    #[deprecated(note = "use `to_lists`")]
    pub fn listed(&self) -> DeviceRequirement {
        self.to_lists()
    }

    #[deprecated(note = "use `result_for`")]
    pub fn on(&self, node: &str) -> Option<DeviceAvailability> {
        self.result_for(node)
    }
}

impl PodRequirements {
    #[deprecated(note = "use `target_node`")]
    pub fn meant_for(&self) -> Option<&str> {
        self.target_node()
    }
}

impl Resources {
    #[deprecated(note = "use `with_scoring_defaults`")]
    pub fn assumed(&self) -> Self {
        self.with_scoring_defaults()
    }
}

impl Cidrs {
    #[deprecated(note = "use `is_dual_stack`")]
    pub fn are_both(&self) -> bool {
        self.is_dual_stack()
    }

    #[deprecated(note = "use `primary_family`")]
    pub fn first_family(&self) -> Family {
        self.primary_family()
    }
}

impl Family {
    #[deprecated(note = "use `from_name`")]
    pub fn named(name: &str) -> Option<Self> {
        Self::from_name(name)
    }
}

impl NodeInfo {
    #[deprecated(note = "use `has_no_execute_taint`")]
    pub fn evicts(&self) -> bool {
        self.has_no_execute_taint()
    }

    #[deprecated(note = "use `public_ip`")]
    pub fn outside_ip(&self, family: Family) -> Option<&str> {
        self.public_ip(family)
    }
}

impl ClaimInfo {
    #[deprecated(note = "use `mismatch_ignoring_class`")]
    pub fn misfit(&self, volume: &VolumeInfo) -> Option<&'static str> {
        self.mismatch_ignoring_class(volume)
    }

    #[deprecated(note = "use `mismatch`")]
    pub fn objection(&self, volume: &VolumeInfo) -> Option<&'static str> {
        self.mismatch(volume)
    }
}

impl VolumeInfo {
    #[deprecated(note = "use `is_accessible_from`")]
    pub fn can_be_had_from(&self, node: &Meta) -> bool {
        self.is_accessible_from(node)
    }

    #[deprecated(note = "use `is_reserved_for`")]
    pub fn is_for(&self, namespace: &str, name: &str, uid: &str) -> bool {
        self.is_reserved_for(namespace, name, uid)
    }

    #[deprecated(note = "use `is_available_for`")]
    pub fn is_free_for(&self, claim: &ClaimInfo) -> bool {
        self.is_available_for(claim)
    }
}

impl Indexes {
    #[deprecated(note = "use `intersection_len`")]
    pub fn common(&self, other: &Self) -> usize {
        self.intersection_len(other)
    }

    #[deprecated(note = "use `union_with`")]
    pub fn unite(&mut self, other: &Self) {
        self.union_with(other)
    }
}
