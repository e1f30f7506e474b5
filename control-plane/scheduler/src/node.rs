//! One node as the scheduler sees it: what it offers, and what its pods have taken.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1;
use xebec_api::fit::images::ImageKey;
use xebec_api::fit::{Demand, HostPort, Resources};
use xebec_api::node::{NodeFacts, Readiness};
use xebec_api::{Meta, StringMap};

/// A taint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taint {
    /// The taint's key.
    pub key: String,
    /// Its value, empty if none.
    pub value: String,
    /// `NoSchedule`, `NoExecute` or `PreferNoSchedule`.
    pub effect: String,
}

/// What a Node object says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Offer {
    /// What pods may take in total.
    pub allocatable: Resources,
    /// The node's labels.
    pub labels: StringMap,
    /// Taints that keep pods away.
    pub taints: Vec<Taint>,
    /// Taints that would rather keep them away.
    pub soft_taints: Vec<Taint>,
    /// Whether condition Ready is True.
    pub ready: bool,
    /// Whether it is cordoned.
    pub unschedulable: bool,
    /// Whether it keeps directories that are made for claims.
    pub keeps_local_path: bool,
    /// Whether it can give pods users of their own.
    pub user_namespaces: bool,
}

impl Offer {
    /// What the node of these labels offers.
    pub fn new(labels: &StringMap, node: &NodeFacts) -> Self {
        let taint = |taint: &v1::Taint| Taint {
            key: taint.key.clone(),
            value: taint.value.clone().unwrap_or_default(),
            effect: taint.effect.clone(),
        };
        let (soft_taints, taints) = node.taints.iter().map(taint).partition(|one| one.effect == "PreferNoSchedule");
        Self {
            allocatable: node.allocatable.clone(),
            labels: labels.clone(),
            taints,
            soft_taints,
            ready: node.readiness == Readiness::Ready,
            unschedulable: node.unschedulable,
            keeps_local_path: node.local_path.is_some(),
            user_namespaces: node.user_namespaces,
        }
    }
}

/// What one placed pod takes of its node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Usage {
    requests: Resources,
    assumed: (i64, i64),
    host_ports: Box<[HostPort]>,
    /// `None` for a terminating pod.
    group: Option<u64>,
}

impl Usage {
    /// A terminating pod still holds its resources and ports, but counts in no score: it will be gone while a new pod runs.
    pub(crate) fn of(meta: &Meta, demand: &Demand) -> Self {
        let assumed = demand.requests.assumed();
        let stays = meta.deletion_timestamp.is_none();
        Self {
            requests: demand.requests.clone(),
            assumed: if stays { (assumed.milli_cpu, assumed.memory) } else { (0, 0) },
            host_ports: demand.host_ports.clone(),
            group: stays.then_some(demand.group),
        }
    }
}

/// A node and what is taken of it.
#[derive(Clone, Debug)]
pub struct NodeState {
    /// The node's name.
    pub name: Arc<str>,
    /// What it offers; `None` while pods are bound to it but no Node object exists.
    pub offer: Option<Arc<Offer>>,
    /// The images that it has, in order, with their sizes.
    pub images: Box<[(ImageKey, i64)]>,
    /// What its pods have requested.
    pub requested: Resources,
    /// Milli cpu and bytes of memory requested, with assumed amounts for pods that request none: for scoring.
    pub assumed: (i64, i64),
    /// Host ports taken.
    pub host_ports: Vec<HostPort>,
    /// Pods of each spreading group.
    pub groups: BTreeMap<u64, u32>,
    /// A bit for each of them. Most groups are not on most nodes, and this says so without a look elsewhere in memory.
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

    pub(crate) fn add(&mut self, usage: &Usage) {
        self.requested.add(&usage.requests);
        self.assumed = (self.assumed.0.saturating_add(usage.assumed.0), self.assumed.1.saturating_add(usage.assumed.1));
        self.host_ports.extend(usage.host_ports.iter().cloned());
        if let Some(group) = usage.group {
            *self.groups.entry(group).or_default() += 1;
            self.group_bits |= bit_of(group);
        }
    }

    pub(crate) fn remove(&mut self, usage: &Usage) {
        self.requested.subtract(&usage.requests);
        self.assumed = (self.assumed.0.saturating_sub(usage.assumed.0), self.assumed.1.saturating_sub(usage.assumed.1));
        for port in &usage.host_ports {
            if let Some(at) = self.host_ports.iter().position(|taken| taken == port) {
                self.host_ports.swap_remove(at);
            }
        }
        let Some(group) = usage.group else { return };
        let left = self.groups.get(&group).copied().unwrap_or(0).saturating_sub(1);
        if left == 0 {
            self.groups.remove(&group);
            self.group_bits = self.groups.keys().fold(0, |bits, group| bits | bit_of(*group));
        } else {
            self.groups.insert(group, left);
        }
    }

    /// Whether no pod is bound to it.
    pub(crate) fn is_empty(&self) -> bool {
        self.requested.pods == 0
    }

    /// Pods of a spreading group on this node.
    pub fn in_group(&self, group: u64) -> u32 {
        if self.group_bits & bit_of(group) == 0 { 0 } else { self.groups.get(&group).copied().unwrap_or(0) }
    }
}
