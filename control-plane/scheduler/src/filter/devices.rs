//! The node must have access to the devices of the pod's allocated claims, and free devices for its unallocated ones.

use xebec_model::fit::{DeviceAvailability, DeviceRequirement};

use super::FilterInput;
use crate::decision::Reason;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    input.demand.devices.iter().find_map(|requirement| check_requirement(requirement, input)).into_iter().collect()
}

fn check_requirement(requirement: &DeviceRequirement, input: &FilterInput<'_>) -> Option<Reason> {
    let (name, labels) = (&input.node.name, &input.offer.labels);
    match requirement {
        DeviceRequirement::Reach(terms) => {
            let is_accessible = terms.iter().any(|term| term.matches(labels, name));
            (!is_accessible).then_some(Reason::DevicesElsewhere)
        }
        DeviceRequirement::Searched(search) => match search.result_for(name) {
            Some(DeviceAvailability::Free) => None,
            Some(DeviceAvailability::Unknown) => Some(Reason::DevicesUnknown),
            None => Some(Reason::NoDevices),
        },
        DeviceRequirement::Free { nodes, .. } if nodes.binary_search(name).is_ok() => None,
        DeviceRequirement::Free { unknown, .. } if unknown.binary_search(name).is_ok() => Some(Reason::DevicesUnknown),
        DeviceRequirement::Free { .. } => Some(Reason::NoDevices),
    }
}
