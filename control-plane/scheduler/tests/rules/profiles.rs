//! The effect of each plugin switch and argument in a `KubeSchedulerConfiguration`: where a pod is placed without it
//! and with it.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_kinds::ApiPodValidator;
use xebec_model::Object;
use xebec_model::kinds::CONFIG_MAP;
use xebec_scheduler::profiles::{NAME, NAMESPACE, Profile, config_warnings, read};
use xebec_scheduler::{Candidate, Decision};

use crate::fixtures::{failure_message, node, pod, snapshot, with};

/// Parses a configuration for the default scheduler, and asserts that it is valid.
fn profile(config: &Value) -> Arc<Profile> {
    let document = json!({
        "apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration", "profiles": [config],
    });
    let metadata = json!({"namespace": NAMESPACE, "name": NAME});
    let map = json!({"metadata": metadata, "data": {"config.yaml": document.to_string()}});
    assert_eq!(config_warnings(&CONFIG_MAP, &map, &ApiPodValidator), [""; 0], "{config}");
    read(&map, &ApiPodValidator).remove("default-scheduler").unwrap()
}

struct Fixture {
    nodes: Vec<Object>,
    placed: Vec<Object>,
    new: Object,
}

impl Fixture {
    /// Returns a fixture with `n1` in zone a, `n2` in zone b, the existing pods, and a new pod with this spec.
    fn new(placed: &[Object], spec: Value) -> Fixture {
        let nodes = [("n1", "a"), ("n2", "b")].map(|(name, zone)| node(name, json!({"zone": zone}), json!({})));
        Fixture { nodes: nodes.into(), placed: placed.to_vec(), new: pod("new", "web", "", spec) }
    }

    fn change(mut self, index: usize, node: Value) -> Fixture {
        self.nodes[index] = with(&self.nodes[index], node);
        self
    }

    fn decide(&self, config: &Value) -> Decision {
        let profile = profile(config);
        let candidate = Candidate { profile: &profile, ..Candidate::new(&self.new).unwrap() };
        snapshot(&self.nodes, &self.placed).schedule(&[candidate]).remove(0)
    }

    /// Asserts the node that the pod is bound to or nominated for; empty if there is none.
    fn check(&self, config: &Value, expect: &str) {
        let node = match self.decide(config) {
            Decision::Bind { node } | Decision::Preempt { node, .. } => node.to_string(),
            Decision::Unfit { .. } | Decision::Wait => String::new(),
        };
        assert_eq!(node, expect, "{config}");
    }

    fn check_args(&self, plugin: &str, args: Value, by_default: &str, expect: &str) {
        self.check(&json!({}), by_default);
        self.check(&json!({"pluginConfig": [{"name": plugin, "args": args}]}), expect);
    }
}

fn disable(point: &str, plugin: &str) -> Value {
    json!({"plugins": {point: {"disabled": [{"name": plugin}]}}})
}

fn requesting(requests: Value) -> Value {
    json!({"containers": [{"name": "main", "resources": {"requests": requests}}]})
}

fn affinity(kind: &str, requiredness: &str, term: Value) -> Value {
    let rule = format!("{requiredness}DuringSchedulingIgnoredDuringExecution");
    json!({"affinity": {kind: {rule: term}}})
}

fn term(key: &str, app: &str) -> Value {
    json!({"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}})
}

#[test]
fn filters_can_be_turned_off() {
    let check = |plugin: &str, fixture: Fixture| {
        let fixture = Fixture { nodes: fixture.nodes[..1].to_vec(), ..fixture };
        fixture.check(&json!({}), "");
        fixture.check(&disable("filter", plugin), "n1");
        fixture.check(&disable("multiPoint", plugin), "n1");
    };
    let port = json!({"containers": [{"name": "main", "ports": [{"containerPort": 1, "hostPort": 80}]}]});
    let spread = json!({"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}}});
    let plain = |spec: Value| Fixture::new(&[], spec);
    check("NodeUnschedulable", plain(json!({})).change(0, json!({"spec": {"unschedulable": true}})));
    check("NodeName", plain(json!({"nodeName": "n2"})));
    let taints = json!({"spec": {"taints": [{"key": "own", "effect": "NoSchedule"}]}});
    check("TaintToleration", plain(json!({})).change(0, taints));
    check("NodeAffinity", plain(json!({"nodeSelector": {"zone": "b"}})));
    check("NodePorts", Fixture::new(&[pod("door", "door", "n1", port.clone())], port));
    check("NodeResourcesFit", plain(requesting(json!({"cpu": "5"}))));
    check("PodTopologySpread", plain(json!({"topologySpreadConstraints": [spread]})));
    check("InterPodAffinity", plain(affinity("podAffinity", "required", json!([term("zone", "db")]))));
}

/// Returns a pod that uses equal shares of a node's CPU and memory.
fn busy(on: &str) -> Object {
    pod("busy", "busy", on, requesting(json!({"cpu": "1", "memory": "2Gi"})))
}

/// A peer of the new pod is on `n1`, and `n2` has less free capacity.
fn peer_on_n1() -> Fixture {
    Fixture::new(&[pod("web", "web", "n1", json!({})), busy("n2")], json!({}))
}

/// `n1` has more free capacity overall, but its CPU and memory usage is unbalanced.
fn unbalanced_n1() -> Fixture {
    let cpu = pod("cpu", "cpu", "n1", requesting(json!({"cpu": "2"})));
    let both = pod("both", "both", "n2", requesting(json!({"cpu": "1200m", "memory": "2457Mi"})));
    Fixture::new(&[cpu, both], json!({}))
}

#[test]
fn scores_can_be_turned_off() {
    let check = |plugin: &str, fixture: Fixture| {
        fixture.check(&json!({}), "n2");
        fixture.check(&disable("score", plugin), "n1");
        fixture.check(&disable("multiPoint", plugin), "n1");
        fixture.check(&disable("score", "*"), "n1");
    };
    let taints = json!({"spec": {"taints": [{"key": "own", "effect": "PreferNoSchedule"}]}});
    check("TaintToleration", Fixture::new(&[], json!({})).change(0, taints));
    let zone = json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": ["b"]}]});
    let preferred = json!([{"weight": 1, "preference": zone}]);
    check("NodeAffinity", Fixture::new(&[], affinity("nodeAffinity", "preferred", preferred)));
    let preferred = json!([{"weight": 1, "podAffinityTerm": term("zone", "db")}]);
    check(
        "InterPodAffinity",
        Fixture::new(&[pod("db", "db", "n2", json!({}))], affinity("podAffinity", "preferred", preferred)),
    );
    check("PodTopologySpread", peer_on_n1());
    check("NodeResourcesFit", Fixture::new(&[busy("n1")], json!({})));
    check("NodeResourcesBalancedAllocation", unbalanced_n1());
    let image = json!({"names": ["docker.io/library/shop:1"], "sizeBytes": 900_000_000});
    let runs = json!({"containers": [{"name": "main", "image": "shop:1"}]});
    check("ImageLocality", Fixture::new(&[], runs).change(1, json!({"status": {"images": [image]}})));
}

#[test]
fn scores_have_weights() {
    let with_weights =
        |weight: u8| json!({"plugins": {"score": {"enabled": [{"name": "NodeResourcesFit", "weight": weight}]}}});
    peer_on_n1().check(&with_weights(1), "n2");
    peer_on_n1().check(&with_weights(50), "n1");
}

#[test]
fn no_pod_is_preempted_when_the_plugin_is_disabled() {
    let placed = pod("low", "low", "n1", requesting(json!({"cpu": "4"})));
    let mut spec = requesting(json!({"cpu": "3"}));
    spec["priority"] = json!(10);
    let fixture = Fixture { nodes: vec![node("n1", json!({}), json!({}))], ..Fixture::new(&[placed], spec) };
    fixture.check(&json!({}), "n1");
    let config = disable("postFilter", "DefaultPreemption");
    fixture.check(&config, "");
    assert_eq!(failure_message(&fixture.decide(&config)), "0/1 nodes are available: 1 Insufficient cpu.");
}

#[test]
fn min_candidate_nodes_limits_the_preemption_search() {
    let low = |on: &str, priority: i32| {
        let mut spec = requesting(json!({"cpu": "4"}));
        spec["priority"] = json!(priority);
        pod(&format!("on-{on}"), "low", on, spec)
    };
    let mut spec = requesting(json!({"cpu": "3"}));
    spec["priority"] = json!(10);
    let fixture = Fixture::new(&[low("n1", 5), low("n2", 1)], spec);
    let args = |percentage: u8| json!({"minCandidateNodesPercentage": percentage, "minCandidateNodesAbsolute": 1});
    fixture.check_args("DefaultPreemption", args(0), "n2", "n1");
    fixture.check_args("DefaultPreemption", args(100), "n2", "n2");
}

#[test]
fn scoring_strategy_and_resources_are_configurable() {
    let scored = |strategy: Value| json!({ "scoringStrategy": strategy });
    let fixture = Fixture::new(&[busy("n1")], json!({}));
    fixture.check_args("NodeResourcesFit", scored(json!({"type": "MostAllocated"})), "n2", "n1");
    let shape = |first: u8, last: u8| {
        let points = json!([{"utilization": 0, "score": first}, {"utilization": 100, "score": last}]);
        scored(json!({"type": "RequestedToCapacityRatio", "requestedToCapacityRatio": {"shape": points}}))
    };
    fixture.check_args("NodeResourcesFit", shape(0, 10), "n2", "n1");
    fixture.check_args("NodeResourcesFit", shape(10, 0), "n2", "n2");

    // With GPUs in use, n2 has fewer of them free, but more of everything else.
    let gpus = |count: &str| json!({"example.com/gpu": count});
    let trainer = pod("trainer", "trainer", "n2", requesting(gpus("2")));
    let mut fixture = Fixture::new(&[busy("n1"), trainer], requesting(gpus("1")));
    for index in 0..2 {
        fixture = fixture.change(index, json!({"status": {"allocatable": gpus("4")}}));
    }
    let resources = json!([{"name": "cpu", "weight": 1}, {"name": "example.com/gpu", "weight": 100}]);
    fixture.check_args(
        "NodeResourcesFit",
        scored(json!({"type": "LeastAllocated", "resources": resources})),
        "n2",
        "n1",
    );
    unbalanced_n1().check_args("NodeResourcesBalancedAllocation", json!({"resources": [{"name": "cpu"}]}), "n2", "n1");
}

#[test]
fn nodes_may_lack_ignored_resources() {
    let fixture = Fixture::new(&[], requesting(json!({"example.com/dongle": "1"})));
    fixture.check_args("NodeResourcesFit", json!({"ignoredResources": ["example.com/dongle"]}), "", "n1");
    fixture.check_args("NodeResourcesFit", json!({"ignoredResources": ["example.com/other"]}), "", "");
    fixture.check_args("NodeResourcesFit", json!({"ignoredResourceGroups": ["example.com"]}), "", "n1");
    fixture.check_args("NodeResourcesFit", json!({"ignoredResourceGroups": ["example"]}), "", "");
}

#[test]
fn default_spread_constraints_are_configurable() {
    let listed = |constraints: Value| json!({"defaultingType": "List", "defaultConstraints": constraints});
    peer_on_n1().check_args("PodTopologySpread", listed(json!([])), "n2", "n1");
    peer_on_n1().check_args("PodTopologySpread", json!({"defaultingType": "System"}), "n2", "n2");
    let full = pod("full", "full", "n2", requesting(json!({"cpu": "4"})));
    let even = json!([{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}]);
    let requests = requesting(json!({"cpu": "100m"}));
    let fixture = Fixture::new(&[pod("web", "web", "n1", json!({})), full], requests.clone());
    fixture.check_args("PodTopologySpread", listed(even.clone()), "n1", "");
    let mut pod_spec = requests;
    pod_spec["topologySpreadConstraints"] = json!([{"maxSkew": 5, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}}}]);
    Fixture { new: pod("new", "web", "", pod_spec), ..fixture }.check_args(
        "PodTopologySpread",
        listed(even),
        "n1",
        "n1",
    );
}

#[test]
fn affinity_of_existing_pods_is_scored_as_configured() {
    let preferred = json!([{"weight": 1, "podAffinityTerm": term("zone", "web")}]);
    let preferring = pod("db", "db", "n2", affinity("podAffinity", "preferred", preferred));
    let requiring = pod("db", "db", "n2", affinity("podAffinity", "required", json!([term("zone", "web")])));
    let [preferring, requiring] = [preferring, requiring].map(|placed| Fixture::new(&[placed], json!({})));
    requiring.check_args("InterPodAffinity", json!({"hardPodAffinityWeight": 0}), "n2", "n1");
    preferring.check_args("InterPodAffinity", json!({"hardPodAffinityWeight": 0}), "n2", "n2");
    let ignoring = json!({"ignorePreferredTermsOfExistingPods": true});
    preferring.check_args("InterPodAffinity", ignoring.clone(), "n2", "n1");
    // For a pod with its own preferred terms, those of existing pods still count.
    let other = json!([{"weight": 1, "podAffinityTerm": term("zone", "absent")}]);
    let with_preferences = pod("new", "web", "", affinity("podAffinity", "preferred", other));
    Fixture { new: with_preferences, ..preferring }.check_args("InterPodAffinity", ignoring, "n2", "n2");
}

#[test]
fn all_pods_have_the_added_affinity() {
    let zone = |zone: &str| json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": [zone]}]});
    let required = |name: &str| {
        let terms = json!({"nodeSelectorTerms": [zone(name)]});
        json!({"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}})
    };
    let fixture = Fixture::new(&[], json!({}));
    fixture.check_args("NodeAffinity", required("b"), "n1", "n2");
    let preferred = json!([{"weight": 1, "preference": zone("b")}]);
    let preferred = json!({"addedAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}});
    fixture.check_args("NodeAffinity", preferred, "n1", "n2");
    // The affinity is reported even for the node that is also full.
    let full =
        Fixture::new(&[pod("full", "full", "n1", requesting(json!({"cpu": "4"})))], requesting(json!({"cpu": "1"})));
    let message =
        failure_message(&full.decide(&json!({"pluginConfig": [{"name": "NodeAffinity", "args": required("c")}]})));
    assert!(
        message.starts_with("0/2 nodes are available: 2 node(s) didn't match scheduler-enforced node affinity."),
        "{message}"
    );
}
