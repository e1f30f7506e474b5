//! The scheduler profile's `addedAffinity`, which applies to all its pods. Runs only for profiles that set it.

use super::{FilterInput, reject_if};
use crate::decision::Reason;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let added = input.profile.added_affinity.as_ref();
    let selected = added.is_none_or(|added| added.selects(&input.offer.labels, &input.node.name));
    reject_if(!selected, Reason::AddedAffinity)
}
