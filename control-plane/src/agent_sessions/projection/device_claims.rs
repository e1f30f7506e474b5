//! Tracks ResourceClaims, so that a pod's node can be sent the state of the pod's claims.

use std::collections::{BTreeMap, BTreeSet};

use xebec_kinds::kinds::POD;
use xebec_model::Object;
use xebec_proto::v1::DeviceClaim;

/// Namespace and name.
pub(super) type ClaimKey = (String, String);

struct Claim {
    uid: String,
    /// UID of the pod that the claim was created for. Empty if any pod may use it.
    owner: String,
    /// Drivers of the allocated devices. `None` if the claim is not allocated.
    drivers: Option<BTreeSet<String>>,
    /// UIDs of the consumers that the claim is reserved for.
    reserved_for: BTreeSet<String>,
}

#[derive(Default)]
pub(super) struct DeviceClaims(BTreeMap<ClaimKey, Claim>);

impl DeviceClaims {
    /// Updates a claim. `None` means that it was deleted.
    pub(super) fn update(&mut self, key: ClaimKey, current: Option<&Object>) {
        match current.and_then(read) {
            Some(claim) => self.0.insert(key, claim),
            None => self.0.remove(&key),
        };
    }

    /// Returns a claim's state as sent to the node of the pod `uid`, if the claim exists.
    pub(super) fn for_pod(&self, key: &ClaimKey, uid: &str) -> Option<DeviceClaim> {
        let claim = self.0.get(key)?;
        Some(DeviceClaim {
            name: key.1.clone(),
            uid: claim.uid.clone(),
            owner_uid: claim.owner.clone(),
            allocated: claim.drivers.is_some(),
            drivers: claim.drivers.iter().flatten().cloned().collect(),
            reserved: claim.reserved_for.contains(uid),
        })
    }
}

fn read(claim: &Object) -> Option<Claim> {
    let (info, meta) = (claim.device_claim()?, claim.meta());
    let owner = meta.controller().filter(|owner| owner.is(&POD));
    let drivers = || info.results().map(|result| result.driver.clone()).collect();
    Some(Claim {
        uid: meta.uid.clone(),
        owner: owner.map(|owner| owner.uid.clone()).unwrap_or_default(),
        drivers: info.allocation.is_some().then(drivers),
        reserved_for: info.reserved_for.iter().map(|user| user.uid.clone()).collect(),
    })
}
