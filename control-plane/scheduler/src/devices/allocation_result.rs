//! Builds a claim's `status.allocation`: the devices for each request, the driver configuration, and the nodes that can
//! access them.

use k8s_openapi::api::core::v1::{NodeSelector, NodeSelectorRequirement, NodeSelectorTerm};
use k8s_openapi::api::resource::v1::{
    AllocationResult, DeviceAllocationConfiguration, DeviceAllocationResult, DeviceRequestAllocationResult,
};

use super::claim::{ClaimRequests, RequestOption};
use super::class::DeviceClasses;
use super::inventory::AccessibleFrom;
use super::search::Pick;
use crate::node::NodeState;

/// Builds the allocation result for these devices.
pub(super) fn allocation(
    claim_requests: &ClaimRequests,
    picks: &[Pick<'_>],
    classes: &DeviceClasses,
    node: &NodeState,
) -> AllocationResult {
    let results = picks.iter().map(|pick| DeviceRequestAllocationResult {
        admin_access: pick.choice.is_admin.then_some(true),
        device: pick.device.id.device.to_string(),
        driver: pick.device.id.driver.to_string(),
        pool: pick.device.id.pool.to_string(),
        request: pick.choice.name.clone(),
        ..DeviceRequestAllocationResult::default()
    });
    let config = configuration(claim_requests, picks, classes);
    AllocationResult {
        devices: Some(DeviceAllocationResult {
            config: Some(config).filter(|config| !config.is_empty()),
            results: Some(results.collect()),
        }),
        node_selector: node_selector(picks, node),
        ..AllocationResult::default()
    }
}

/// Returns the configuration of each class, once for all its requests, followed by the claim's own configuration for
/// the allocated requests.
fn configuration(
    claim_requests: &ClaimRequests,
    picks: &[Pick<'_>],
    classes: &DeviceClasses,
) -> Vec<DeviceAllocationConfiguration> {
    let mut choices: Vec<&RequestOption> = picks.iter().map(|pick| pick.choice).collect();
    choices.dedup_by(|left, other| left.name == other.name);
    let mut requests_by_class: Vec<(&str, Vec<String>)> = Vec::new();
    for choice in &choices {
        match requests_by_class.iter_mut().find(|(class, _)| *class == &*choice.class) {
            Some((_, requests)) => requests.push(choice.name.clone()),
            None => requests_by_class.push((&*choice.class, vec![choice.name.clone()])),
        }
    }
    let mut configs = Vec::new();
    for (class, requests) in requests_by_class {
        let config = classes.get(class).map_or(&[][..], |class| &class.config[..]);
        configs.extend(config.iter().map(|config| DeviceAllocationConfiguration {
            opaque: config.opaque.clone(),
            requests: Some(requests.clone()),
            source: "FromClass".to_owned(),
        }));
    }
    let is_allocated = |requests: Option<&[String]>| choices.iter().any(|choice| choice.is_among(requests));
    let claim_configs = claim_requests.config().iter().filter(|config| is_allocated(config.requests.as_deref()));
    configs.extend(claim_configs.map(|config| DeviceAllocationConfiguration {
        opaque: config.opaque.clone(),
        requests: config.requests.clone(),
        source: "FromClaim".to_owned(),
    }));
    configs
}

/// Returns the selector for the nodes that can access all these devices; `None` for all nodes.
fn node_selector(picks: &[Pick<'_>], node: &NodeState) -> Option<NodeSelector> {
    let mut common = NodeSelectorTerm::default();
    for pick in picks {
        match &*pick.device.accessible_from {
            AccessibleFrom::AllNodes => {}
            AccessibleFrom::Nodes(nodes, _) if nodes.node_selector_terms.len() == 1 => {
                narrow(&mut common, &nodes.node_selector_terms[0]);
            }
            // Selectors with alternative terms cannot be intersected, so the allocation is restricted to the chosen
            // node.
            AccessibleFrom::Node(_) | AccessibleFrom::Nodes(..) => return Some(single_node_selector(node)),
        }
    }
    (common != NodeSelectorTerm::default()).then(|| NodeSelector { node_selector_terms: vec![common] })
}

/// Adds the requirements of another term, skipping duplicates.
fn narrow(term: &mut NodeSelectorTerm, other: &NodeSelectorTerm) {
    let add = |to: &mut Option<Vec<NodeSelectorRequirement>>, from: &Option<Vec<NodeSelectorRequirement>>| {
        for requirement in from.iter().flatten() {
            let known = to.get_or_insert_default();
            if !known.contains(requirement) {
                known.push(requirement.clone());
            }
        }
    };
    add(&mut term.match_expressions, &other.match_expressions);
    add(&mut term.match_fields, &other.match_fields);
}

fn single_node_selector(node: &NodeState) -> NodeSelector {
    let name = NodeSelectorRequirement {
        key: "metadata.name".to_owned(),
        operator: "In".to_owned(),
        values: Some(vec![node.name.to_string()]),
    };
    let term = NodeSelectorTerm { match_fields: Some(vec![name]), ..NodeSelectorTerm::default() };
    NodeSelector { node_selector_terms: vec![term] }
}
