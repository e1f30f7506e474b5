use std::collections::BTreeSet;

use serde_json::json;
use xebec_kinds::ApiPodValidator;
use xebec_model::kinds::CONFIG_MAP;

use super::*;

/// Returns the profiles and warnings for a configuration.
fn document(text: &str) -> (BTreeMap<String, Arc<Profile>>, Vec<String>) {
    let metadata = json!({"namespace": NAMESPACE, "name": NAME});
    let map = json!({"metadata": metadata, "data": {"config.yaml": text, "packer": "MostAllocated"}});
    (read(&map, &ApiPodValidator), config_warnings(&CONFIG_MAP, &map, &ApiPodValidator))
}

fn parse_profile(lines: &str) -> (Profile, Vec<String>) {
    let (profiles, warnings) = document(&format!(
        "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\nprofiles:\n- {}",
        lines.trim().replace('\n', "\n  ")
    ));
    let prefix = "data[config.yaml].profiles[0]";
    ((*profiles["default-scheduler"]).clone(), warnings.iter().map(|warning| warning.replace(prefix, "")).collect())
}

#[test]
fn unknown_strategy_warns_and_uses_default() {
    let metadata = json!({"namespace": NAMESPACE, "name": NAME});
    let map = json!({"metadata": metadata, "data": {"packer": "MostAllocated", "odd": "Packed"}});
    let known = [("odd", Profile::default()), ("packer", Profile::bin_packing())];
    assert_eq!(
        read(&map, &ApiPodValidator),
        BTreeMap::from(known.map(|(name, profile)| (name.to_owned(), Arc::new(profile))))
    );
    let warnings = config_warnings(&CONFIG_MAP, &map, &ApiPodValidator);
    assert!(warnings.len() == 1 && warnings[0].starts_with("data.odd: must be"), "{warnings:?}");
    assert!(
        config_warnings(&CONFIG_MAP, &json!({"data": {"odd": "Packed"}}), &ApiPodValidator).is_empty(),
        "another ConfigMap"
    );
}

#[test]
fn ignored_fields_are_named_in_warnings() {
    let (profiles, warnings) = document(
        "apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
parallelism: 16
percentageOfNodesToScore: 50
leaderElection: {leaderElect: true}
clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}
extenders: [{urlPrefix: 'http://extender'}]
profiles:
- schedulerName: packer
  percentageOfNodesToScore: 50
  plugins: {permit: {enabled: [{name: Coscheduling}]}}
  pluginConfig: [{name: VolumeBinding, args: {bindTimeoutSeconds: 60}}]",
    );
    assert_eq!(*profiles["packer"], Profile::default());
    let at = |field: &str| format!("data[config.yaml].{field}: field has no effect");
    let mut expect: Vec<String> = [
        "clientConnection",
        "extenders",
        "leaderElection",
        "parallelism",
        "percentageOfNodesToScore",
        "profiles[0].percentageOfNodesToScore",
        "profiles[0].plugins.permit",
        "profiles[0].pluginConfig[0].args",
    ]
    .map(at)
    .into();
    expect.push("data[config.yaml].profiles[0]: packer is defined more than once; this definition is used".to_owned());
    assert_eq!(warnings, expect);
}

#[test]
fn profile_with_invalid_name_is_skipped() {
    let (profiles, warnings) = document(
        "apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles: [{schedulerName: 7}]",
    );
    assert_eq!(profiles.keys().collect::<Vec<_>>(), ["packer"]);
    assert_eq!(warnings, ["data[config.yaml].profiles[0].schedulerName: must be a string"]);
}

#[test]
fn invalid_document_is_ignored() {
    for text in ["kind: KubeSchedulerConfiguration", "profiles: [", "[]", "some text"] {
        let (profiles, warnings) = document(text);
        assert_eq!(profiles.keys().collect::<Vec<_>>(), ["packer"], "{text}");
        assert!(
            !warnings.is_empty() && warnings.iter().all(|warning| warning.starts_with("data[config.yaml]: ")),
            "{warnings:?}"
        );
    }
}

#[test]
fn extension_point_overrides_multi_point() {
    let (profile, warnings) = parse_profile(
        "plugins:
  multiPoint: {disabled: [{name: ImageLocality}, {name: NodePorts}], enabled: [{name: TaintToleration, weight: 7}]}
  filter: {enabled: [{name: NodePorts}], disabled: [{name: TaintToleration}]}
  preScore: {disabled: [{name: '*'}]}
  score: {disabled: [{name: '*'}], enabled: [{name: NodeAffinity}]}
  postFilter: {disabled: [{name: DefaultPreemption}]}",
    );
    assert_eq!(warnings, [""; 0]);
    assert_eq!(profile.off, BTreeSet::from([Plugin::TaintToleration, Plugin::DefaultPreemption]));
    let none = Weights {
        taint_toleration: 0,
        node_affinity: 1,
        node_resources_fit: 0,
        node_resources_balanced_allocation: 0,
        image_locality: 0,
        pod_topology_spread: 0,
        inter_pod_affinity: 0,
    };
    assert_eq!(profile.weights, none);
    let (profile, _) = parse_profile("plugins: {multiPoint: {enabled: [{name: TaintToleration, weight: 7}]}}");
    assert_eq!(profile.weights, Weights { taint_toleration: 7, ..Weights::default() });
}

#[test]
fn invalid_plugin_settings_warn() {
    let check = |plugins: &str, expect: &str| {
        let (profile, warnings) = parse_profile(&format!("plugins: {plugins}"));
        assert_eq!(warnings, [expect]);
        assert_eq!(profile, Profile::default());
    };
    check("{filter: {disabled: [{name: VolumeBinding}]}}", ".plugins: cannot be disabled: VolumeBinding");
    check(
        "{preScore: {disabled: [{name: ImageLocality}]}}",
        ".plugins: preScore has no effect by itself; disable the plugins in score",
    );
    check(
        "{postFilter: {enabled: [{name: Mine}]}}",
        ".plugins.postFilter.enabled[0].name: must be one of DefaultPreemption",
    );
    check("{score: {disabled: [{}]}}", ".plugins.score.disabled[0].name: must be set");
    check(
        "{multiPoint: {enabled: [{name: NodePorts, weight: heavy}]}}",
        ".plugins.multiPoint.enabled[0].weight: must be a whole number from 0 to 2147483647",
    );
}

#[test]
fn invalid_arguments_warn_and_are_ignored() {
    let check = |name: &str, args: &str, expect: &[&str]| {
        let (profile, warnings) = parse_profile(&format!("pluginConfig: [{{name: {name}, args: {args}}}]"));
        let warnings: Vec<String> =
            warnings.iter().map(|warning| warning.replace(".pluginConfig[0].args", "")).collect();
        assert_eq!(warnings, expect, "{args}");
        profile
    };
    let profile = check(
        "NodeResourcesFit",
        "{scoringStrategy: {type: Tetris, resources: [{name: cpu, weight: 101}]}, ignoredResources: [cpu]}",
        &[
            ": ignoredResources: only extended resources such as example.com/gpu can be ignored",
            ".scoringStrategy.resources[0].weight: must be a whole number from 0 to 100",
            ".scoringStrategy.type: must be one of LeastAllocated, MostAllocated, RequestedToCapacityRatio",
        ],
    );
    assert_eq!((profile.strategy, profile.ignored_resources), (ScoringStrategy::LeastAllocated, Vec::new()));
    let affinity = "{requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: []}, preferred: []}";
    let profile = check(
        "NodeAffinity",
        &format!("{{addedAffinity: {affinity}}}"),
        &[
            ".addedAffinity.preferred: field has no effect",
            ".addedAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms: Required value: \
             must have at least one node selector term",
        ],
    );
    assert_eq!(profile, Profile::default());
    let constraint = "{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway}";
    let profile = check(
        "PodTopologySpread",
        &format!("{{defaultConstraints: [{constraint}]}}"),
        &[": defaultConstraints: ignored unless defaultingType is List"],
    );
    assert_eq!(profile, Profile::default());
}
