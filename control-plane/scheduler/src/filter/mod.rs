//! The filters that decide whether a pod may run on a node, one per file. A new filter needs a file here and an entry
//! in `FILTERS`.

mod added_affinity;
mod devices;
mod host_ports;
mod node_name;
mod node_ready;
mod node_selector;
mod resources;
mod taints;
mod unschedulable;
mod user_namespaces;
mod volumes;

use std::sync::Arc;

pub(crate) use taints::untolerated;
pub(crate) use volumes::free_volume;
use xebec_model::fit::PodRequirements;

pub use crate::compat::deprecated_filter_aliases::*;
use crate::decision::Reason;
use crate::node::{NodeAttributes, NodeState};
use crate::profiles::{Plugin, Profile};

/// The input of a filter: a pod, and a node whose Node object exists.
pub struct FilterInput<'a> {
    /// The pod's requirements.
    pub demand: &'a PodRequirements,
    /// The node and its current usage.
    pub node: &'a NodeState,
    /// The node's attributes.
    pub offer: &'a NodeAttributes,
    /// The scheduler profile that configures the filters.
    pub profile: &'a Profile,
    /// Whether to assume that other pods have released the pod's `ReadWriteOncePod` claims, as in a preemption trial.
    pub claims_are_free: bool,
}

/// A filter returns the reasons why the pod does not fit; empty if it fits.
pub type Filter = fn(&FilterInput<'_>) -> Vec<Reason>;

/// The filters, cheap and selective ones first, each with the plugin name by which a profile can disable it. The first
/// that fails supplies the reasons.
const FILTERS: &[(Option<Plugin>, Filter)] = &[
    (Some(Plugin::NodeUnschedulable), unschedulable::check),
    (Some(Plugin::NodeName), node_name::check),
    (None, node_ready::check),
    (Some(Plugin::TaintToleration), taints::check),
    (Some(Plugin::NodeAffinity), node_selector::check),
    (None, user_namespaces::check),
    (None, volumes::check),
    (None, devices::check),
    (Some(Plugin::NodePorts), host_ports::check),
    (Some(Plugin::NodeResourcesFit), resources::check),
];

/// The filters that a profile enables.
#[derive(Default)]
pub(crate) struct Filters {
    pub(crate) profile: Arc<Profile>,
    filters: Vec<Filter>,
}

impl Filters {
    pub(crate) fn new(profile: Arc<Profile>) -> Self {
        let is_on = |plugin: Plugin| !profile.off.contains(&plugin);
        let enabled = FILTERS.iter().filter(|(plugin, _)| plugin.is_none_or(is_on)).map(|(_, filter)| *filter);
        // Runs first; otherwise pods would wait for room on nodes that they can never use.
        let has_added_affinity = profile.added_affinity.is_some() && is_on(Plugin::NodeAffinity);
        let filters =
            has_added_affinity.then_some(added_affinity::check as Filter).into_iter().chain(enabled).collect();
        Self { profile, filters }
    }

    /// Whether all filters pass.
    pub(crate) fn fits(&self, demand: &PodRequirements, node: &NodeState) -> bool {
        node.offer.as_ref().is_some_and(|attributes| {
            let input = FilterInput { demand, node, offer: attributes, profile: &self.profile, claims_are_free: false };
            self.filters.iter().all(|filter| filter(&input).is_empty())
        })
    }

    /// Returns the reasons of the first filter that fails.
    pub(crate) fn reasons(&self, demand: &PodRequirements, node: &NodeState) -> Vec<Reason> {
        self.reasons_if(demand, node, false)
    }

    /// Like [`Self::reasons`], optionally assuming that the pod's `ReadWriteOncePod` claims are free.
    pub(crate) fn reasons_if(&self, demand: &PodRequirements, node: &NodeState, claims_are_free: bool) -> Vec<Reason> {
        let Some(attributes) = &node.offer else { return Vec::new() };
        let input = FilterInput { demand, node, offer: attributes, profile: &self.profile, claims_are_free };
        self.filters.iter().map(|filter| filter(&input)).find(|reasons| !reasons.is_empty()).unwrap_or_default()
    }

    /// Whether the pod requests more than the node's allocatable resources, so that it would not fit even on the empty
    /// node.
    pub(crate) fn is_too_large(&self, demand: &PodRequirements, attributes: &NodeAttributes) -> bool {
        let is_enabled = !self.profile.off.contains(&Plugin::NodeResourcesFit);
        is_enabled && resources::is_too_large(demand, attributes, &self.profile)
    }
}

/// Returns the reasons why a pod does not fit on a node under this profile.
pub fn reasons(demand: &PodRequirements, node: &NodeState, profile: &Arc<Profile>) -> Vec<Reason> {
    Filters::new(profile.clone()).reasons(demand, node)
}

/// Returns `reason` if `is_rejected` holds, and otherwise no reasons.
fn reject_if(is_rejected: bool, reason: Reason) -> Vec<Reason> {
    if is_rejected { vec![reason] } else { Vec::new() }
}
