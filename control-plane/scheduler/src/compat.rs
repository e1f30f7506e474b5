//! Deprecated aliases that keep renamed and moved exports working.

#[deprecated(note = "use `ChangeEffect`")]
pub use crate::ChangeEffect as Effect;
#[deprecated(note = "use `PodRequirements`")]
pub use crate::PodRequirements as Demand;
#[deprecated(note = "use `VolumeChoice`")]
pub use crate::VolumeChoice as Choice;
#[deprecated(note = "use `VolumeClaimant`")]
pub use crate::VolumeClaimant as Claimant;
use crate::profiles::Profile;
use crate::{ChangeEffect, ClaimKey, Devices, NodeState, Snapshot};

pub(crate) mod deprecated_filter_aliases {
    #[deprecated(note = "use `Filter`")]
    pub use crate::filter::Filter as Rule;
    #[deprecated(note = "use `FilterInput`")]
    pub use crate::filter::FilterInput as Question;
}

impl Devices {
    #[deprecated(note = "use `release_pending`")]
    pub fn give_up<'c>(&mut self, pod: &str, claims: impl Iterator<Item = &'c ClaimKey>) -> ChangeEffect {
        self.release_pending(pod, claims)
    }

    #[deprecated(note = "use `take_skipped`")]
    pub fn take_left(&mut self) -> ChangeEffect {
        self.take_skipped()
    }
}

impl Snapshot {
    #[deprecated(note = "use `keep_reservation`")]
    pub fn keep_place(&mut self, uid: &str) {
        self.keep_reservation(uid)
    }

    #[deprecated(note = "use `node_by_name`")]
    pub fn named(&self, name: &str) -> Option<&NodeState> {
        self.node_by_name(name)
    }
}

impl Profile {
    #[deprecated(note = "use `bin_packing`")]
    pub fn filling() -> Self {
        Self::bin_packing()
    }
}
