//! A pod that names a node fits only that node.

use super::{FilterInput, reject_if};
use crate::decision::Reason;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let names_other_node = input.demand.node_name.as_deref().is_some_and(|name| name != &*input.node.name);
    reject_if(names_other_node, Reason::NodeName)
}
