//! A scheduler profile: how pods with one scheduler name are placed. Names follow kube-scheduler's configuration.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use xebec_model::fit::{PodRequirements, SpreadConstraint};

/// A filter or preemption plugin that can be disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Plugin {
    /// Excludes cordoned nodes.
    NodeUnschedulable,
    /// Honors `spec.nodeName`.
    NodeName,
    /// Excludes nodes with untolerated taints.
    TaintToleration,
    /// Node selectors and required node affinity.
    NodeAffinity,
    /// Excludes nodes with conflicting host ports.
    NodePorts,
    /// Excludes nodes without enough free resources.
    NodeResourcesFit,
    /// Required topology spread constraints.
    PodTopologySpread,
    /// Required affinity and anti-affinity between pods.
    InterPodAffinity,
    /// Preempts lower-priority pods.
    DefaultPreemption,
}

/// The weight of each score plugin. Zero disables it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Weights {
    /// Untolerated PreferNoSchedule taints.
    pub taint_toleration: i64,
    /// Preferred node affinity.
    pub node_affinity: i64,
    /// The node's free or allocated resources.
    pub node_resources_fit: i64,
    /// Even utilization across resources.
    pub node_resources_balanced_allocation: i64,
    /// Whether the node already has the pod's images.
    pub image_locality: i64,
    /// Spreading of similar pods. It counts double: losing a node should cost a workload as few pods as possible, which
    /// matters more than filling nodes evenly.
    pub pod_topology_spread: i64,
    /// Preferred affinity and anti-affinity between pods.
    pub inter_pod_affinity: i64,
}

impl Default for Weights {
    fn default() -> Self {
        Self {
            taint_toleration: 3,
            node_affinity: 2,
            node_resources_fit: 1,
            node_resources_balanced_allocation: 1,
            image_locality: 1,
            pod_topology_spread: 2,
            inter_pod_affinity: 2,
        }
    }
}

/// How nodes are scored by resource utilization.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScoringStrategy {
    /// Prefers nodes with the most free resources.
    #[default]
    LeastAllocated,
    /// Prefers nodes with the least free resources, so that others stay empty.
    MostAllocated,
    /// A curve of (utilization, score) points, both in parts per 10,000.
    RequestedToCapacityRatio(Vec<(i64, i64)>),
}

/// The settings of one scheduler name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Profile {
    /// The disabled filter and preemption plugins.
    pub off: BTreeSet<Plugin>,
    pub weights: Weights,
    pub strategy: ScoringStrategy,
    /// The scored resources, with weights. Empty means CPU and memory with equal weight.
    pub scored_resources: Vec<(String, i64)>,
    /// The resources whose utilization should be balanced. Empty means CPU and memory.
    pub balanced_resources: Vec<String>,
    /// Resources that the fit check ignores: full names, or prefixes ending in `/`.
    pub ignored_resources: Vec<String>,
    /// Spread constraints for pods that have none. `None` prefers spreading across nodes and zones.
    pub default_constraints: Option<Vec<SpreadConstraint>>,
    /// Node affinity that is added to every pod.
    pub added_affinity: Option<Box<PodRequirements>>,
    /// The score for placing a pod near an existing pod whose required affinity matches it.
    pub hard_pod_affinity_weight: i64,
    /// Whether to ignore the preferred terms of existing pods when the incoming pod has none.
    pub ignores_preferred_terms: bool,
    /// How many nodes preemption evaluates: a percentage, and an absolute minimum.
    pub min_candidate_nodes: (usize, usize),
}

impl Default for Profile {
    fn default() -> Self {
        Self {
            off: BTreeSet::new(),
            weights: Weights::default(),
            strategy: ScoringStrategy::default(),
            scored_resources: Vec::new(),
            balanced_resources: Vec::new(),
            ignored_resources: Vec::new(),
            default_constraints: None,
            added_affinity: None,
            hard_pod_affinity_weight: 1,
            ignores_preferred_terms: false,
            // In a large cluster, the first 100 candidates contain enough good ones.
            min_candidate_nodes: (0, 100),
        }
    }
}

impl Profile {
    /// Returns the profile that is used when nothing is configured.
    pub fn standard() -> &'static Arc<Self> {
        static STANDARD: LazyLock<Arc<Profile>> = LazyLock::new(Arc::default);
        &STANDARD
    }

    /// Returns a bin-packing profile. Default spreading is off, because it would work against packing.
    pub fn bin_packing() -> Self {
        Self {
            strategy: ScoringStrategy::MostAllocated,
            weights: Weights { node_resources_fit: 3, ..Weights::default() },
            default_constraints: Some(Vec::new()),
            ..Self::default()
        }
    }

    /// Returns the profile for a bare scoring strategy name.
    pub(super) fn from_strategy_name(strategy: &str) -> Option<Self> {
        match strategy.trim() {
            "LeastAllocated" => Some(Self::default()),
            "MostAllocated" => Some(Self::bin_packing()),
            _ => None,
        }
    }

    /// Whether the fit check ignores `resource`.
    pub fn ignores(&self, resource: &str) -> bool {
        let matches = |ignored: &String| {
            resource == ignored || (ignored.ends_with('/') && resource.starts_with(ignored.as_str()))
        };
        self.ignored_resources.iter().any(matches)
    }

    /// Returns how many nodes preemption evaluates, out of a total of `nodes`.
    pub fn candidate_nodes(&self, nodes: usize) -> usize {
        let (percentage, min) = self.min_candidate_nodes;
        (nodes * percentage / 100).max(min).max(1)
    }
}
