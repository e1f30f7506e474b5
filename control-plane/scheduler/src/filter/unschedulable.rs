//! A cordoned node accepts only pods that tolerate the `unschedulable` taint.

use super::{FilterInput, reject_if};
use crate::decision::Reason;

const TAINT: &str = "node.kubernetes.io/unschedulable";

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let cordoned = input.offer.unschedulable && !input.demand.tolerates(TAINT, "", "NoSchedule");
    reject_if(cordoned, Reason::Unschedulable)
}
