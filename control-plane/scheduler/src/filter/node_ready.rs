//! A node that is not ready accepts only pods that tolerate the `not-ready` taint. The node lifecycle controller
//! enforces the same with that taint; this filter covers the time before the taint is added, and nodes that have never
//! been ready.

use xebec_model::fit::{NOT_READY, UNREACHABLE};

use super::{FilterInput, reject_if};
use crate::decision::Reason;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let accepted = input.offer.ready || input.demand.tolerates(NOT_READY, "", "NoSchedule");
    let tainted = input.offer.taints.iter().any(|taint| [NOT_READY, UNREACHABLE].contains(&taint.key.as_str()));
    reject_if(!accepted && !tainted, Reason::NotReady)
}
