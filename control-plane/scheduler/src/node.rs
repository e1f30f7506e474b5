//! The scheduler's view of one node: its attributes, and the resources that its pods use.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1;
use xebec_model::fit::images::ImageKey;
use xebec_model::fit::{HostPort, PodRequirements, Resources};
use xebec_model::node::{NodeInfo, Readiness};
use xebec_model::{Meta, StringMap};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taint {
    pub key: String,
    /// Empty if the taint has no value.
    pub value: String,
    /// `NoSchedule`, `NoExecute` or `PreferNoSchedule`.
    pub effect: String,
}

/// The fields of a Node object that matter for scheduling.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeAttributes {
    /// The total resources available to pods.
    pub allocatable: Resources,
    pub labels: StringMap,
    /// The `NoSchedule` and `NoExecute` taints.
    pub taints: Vec<Taint>,
    /// The `PreferNoSchedule` taints.
    pub soft_taints: Vec<Taint>,
    /// Whether the `Ready` condition is True.
    pub ready: bool,
    /// Whether the node is cordoned.
    pub unschedulable: bool,
    /// Whether the node has a directory for local-path volumes.
    pub has_local_path: bool,
    /// Whether the node supports user namespaces.
    pub user_namespaces: bool,
}

impl NodeAttributes {
    /// Builds the attributes from a node's labels and parsed info.
    pub fn new(labels: &StringMap, node: &NodeInfo) -> Self {
        let taint = |taint: &v1::Taint| Taint {
            key: taint.key.clone(),
            value: taint.value.clone().unwrap_or_default(),
            effect: taint.effect.clone(),
        };
        let (soft_taints, taints) = node.taints.iter().map(taint).partition(|taint| taint.effect == "PreferNoSchedule");
        Self {
            allocatable: node.allocatable.clone(),
            labels: labels.clone(),
            taints,
            soft_taints,
            ready: node.readiness == Readiness::Ready,
            unschedulable: node.unschedulable,
            has_local_path: node.local_path.is_some(),
            user_namespaces: node.user_namespaces,
        }
    }
}

/// The resources and ports that one scheduled pod uses on its node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PodFootprint {
    requests: Resources,
    assumed: (i64, i64),
    host_ports: Box<[HostPort]>,
    /// The pod's spreading group; `None` for a terminating pod.
    group: Option<u64>,
}

impl PodFootprint {
    /// A terminating pod still holds its resources and ports, but is left out of scoring, because it will be removed
    /// while the new pod runs.
    pub(crate) fn of(meta: &Meta, demand: &PodRequirements) -> Self {
        let assumed = demand.requests.with_scoring_defaults();
        let is_live = meta.deletion_timestamp.is_none();
        Self {
            requests: demand.requests.clone(),
            assumed: if is_live { (assumed.milli_cpu, assumed.memory) } else { (0, 0) },
            host_ports: demand.host_ports.clone(),
            group: is_live.then_some(demand.group),
        }
    }
}

/// A node and its current usage.
#[derive(Clone, Debug)]
pub struct NodeState {
    pub name: Arc<str>,
    /// `None` while pods are bound to the node but no Node object exists.
    pub offer: Option<Arc<NodeAttributes>>,
    /// The images on the node, sorted, with their sizes.
    pub images: Box<[(ImageKey, i64)]>,
    /// The total requests of its pods.
    pub requested: Resources,
    /// The requested millicores and bytes of memory for scoring, with default amounts for pods that request none.
    pub assumed: (i64, i64),
    /// The host ports in use.
    pub host_ports: Vec<HostPort>,
    /// The number of pods in each spreading group.
    pub groups: BTreeMap<u64, u32>,
    /// A bit filter over `groups`. Most groups are absent from most nodes, and this rules them out without a map
    /// lookup.
    group_bits: u128,
}

fn bit_of(group: u64) -> u128 {
    1 << (group % u64::from(u128::BITS))
}

impl NodeState {
    pub(crate) fn new(name: Arc<str>) -> Self {
        Self {
            name,
            offer: None,
            images: Box::default(),
            requested: Resources::default(),
            assumed: (0, 0),
            host_ports: Vec::new(),
            groups: BTreeMap::new(),
            group_bits: 0,
        }
    }

    pub(crate) fn add(&mut self, usage: &PodFootprint) {
        self.requested.add(&usage.requests);
        self.assumed = (self.assumed.0.saturating_add(usage.assumed.0), self.assumed.1.saturating_add(usage.assumed.1));
        self.host_ports.extend(usage.host_ports.iter().cloned());
        if let Some(group) = usage.group {
            *self.groups.entry(group).or_default() += 1;
            self.group_bits |= bit_of(group);
        }
    }

    pub(crate) fn remove(&mut self, usage: &PodFootprint) {
        self.requested.subtract(&usage.requests);
        self.assumed = (self.assumed.0.saturating_sub(usage.assumed.0), self.assumed.1.saturating_sub(usage.assumed.1));
        for port in &usage.host_ports {
            if let Some(index) = self.host_ports.iter().position(|taken| taken == port) {
                self.host_ports.swap_remove(index);
            }
        }
        let Some(group) = usage.group else { return };
        let remaining = self.groups.get(&group).copied().unwrap_or(0).saturating_sub(1);
        if remaining == 0 {
            self.groups.remove(&group);
            self.group_bits = self.groups.keys().fold(0, |bits, group| bits | bit_of(*group));
        } else {
            self.groups.insert(group, remaining);
        }
    }

    /// Whether no pod is bound to the node.
    pub(crate) fn is_empty(&self) -> bool {
        self.requested.pods == 0
    }

    /// Returns the number of pods of a spreading group on this node.
    pub fn in_group(&self, group: u64) -> u32 {
        if self.group_bits & bit_of(group) == 0 { 0 } else { self.groups.get(&group).copied().unwrap_or(0) }
    }
}
