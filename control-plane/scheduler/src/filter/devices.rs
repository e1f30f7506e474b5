//! A pod goes where the devices that it claims can be had: those that its claims have, or some for those that have none yet.

use xebec_api::fit::{DeviceNeed, Found};

use super::Question;
use crate::decision::Reason;

pub(super) fn check(question: &Question<'_>) -> Vec<Reason> {
    question.demand.devices.iter().find_map(|need| objection(need, question)).into_iter().collect()
}

fn objection(need: &DeviceNeed, question: &Question<'_>) -> Option<Reason> {
    let (name, labels) = (&question.node.name, &question.offer.labels);
    match need {
        DeviceNeed::Reach(terms) => {
            let is_reached = terms.iter().any(|term| term.matches(labels, name));
            (!is_reached).then_some(Reason::DevicesElsewhere)
        }
        DeviceNeed::Searched(search) => match search.on(name) {
            Some(Found::Free) => None,
            Some(Found::Unknown) => Some(Reason::DevicesUnknown),
            None => Some(Reason::NoDevices),
        },
        DeviceNeed::Free { nodes, .. } if nodes.binary_search(name).is_ok() => None,
        DeviceNeed::Free { unknown, .. } if unknown.binary_search(name).is_ok() => Some(Reason::DevicesUnknown),
        DeviceNeed::Free { .. } => Some(Reason::NoDevices),
    }
}
