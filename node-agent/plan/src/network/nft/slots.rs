//! Assigns the endpoints of a Service port to slots, among which the rules choose at random.
//!
//! Slots have no gaps: a new endpoint fills the slot of a removed one, and the last endpoints move into any remaining
//! gaps. Session affinity therefore refers to an endpoint by a separate number, which is stable while the endpoint
//! exists. The next new endpoint then reuses that number, and inherits the clients that have not connected since.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::service::Endpoint;

/// The slots of one Service port.
#[derive(Debug, Clone, Default)]
pub(super) struct EndpointSlots {
    endpoints: Vec<NumberedEndpoint>,
    slots: BTreeMap<Endpoint, usize>,
    /// How many numbers have been issued. `free` holds those that are no longer used.
    numbers: u32,
    free: BTreeSet<u32>,
}

/// An endpoint and its stable number for session affinity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NumberedEndpoint {
    pub(super) number: u32,
    pub(super) endpoint: Endpoint,
}

/// A slot with its previous and its new endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SlotChange {
    pub(super) slot: u32,
    pub(super) before: Option<NumberedEndpoint>,
    pub(super) after: Option<NumberedEndpoint>,
}

impl EndpointSlots {
    pub(super) fn count(&self) -> u32 {
        number(self.endpoints.len())
    }

    /// Iterates over the endpoints in slot order.
    pub(super) fn iter(&self) -> impl Iterator<Item = Endpoint> {
        self.numbered().map(|entry| entry.endpoint)
    }

    /// Like `iter`, with their numbers.
    pub(super) fn numbered(&self) -> impl Iterator<Item = NumberedEndpoint> {
        self.endpoints.iter().copied()
    }

    /// Assigns slots to the `touched` endpoints that are in `desired` and removes the other touched ones. Returns the
    /// slots that changed. The cost does not depend on untouched endpoints.
    pub(super) fn update(&mut self, touched: &BTreeSet<Endpoint>, desired: &BTreeSet<Endpoint>) -> Vec<SlotChange> {
        let (desired, removed_endpoints): (Vec<_>, Vec<_>) =
            touched.iter().copied().partition(|touched| desired.contains(touched));
        let gaps: BTreeSet<usize> =
            removed_endpoints.iter().filter_map(|endpoint| self.slots.remove(endpoint)).collect();
        let new: Vec<Endpoint> = desired.into_iter().filter(|endpoint| !self.slots.contains_key(endpoint)).collect();
        let before = self.endpoints.len();
        self.free.extend(gaps.iter().filter_map(|slot| Some(self.endpoints.get(*slot)?.number)));
        let after = before + new.len() - gaps.len();
        let affected: BTreeSet<usize> = gaps.into_iter().chain(before.min(after)..before.max(after)).collect();
        let previous: Vec<Option<NumberedEndpoint>> = affected.iter().map(|slot| self.endpoint_at(*slot)).collect();
        let new = new.into_iter().map(|endpoint| NumberedEndpoint { number: self.take_number(), endpoint }).collect();
        self.fill_gaps(new, after, &affected);
        let slot_change =
            |(slot, before): (&usize, _)| SlotChange { slot: number(*slot), before, after: self.endpoint_at(*slot) };
        affected.iter().zip(previous).map(slot_change).collect()
    }

    fn take_number(&mut self) -> u32 {
        self.free.pop_first().unwrap_or_else(|| {
            self.numbers += 1;
            self.numbers - 1
        })
    }

    /// Fills the slots in `affected` that are below `end`. They are all free, and there are exactly as many as
    /// endpoints without a slot.
    fn fill_gaps(&mut self, new: Vec<NumberedEndpoint>, end: usize, affected: &BTreeSet<usize>) {
        let cut_off = self.endpoints.split_off(end.min(self.endpoints.len()));
        let moving = cut_off.into_iter().rev().filter(|entry| self.slots.contains_key(&entry.endpoint));
        let unplaced: Vec<NumberedEndpoint> = new.into_iter().chain(moving).collect();
        for (slot, entry) in affected.range(..end).zip(unplaced) {
            match self.endpoints.get_mut(*slot) {
                Some(gap) => *gap = entry,
                None => self.endpoints.push(entry),
            }
            self.slots.insert(entry.endpoint, *slot);
        }
    }

    fn endpoint_at(&self, slot: usize) -> Option<NumberedEndpoint> {
        self.endpoints.get(slot).copied()
    }
}

fn number(slots: usize) -> u32 {
    u32::try_from(slots).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(host: u8) -> Endpoint {
        Endpoint { address: [10, 42, 1, host].into(), port: 8080 }
    }

    /// Applies an update and checks the resulting slot order.
    fn check(slots: &mut EndpointSlots, touched: &[u8], desired: &[u8], expect: &[u8]) -> Vec<SlotChange> {
        let set = |hosts: &[u8]| hosts.iter().copied().map(endpoint).collect::<BTreeSet<_>>();
        let slot_changes = slots.update(&set(touched), &set(desired));
        assert_eq!(slots.iter().collect::<Vec<_>>(), expect.iter().copied().map(endpoint).collect::<Vec<_>>());
        assert!(slots.iter().enumerate().all(|(slot, endpoint)| slots.slots[&endpoint] == slot));
        assert_eq!(slots.slots.len(), expect.len());
        slot_changes
    }

    #[test]
    fn remaining_endpoints_keep_their_slots_and_gaps_are_filled() {
        let mut slots = EndpointSlots::default();
        check(&mut slots, &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]);
        check(&mut slots, &[2, 6], &[1, 3, 4, 5, 6], &[1, 6, 3, 4, 5]);
        let moved = check(&mut slots, &[1], &[3, 4, 5, 6], &[5, 6, 3, 4]);
        let endpoints = |slot_change: &SlotChange| {
            [slot_change.before, slot_change.after].map(|entry| entry.map(|entry| entry.endpoint))
        };
        let moved: Vec<_> = moved.iter().map(|slot_change| (slot_change.slot, endpoints(slot_change))).collect();
        assert_eq!(moved, [(0, [Some(endpoint(1)), Some(endpoint(5))]), (4, [Some(endpoint(5)), None])]);
        check(&mut slots, &[3, 4, 5, 7], &[6, 7], &[7, 6]);
        assert_eq!(
            check(&mut slots, &[1, 6], &[6, 7], &[7, 6]),
            [],
            "one is already removed and the other already present"
        );
        check(&mut slots, &[6, 7, 8, 9], &[8, 9, 10], &[8, 9]);
        check(&mut slots, &[8, 9], &[], &[]);
    }

    #[test]
    fn numbers_are_stable_and_reused_after_removal() {
        let mut slots = EndpointSlots::default();
        let mut numbers = |touched: &[u8], desired: &[u8], order: &[u8]| {
            check(&mut slots, touched, desired, order);
            slots.numbered().map(|entry| entry.number).collect::<Vec<_>>()
        };
        assert_eq!(numbers(&[1, 2, 3, 4], &[1, 2, 3, 4], &[1, 2, 3, 4]), [0, 1, 2, 3]);
        assert_eq!(numbers(&[1], &[2, 3, 4], &[4, 2, 3]), [3, 1, 2]);
        assert_eq!(numbers(&[5, 6], &[2, 3, 4, 5, 6], &[4, 2, 3, 5, 6]), [3, 1, 2, 0, 4]);
        assert_eq!(numbers(&[2, 7], &[3, 4, 5, 6, 7], &[4, 7, 3, 5, 6]), [3, 1, 2, 0, 4]);
    }
}
