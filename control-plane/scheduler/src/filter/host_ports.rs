//! A host port can be used only once per node, address and protocol.

use super::{FilterInput, reject_if};
use crate::decision::Reason;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let taken = &input.node.host_ports;
    let conflict = input.demand.host_ports.iter().any(|requested| taken.iter().any(|port| port.conflicts(requested)));
    reject_if(conflict, Reason::HostPorts)
}
