//! Finds the candidate devices for each request, before the search chooses among them.

use std::collections::BTreeMap;

use xebec_model::cel::devices::DeviceSelector;
use xebec_model::cel::{Budget, EvaluationError};

use super::DeviceId;
use super::claim::{ClaimRequests, RequestOption};
use super::class::DeviceClasses;
use super::inventory::{Device, NodeDevices};
use crate::volumes::ClaimKey;

/// The CEL cost budget for all selectors in one pass over the nodes. A selector costs about ten units per device.
const SELECTOR_COST_BUDGET: u64 = 5_000_000;

/// Why the candidates could not be determined.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SearchError {
    /// It would take too long.
    TooExpensive,
    /// The claim or a class has an invalid selector.
    Invalid(String),
}

/// An unallocated claim.
#[derive(Clone, Copy)]
pub(super) struct UnallocatedClaimRef<'a> {
    pub(super) key: &'a ClaimKey,
    pub(super) claim_requests: &'a ClaimRequests,
}

/// A request option and the devices that match it.
pub(super) struct Candidates<'a> {
    pub(super) choice: &'a RequestOption,
    pub(super) devices: Vec<&'a Device>,
    /// The number of devices that it needs.
    pub(super) count: usize,
}

/// The candidates for each request of a claim, in order of preference.
pub(super) struct ClaimCandidates<'a> {
    pub(super) claim_requests: &'a ClaimRequests,
    pub(super) requests: Vec<Vec<Candidates<'a>>>,
}

/// The indexes of claim, request and alternative.
type RequestIndex = [usize; 3];

/// Evaluates selectors, once per device regardless of how many nodes can access it.
pub(super) struct Matcher<'a> {
    classes: &'a DeviceClasses,
    known: BTreeMap<(RequestIndex, &'a DeviceId), bool>,
    budget: Budget,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(classes: &'a DeviceClasses) -> Self {
        Self { classes, known: BTreeMap::new(), budget: Budget::new(SELECTOR_COST_BUDGET) }
    }

    /// Returns the candidates for each claim among a node's devices.
    pub(super) fn plan(
        &mut self,
        claims: &[UnallocatedClaimRef<'a>],
        view: &NodeDevices<'a>,
    ) -> Result<Vec<ClaimCandidates<'a>>, SearchError> {
        claims.iter().enumerate().map(|(claim, claim_ref)| self.plan_claim(claim, claim_ref, view)).collect()
    }

    fn plan_claim(
        &mut self,
        claim: usize,
        claim_ref: &UnallocatedClaimRef<'a>,
        view: &NodeDevices<'a>,
    ) -> Result<ClaimCandidates<'a>, SearchError> {
        let claim_requests = claim_ref.claim_requests;
        let mut requests = Vec::with_capacity(claim_requests.requests.len());
        for (request, choices) in claim_requests.requests.iter().enumerate() {
            let choices = choices.iter().enumerate();
            let candidates =
                choices.map(|(index, choice)| self.candidates_for([claim, request, index], claim_ref, choice, view));
            let candidates: Vec<Option<Candidates<'a>>> = candidates.collect::<Result<_, _>>()?;
            requests.push(candidates.into_iter().flatten().collect());
        }
        Ok(ClaimCandidates { claim_requests, requests })
    }

    /// Returns `None` if too few devices match, or if all are requested while a pool is incomplete.
    fn candidates_for(
        &mut self,
        request_index: RequestIndex,
        claim_ref: &UnallocatedClaimRef<'a>,
        choice: &'a RequestOption,
        view: &NodeDevices<'a>,
    ) -> Result<Option<Candidates<'a>>, SearchError> {
        let mut devices = Vec::new();
        for device in view.devices.iter().copied() {
            if self.is_match(request_index, claim_ref, choice, device)? {
                devices.push(device);
            }
        }
        let count = choice.count.unwrap_or(devices.len());
        let is_known = choice.count.is_some() || view.is_complete;
        let is_enough = (1..=devices.len()).contains(&count);
        Ok((is_known && is_enough).then_some(Candidates { choice, devices, count }))
    }

    fn is_match(
        &mut self,
        request_index: RequestIndex,
        claim_ref: &UnallocatedClaimRef<'a>,
        choice: &'a RequestOption,
        device: &'a Device,
    ) -> Result<bool, SearchError> {
        if let Some(known) = self.known.get(&(request_index, &device.id)) {
            return Ok(*known);
        }
        let of_class = self.classes.get(&choice.class).map_or(&[][..], |class| &class.selectors[..]);
        let (namespace, name) = claim_ref.key;
        let is_match = self.all_match(of_class, device, || format!("class {}", choice.class))?
            && self.all_match(&choice.selectors, device, || format!("claim {namespace}/{name}"))?;
        self.known.insert((request_index, &device.id), is_match);
        Ok(is_match)
    }

    /// Whether the device matches all selectors of a class or request.
    fn all_match(
        &mut self,
        selectors: &[DeviceSelector],
        device: &Device,
        describe_source: impl Fn() -> String,
    ) -> Result<bool, SearchError> {
        for (index, selector) in selectors.iter().enumerate() {
            match selector.matches(&device.value, &mut self.budget) {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(EvaluationError::OutOfBudget) if self.budget.is_exhausted() => {
                    return Err(SearchError::TooExpensive);
                }
                Err(error) => {
                    return Err(SearchError::Invalid(format!(
                        "{}: selector #{index}: CEL runtime error: {error}",
                        describe_source()
                    )));
                }
            }
        }
        Ok(true)
    }
}
