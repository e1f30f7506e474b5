//! Parses plugin arguments.

use k8s_openapi::api::core::v1::{Affinity, NodeAffinity, Pod, PodSpec, TopologySpreadConstraint};
use xebec_model::fit::PodRequirements;
use xebec_model::pod::PodValidator;

use super::config_value::{ConfigValue, NO_EFFECT};
use super::{Profile, ScoringStrategy};

/// Applies the `pluginConfig` field of a profile.
pub(super) fn read(profile: &ConfigValue<'_>, into: &mut Profile) {
    for config in profile.list("pluginConfig") {
        config.allow_fields(&["name", "args"]);
        let Some(args) = config.field("args") else { continue };
        match config.text("name").unwrap_or_default() {
            "DefaultPreemption" => default_preemption(&args, into),
            "InterPodAffinity" => inter_pod_affinity(&args, into),
            "NodeAffinity" => node_affinity(&args, into),
            "NodeResourcesBalancedAllocation" => {
                args.allow_fields(&["resources"]);
                into.balanced_resources = resources(&args, 1).into_iter().map(|(name, _)| name).collect();
            }
            "NodeResourcesFit" => node_resources_fit(&args, into),
            "PodTopologySpread" => pod_topology_spread(&args, into),
            _ => args.warn(NO_EFFECT),
        }
    }
}

fn default_preemption(args: &ConfigValue<'_>, into: &mut Profile) {
    args.allow_fields(&["minCandidateNodesPercentage", "minCandidateNodesAbsolute"]);
    let number = |name: &str, max: i64| args.number(name, 0..=max).and_then(|number| usize::try_from(number).ok());
    let percentage = number("minCandidateNodesPercentage", 100).unwrap_or(10);
    into.min_candidate_nodes = (percentage, number("minCandidateNodesAbsolute", i32::MAX.into()).unwrap_or(100));
}

fn inter_pod_affinity(args: &ConfigValue<'_>, into: &mut Profile) {
    args.allow_fields(&["hardPodAffinityWeight", "ignorePreferredTermsOfExistingPods"]);
    into.hard_pod_affinity_weight = args.number("hardPodAffinityWeight", 0..=100).unwrap_or(1);
    into.ignores_preferred_terms = args.is_true("ignorePreferredTermsOfExistingPods");
}

fn node_affinity(args: &ConfigValue<'_>, into: &mut Profile) {
    args.allow_fields(&["addedAffinity"]);
    let Some(added) = args.field("addedAffinity") else { return };
    let added: Option<NodeAffinity> = added.typed("NodeAffinity", PodValidator::node_affinity);
    into.added_affinity = added.map(|added| {
        let affinity = Affinity { node_affinity: Some(added), ..Affinity::default() };
        Box::new(requirements_of(PodSpec { affinity: Some(affinity), ..PodSpec::default() }))
    });
}

/// Returns the scheduling requirements of a pod with this spec.
fn requirements_of(spec: PodSpec) -> PodRequirements {
    PodRequirements::from_pod(&Pod { spec: Some(spec), ..Pod::default() })
}

fn node_resources_fit(args: &ConfigValue<'_>, into: &mut Profile) {
    args.allow_fields(&["ignoredResources", "ignoredResourceGroups", "scoringStrategy"]);
    into.ignored_resources = ignored(args);
    let Some(strategy) = args.field("scoringStrategy") else { return };
    strategy.allow_fields(&["type", "resources", "requestedToCapacityRatio"]);
    into.scored_resources = resources(&strategy, 100);
    into.strategy = match strategy.one_of("type", &["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"]) {
        Some("RequestedToCapacityRatio") => ScoringStrategy::RequestedToCapacityRatio(shape(&strategy)),
        Some("MostAllocated") => ScoringStrategy::MostAllocated,
        _ => ScoringStrategy::LeastAllocated,
    };
    let has_shape = matches!(into.strategy, ScoringStrategy::RequestedToCapacityRatio(_));
    if let Some(ratio) = strategy.field("requestedToCapacityRatio").filter(|_| !has_shape) {
        ratio.warn(NO_EFFECT);
    }
}

fn ignored(args: &ConfigValue<'_>) -> Vec<String> {
    let mut ignored = args.texts("ignoredResources");
    if ignored.iter().any(|name| !name.contains('/')) {
        args.warn("ignoredResources: only extended resources such as example.com/gpu can be ignored");
    }
    ignored.retain(|name| name.contains('/'));
    let groups = args.texts("ignoredResourceGroups").into_iter().map(|group| format!("{group}/"));
    ignored.into_iter().map(str::to_owned).chain(groups).collect()
}

/// Parses a list of resources with weights of at most `max`.
fn resources(plugin_args: &ConfigValue<'_>, max: i64) -> Vec<(String, i64)> {
    let read = |resource: ConfigValue<'_>| {
        resource.allow_fields(&["name", "weight"]);
        resource.require("name");
        let weight = resource.number("weight", 0..=max).filter(|weight| *weight > 0);
        Some((resource.text("name")?.to_owned(), weight.unwrap_or(1)))
    };
    plugin_args.list("resources").into_iter().filter_map(read).collect()
}

/// Parses the shape points, converting utilization (0 to 100) and score (0 to 10) to parts per 10,000.
fn shape(strategy: &ConfigValue<'_>) -> Vec<(i64, i64)> {
    let mut points: Vec<(i64, i64)> = Vec::new();
    if let Some(ratio) = strategy.field("requestedToCapacityRatio") {
        ratio.allow_fields(&["shape"]);
        for point in ratio.list("shape") {
            point.allow_fields(&["utilization", "score"]);
            let utilization = 100 * point.number("utilization", 0..=100).unwrap_or(0);
            if points.last().is_none_or(|(before, _)| *before < utilization) {
                points.push((utilization, 1000 * point.number("score", 0..=10).unwrap_or(0)));
            } else {
                point.warn("point is ignored: utilization must be strictly increasing");
            }
        }
    }
    if points.is_empty() {
        strategy.warn("requestedToCapacityRatio.shape must have at least one point; all nodes get the same score");
    }
    points
}

fn pod_topology_spread(args: &ConfigValue<'_>, into: &mut Profile) {
    args.allow_fields(&["defaultConstraints", "defaultingType"]);
    let constraints = args.list("defaultConstraints");
    if args.one_of("defaultingType", &["List", "System"]) != Some("List") {
        if !constraints.is_empty() {
            args.warn("defaultConstraints: ignored unless defaultingType is List");
        }
        return;
    }
    let constraints: Vec<TopologySpreadConstraint> = constraints.iter().filter_map(default_constraint).collect();
    let spec = PodSpec { topology_spread_constraints: Some(constraints), ..PodSpec::default() };
    into.default_constraints = Some(requirements_of(spec).pod_rules.map(|rules| rules.spread).unwrap_or_default());
}

/// Parses a default constraint. Its selector is derived from each pod.
fn default_constraint(part: &ConfigValue<'_>) -> Option<TopologySpreadConstraint> {
    for field in ["labelSelector", "matchLabelKeys"] {
        if let Some(field) = part.field(field) {
            field.warn(
                "field has no effect: pods are spread among the pods of their Services, or those with the \
                 same labels",
            );
        }
    }
    part.typed("TopologySpreadConstraint", PodValidator::topology_spread)
}
