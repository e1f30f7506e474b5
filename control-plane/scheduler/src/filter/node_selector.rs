//! Node selector and required node affinity: the node's labels (and name) must satisfy both.

use super::{FilterInput, reject_if};
use crate::decision::Reason;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let selected = input.demand.selects(&input.offer.labels, &input.node.name);
    reject_if(!selected, Reason::Selector)
}
