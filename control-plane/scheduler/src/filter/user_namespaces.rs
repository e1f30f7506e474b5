//! A pod with `hostUsers: false` needs a node that supports user namespaces. Any other node would reject it or, on an
//! older release, run it in the host's user namespace.

use super::{FilterInput, reject_if};
use crate::decision::Reason;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    reject_if(input.demand.own_users && !input.offer.user_namespaces, Reason::NoOwnUsers)
}
