//! Parses which plugins a profile enables or disables at each extension point, and their weights.

use std::collections::{BTreeMap, BTreeSet};

use super::config_value::ConfigValue;
use super::{Plugin, Profile, Weights};

/// The filter plugins.
const FILTERS: [(&str, Plugin); 8] = [
    ("InterPodAffinity", Plugin::InterPodAffinity),
    ("NodeAffinity", Plugin::NodeAffinity),
    ("NodeName", Plugin::NodeName),
    ("NodePorts", Plugin::NodePorts),
    ("NodeResourcesFit", Plugin::NodeResourcesFit),
    ("NodeUnschedulable", Plugin::NodeUnschedulable),
    ("PodTopologySpread", Plugin::PodTopologySpread),
    ("TaintToleration", Plugin::TaintToleration),
];

type WeightOf = fn(&mut Weights) -> &mut i64;

/// The score plugins.
const SCORES: [(&str, WeightOf); 7] = [
    ("ImageLocality", |weights| &mut weights.image_locality),
    ("InterPodAffinity", |weights| &mut weights.inter_pod_affinity),
    ("NodeAffinity", |weights| &mut weights.node_affinity),
    ("NodeResourcesBalancedAllocation", |weights| &mut weights.node_resources_balanced_allocation),
    ("NodeResourcesFit", |weights| &mut weights.node_resources_fit),
    ("PodTopologySpread", |weights| &mut weights.pod_topology_spread),
    ("TaintToleration", |weights| &mut weights.taint_toleration),
];

const PREEMPTION: &str = "DefaultPreemption";

/// Plugins that cannot be disabled: without them, pods would be bound to nodes where they cannot start, or not at all.
const REQUIRED_PLUGINS: [&str; 8] = [
    "DefaultBinder",
    "DynamicResources",
    "NodeVolumeLimits",
    "PrioritySort",
    "SchedulingGates",
    "VolumeBinding",
    "VolumeRestrictions",
    "VolumeZone",
];

/// The configuration of one extension point.
#[derive(Default)]
struct ExtensionPoint<'a> {
    /// The enabled plugins, with their weights.
    enabled: BTreeMap<&'a str, i64>,
    disabled: BTreeSet<&'a str>,
}

impl<'a> ExtensionPoint<'a> {
    fn read(plugins: &ConfigValue<'a>, name: &str, known: &[&str]) -> Self {
        let mut point = Self::default();
        let Some(part) = plugins.field(name) else { return point };
        part.allow_fields(&["enabled", "disabled"]);
        for plugin in part.list("enabled") {
            plugin.allow_fields(&["name", "weight"]);
            plugin.require("name");
            let weight = plugin.number("weight", 0..=i64::from(i32::MAX)).filter(|weight| *weight > 0);
            point.enabled.extend(plugin.one_of("name", known).map(|name| (name, weight.unwrap_or(1))));
        }
        for plugin in part.list("disabled") {
            plugin.allow_fields(&["name", "weight"]);
            plugin.require("name");
            point.disabled.extend(plugin.one_of("name", &[&["*"][..], known].concat()));
        }
        point
    }

    /// Returns a plugin's weight at this point: 0 if it is disabled, `None` if it is not mentioned.
    fn weight(&self, plugin: &str) -> Option<i64> {
        let is_disabled = self.disabled.contains(plugin) || self.disabled.contains("*");
        self.enabled.get(plugin).copied().or_else(|| is_disabled.then_some(0))
    }
}

/// Applies the `plugins` field of a profile.
pub(super) fn read(profile: &ConfigValue<'_>, into: &mut Profile) {
    let Some(plugins) = profile.field("plugins") else { return };
    plugins.allow_fields(&["multiPoint", "preFilter", "filter", "postFilter", "preScore", "score"]);
    let filters: Vec<&str> = FILTERS.into_iter().map(|(name, _)| name).chain(REQUIRED_PLUGINS).collect();
    let scores = SCORES.map(|(name, _)| name);
    let plugin_names: Vec<&str> = filters.iter().copied().chain(scores).chain([PREEMPTION]).collect();

    let multi_point = ExtensionPoint::read(&plugins, "multiPoint", &plugin_names);
    let filter = ExtensionPoint::read(&plugins, "filter", &filters);
    let score = ExtensionPoint::read(&plugins, "score", &scores);
    let post_filter = ExtensionPoint::read(&plugins, "postFilter", &[PREEMPTION]);
    // A specific extension point takes precedence over `multiPoint`.
    let weight = |point: &ExtensionPoint<'_>, name: &str| point.weight(name).or_else(|| multi_point.weight(name));

    let is_disabled = |(name, _): &(&str, Plugin)| weight(&filter, name) == Some(0);
    into.off.extend(FILTERS.into_iter().filter(is_disabled).map(|(_, plugin)| plugin));
    into.off.extend((weight(&post_filter, PREEMPTION) == Some(0)).then_some(Plugin::DefaultPreemption));
    for (name, weight_field) in SCORES {
        let slot = weight_field(&mut into.weights);
        *slot = weight(&score, name).unwrap_or(*slot);
    }

    let still_enabled: Vec<&str> =
        REQUIRED_PLUGINS.into_iter().filter(|name| weight(&filter, name) == Some(0)).collect();
    if !still_enabled.is_empty() {
        plugins.warn(format_args!("cannot be disabled: {}", still_enabled.join(", ")));
    }
    for (step, known, name, point) in
        [("preFilter", &filters[..], "filter", &filter), ("preScore", &scores[..], "score", &score)]
    {
        let disabled = ExtensionPoint::read(&plugins, step, known).disabled;
        if disabled.iter().any(|plugin| weight(point, plugin) != Some(0)) {
            plugins.warn(format_args!("{step} has no effect by itself; disable the plugins in {name}"));
        }
    }
}
