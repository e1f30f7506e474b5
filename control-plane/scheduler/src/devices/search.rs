//! Chooses the devices for a pod's claims: the first assignment that satisfies all of them.
//!
//! A backtracking search allocates the requests in order, each from its candidates; if one cannot be satisfied, the
//! earlier ones try other devices. The devices of one request are interchangeable, so they are taken in order and no
//! set is tried twice. A search is abandoned after [`MAX_STEPS`], with an unknown result.

use k8s_openapi::api::resource::v1::DeviceConstraint;
use xebec_model::devices::MAX_DEVICES;

use super::allocated::AllocatedDevices;
use super::claim::RequestOption;
use super::inventory::Device;
use super::plan::{Candidates, ClaimCandidates, SearchError};

/// Maximum number of devices tried in one search.
const MAX_STEPS: usize = 10_000;

/// A device chosen for a request.
#[derive(Clone, Copy)]
pub(super) struct Pick<'a> {
    /// The index of the claim.
    pub(super) claim: usize,
    pub(super) choice: &'a RequestOption,
    pub(super) device: &'a Device,
}

/// Returns the devices for all requests, or `None` if there are not enough.
pub(super) fn find<'a>(
    plan: &[ClaimCandidates<'a>],
    taken: &AllocatedDevices,
) -> Result<Option<Vec<Pick<'a>>>, SearchError> {
    let mut search = Search { plan, taken, picks: Vec::new(), steps: 0 };
    Ok(search.allocate_from(0, 0)?.then_some(search.picks))
}

struct Search<'p, 'a> {
    plan: &'p [ClaimCandidates<'a>],
    taken: &'p AllocatedDevices,
    picks: Vec<Pick<'a>>,
    steps: usize,
}

impl<'p, 'a> Search<'p, 'a> {
    /// Allocates this request of this claim, and all later ones.
    fn allocate_from(&mut self, claim: usize, request: usize) -> Result<bool, SearchError> {
        let Some(claim_candidates) = self.plan.get(claim) else { return Ok(true) };
        let Some(options) = claim_candidates.requests.get(request) else { return self.allocate_from(claim + 1, 0) };
        let picked = self.picks.iter().filter(|pick| pick.claim == claim).count();
        for candidates in options.iter().filter(|candidates| picked.saturating_add(candidates.count) <= MAX_DEVICES) {
            if self.take((claim, request), candidates, 0, candidates.count)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Picks `remaining` more of the candidates, starting at index `from`, then allocates the following requests.
    fn take(
        &mut self,
        position: (usize, usize),
        candidates: &'p Candidates<'a>,
        from: usize,
        remaining: usize,
    ) -> Result<bool, SearchError> {
        let (claim, request) = position;
        if remaining == 0 {
            return self.allocate_from(claim, request + 1);
        }
        // From `end` on, too few devices remain.
        let end = candidates.devices.len() + 1 - remaining;
        for (index, device) in candidates.devices.iter().enumerate().take(end).skip(from) {
            self.steps += 1;
            if self.steps > MAX_STEPS {
                return Err(SearchError::TooExpensive);
            }
            if !self.can_pick(claim, candidates.choice, device) {
                continue;
            }
            self.picks.push(Pick { claim, choice: candidates.choice, device });
            if self.take(position, candidates, index + 1, remaining - 1)? {
                return Ok(true);
            }
            self.picks.pop();
        }
        Ok(false)
    }

    /// Whether a claim may get this device in addition to those already picked.
    fn can_pick(&self, claim: usize, choice: &RequestOption, device: &Device) -> bool {
        let conflicts = |pick: &Pick<'_>| {
            let shares = pick.choice.is_admin || choice.is_admin;
            pick.device.id == device.id && (pick.claim == claim || !shares)
        };
        let is_free = choice.is_admin || !self.taken.contains(&device.id);
        let constraints =
            self.plan.get(claim).map_or(&[][..], |claim_candidates| claim_candidates.claim_requests.constraints());
        is_free
            && !self.picks.iter().any(conflicts)
            && constraints.iter().all(|constraint| self.satisfies(claim, constraint, choice, device))
    }

    /// Whether the device satisfies a `matchAttribute` or `distinctAttribute` constraint together with those already
    /// picked.
    fn satisfies(&self, claim: usize, constraint: &DeviceConstraint, choice: &RequestOption, device: &Device) -> bool {
        let requests = constraint.requests.as_deref();
        let must_match = constraint.match_attribute.is_some();
        let name = constraint.match_attribute.as_deref().or(constraint.distinct_attribute.as_deref());
        if !choice.is_among(requests) {
            return true;
        }
        let Some((name, device_value)) = name.and_then(|name| Some((name, device.attribute(name)?))) else {
            return false;
        };
        let others = self.picks.iter().filter(|pick| pick.claim == claim && pick.choice.is_among(requests));
        others.map(|pick| pick.device.attribute(name)).all(|other| (other == Some(device_value)) == must_match)
    }
}
