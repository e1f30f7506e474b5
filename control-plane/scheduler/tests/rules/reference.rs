//! Compares the scheduler with a slow, obviously correct reference that reads the rules directly from the pod specs and
//! recounts all pods for each decision.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, Pod, PodAffinityTerm, TopologySpreadConstraint};
use serde_json::{Value, json};
use xebec_model::fit::VolumeRequirement;
use xebec_model::{LabelSelector, Object};
use xebec_scheduler::{Candidate, Decision, PodRequirements, Requirement, RequirementOperator, SelectorTerm, Snapshot};

use crate::fixtures::{node, pod, schedule, snapshot, with};

const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";
const MAX: i64 = 10_000;
/// The test namespaces, each with its `team` label.
const NAMESPACES: [(&str, &str); 2] = [("shop", "blue"), ("till", "red")];
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// A seeded, reproducible random number generator.
pub(crate) struct SeededRng(u64);

impl SeededRng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % end as u64).unwrap()
    }

    fn choose<'a>(&mut self, options: &[&'a str]) -> &'a str {
        options[self.below(options.len())]
    }
}

/// The reference's view of the cluster.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Object>,
    pub(crate) pods: Vec<Pod>,
}

type Labels = BTreeMap<String, String>;

fn labels(pod: &Pod) -> &Labels {
    pod.metadata.labels.as_ref().unwrap()
}

fn namespace(pod: &Pod) -> &str {
    pod.metadata.namespace.as_deref().unwrap()
}

fn node_name(pod: &Pod) -> &str {
    pod.spec.as_ref().unwrap().node_name.as_deref().unwrap_or_default()
}

fn milli_cpu(pod: &Pod) -> i64 {
    let resources = pod.spec.as_ref().unwrap().containers[0].resources.as_ref();
    let cpu = resources.and_then(|resources| resources.requests.as_ref()?.get("cpu").cloned());
    cpu.map_or(0, |cpu| cpu.0.trim_end_matches('m').parse().unwrap())
}

/// Returns the pod's host port, if any.
fn host_port(pod: &Pod) -> Option<i32> {
    pod.spec.as_ref().unwrap().containers[0].ports.as_ref()?[0].host_port
}

/// Returns the zone of the pod's volume, if it has one.
fn volume_zone(pod: &Pod) -> Option<&String> {
    pod.metadata.annotations.as_ref()?.get("volume-zone")
}

/// Whether an affinity term of `owner` selects `other`.
fn term_selects(owner: &Pod, term: &PodAffinityTerm, other: &Pod) -> bool {
    let (_, team) = NAMESPACES.into_iter().find(|(name, _)| *name == namespace(other)).unwrap();
    let team = Labels::from([("team".to_owned(), team.to_owned())]);
    let is_in_scope = match &term.namespace_selector {
        Some(selector) => LabelSelector::from_typed(selector).unwrap().matches(&team),
        None => term.namespaces.is_none() && namespace(owner) == namespace(other),
    };
    let is_named = term.namespaces.iter().flatten().any(|name| name == namespace(other));
    let selector = LabelSelector::from_typed(term.label_selector.as_ref().unwrap()).unwrap();
    (is_in_scope || is_named) && selector.matches(labels(other))
}

fn required(pod: &Pod) -> (Vec<PodAffinityTerm>, Vec<PodAffinityTerm>) {
    let affinity = pod.spec.as_ref().unwrap().affinity.clone().unwrap_or_default();
    let attracting =
        affinity.pod_affinity.and_then(|attracting| attracting.required_during_scheduling_ignored_during_execution);
    let repelling =
        affinity.pod_anti_affinity.and_then(|repelling| repelling.required_during_scheduling_ignored_during_execution);
    (attracting.unwrap_or_default(), repelling.unwrap_or_default())
}

/// Returns a pod's preferred terms with their weights, negative for anti-affinity.
fn preferences(pod: &Pod) -> Vec<(i64, PodAffinityTerm)> {
    let affinity = pod.spec.as_ref().unwrap().affinity.clone().unwrap_or_default();
    let attracting =
        affinity.pod_affinity.and_then(|attracting| attracting.preferred_during_scheduling_ignored_during_execution);
    let repelling =
        affinity.pod_anti_affinity.and_then(|repelling| repelling.preferred_during_scheduling_ignored_during_execution);
    let attracting =
        attracting.into_iter().flatten().map(|weighted| (i64::from(weighted.weight), weighted.pod_affinity_term));
    attracting
        .chain(
            repelling.into_iter().flatten().map(|weighted| (-i64::from(weighted.weight), weighted.pod_affinity_term)),
        )
        .collect()
}

fn constraints(pod: &Pod, mode: &str) -> Vec<TopologySpreadConstraint> {
    let declared = pod.spec.as_ref().unwrap().topology_spread_constraints.clone().unwrap_or_default();
    declared.into_iter().filter(|constraint| constraint.when_unsatisfiable == mode).collect()
}

impl Cluster {
    fn node(&self, name: &str) -> &Object {
        self.nodes.iter().find(|node| node.meta().name == name).unwrap()
    }

    fn value(&self, node: &Object, key: &str) -> Option<String> {
        node.meta().labels.get(key).cloned()
    }

    /// Returns the pods in the node's domain for a topology key; none if the node lacks the key.
    fn pods_in_domain<'a>(&'a self, node: &Object, key: &str) -> Vec<&'a Pod> {
        let Some(value) = self.value(node, key) else { return Vec::new() };
        self.pods.iter().filter(|pod| self.value(self.node(node_name(pod)), key).as_ref() == Some(&value)).collect()
    }

    fn has_room(&self, pod: &Pod, node: &Object) -> bool {
        let on_node: i64 = self.pods.iter().filter(|other| node_name(other) == node.meta().name).map(milli_cpu).sum();
        on_node + milli_cpu(pod) <= node.node().unwrap().allocatable.milli_cpu
    }

    /// Whether the node matches the pod's node selector and node affinity.
    fn is_selected(&self, pod: &Pod, node: &Object) -> bool {
        let spec = pod.spec.as_ref().unwrap();
        let selector = spec.node_selector.clone().unwrap_or_default();
        let affinity = spec.affinity.clone().and_then(|affinity| affinity.node_affinity);
        let required = affinity.and_then(|affinity| affinity.required_during_scheduling_ignored_during_execution);
        let holds = |requirement: &NodeSelectorRequirement| {
            let value = self.value(node, &requirement.key);
            let is_listed = requirement.values.iter().flatten().any(|listed| Some(listed) == value.as_ref());
            is_listed == (requirement.operator == "In")
        };
        selector.iter().all(|(key, value)| node.meta().labels.get(key) == Some(value))
            && required.is_none_or(|required| {
                required.node_selector_terms.iter().any(|term| term.match_expressions.iter().flatten().all(holds))
            })
    }

    fn is_tolerated(&self, pod: &Pod, node: &Object) -> bool {
        let tolerations = pod.spec.as_ref().unwrap().tolerations.clone().unwrap_or_default();
        let taints = &node.node().unwrap().taints;
        taints.iter().all(|taint| tolerations.iter().any(|toleration| toleration.key.as_ref() == Some(&taint.key)))
    }

    fn has_port(&self, pod: &Pod, node: &Object) -> bool {
        let taken = |port: i32| {
            let mut on_node = self.pods.iter().filter(|other| node_name(other) == node.meta().name);
            on_node.any(|other| host_port(other) == Some(port))
        };
        !host_port(pod).is_some_and(taken)
    }

    fn has_volume(&self, pod: &Pod, node: &Object) -> bool {
        volume_zone(pod).is_none_or(|zone| self.value(node, ZONE).as_ref() == Some(zone))
    }

    /// Counts the matching pods in each domain of a constraint, on the eligible nodes.
    fn domains(
        &self,
        pod: &Pod,
        constraint: &TopologySpreadConstraint,
        all_constraints: &[TopologySpreadConstraint],
    ) -> BTreeMap<String, i64> {
        let selector = LabelSelector::from_typed(constraint.label_selector.as_ref().unwrap()).unwrap();
        let honors_affinity = constraint.node_affinity_policy.as_deref() != Some("Ignore");
        let honors_taints = constraint.node_taints_policy.as_deref() == Some("Honor");
        let mut domains = BTreeMap::new();
        for node in &self.nodes {
            let is_labelled =
                all_constraints.iter().all(|constraint| self.value(node, &constraint.topology_key).is_some());
            let is_excluded =
                (honors_affinity && !self.is_selected(pod, node)) || (honors_taints && !self.is_tolerated(pod, node));
            if !is_labelled || is_excluded {
                continue;
            }
            let node_pods = self.pods.iter().filter(|other| node_name(other) == node.meta().name);
            let node_pods = node_pods.filter(|other| namespace(other) == namespace(pod));
            let count = node_pods.filter(|other| selector.matches(labels(other))).count() as i64;
            *domains.entry(self.value(node, &constraint.topology_key).unwrap()).or_default() += count;
        }
        domains
    }

    fn satisfies_spread(&self, pod: &Pod, node: &Object) -> bool {
        let hard_constraints = constraints(pod, "DoNotSchedule");
        hard_constraints.iter().all(|constraint| {
            let domains = self.domains(pod, constraint, &hard_constraints);
            let Some(value) = self.value(node, &constraint.topology_key) else { return false };
            let selector = LabelSelector::from_typed(constraint.label_selector.as_ref().unwrap()).unwrap();
            let are_enough = domains.len() as i64 >= i64::from(constraint.min_domains.unwrap_or(1));
            let least = domains.values().min().copied().filter(|_| are_enough).unwrap_or(0);
            let self_match = i64::from(selector.matches(labels(pod)));
            domains.get(&value).copied().unwrap_or(0) + self_match - least <= i64::from(constraint.max_skew)
        })
    }

    fn satisfies_affinity(&self, pod: &Pod, node: &Object) -> bool {
        let (affinity_terms, _) = required(pod);
        let is_selected_pod = |other: &Pod| affinity_terms.iter().all(|term| term_selects(pod, term, other));
        let is_labelled = affinity_terms.iter().all(|term| self.value(node, &term.topology_key).is_some());
        let found = affinity_terms
            .iter()
            .all(|term| self.pods_in_domain(node, &term.topology_key).into_iter().any(is_selected_pod));
        let is_first = is_selected_pod(pod)
            && !self.pods.iter().any(|other| {
                is_selected_pod(other)
                    && affinity_terms
                        .iter()
                        .any(|term| self.value(self.node(node_name(other)), &term.topology_key).is_some())
            });
        is_labelled && (found || is_first)
    }

    fn satisfies_anti_affinity(&self, pod: &Pod, node: &Object) -> bool {
        let (_, anti_affinity_terms) = required(pod);
        let pod_terms_hold = anti_affinity_terms.iter().all(|term| {
            !self.pods_in_domain(node, &term.topology_key).iter().any(|other| term_selects(pod, term, other))
        });
        let others = self.pods.iter().all(|other| {
            let forbids = |term: &PodAffinityTerm| {
                term_selects(other, term, pod)
                    && self.pods_in_domain(node, &term.topology_key).iter().any(|near| std::ptr::eq(*near, other))
            };
            !required(other).1.iter().any(forbids)
        });
        pod_terms_hold && others
    }

    pub(crate) fn fits(&self, pod: &Pod, node: &Object) -> bool {
        self.has_room(pod, node)
            && self.is_selected(pod, node)
            && self.is_tolerated(pod, node)
            && self.has_port(pod, node)
            && self.has_volume(pod, node)
            && self.satisfies_spread(pod, node)
            && self.satisfies_affinity(pod, node)
            && self.satisfies_anti_affinity(pod, node)
    }

    /// Returns a node's raw pod affinity score, from the pod's terms and those of existing pods.
    fn affinity_score(&self, pod: &Pod, node: &Object) -> i64 {
        let term_score = |term: &PodAffinityTerm, weight: i64| {
            let near = self
                .pods_in_domain(node, &term.topology_key)
                .into_iter()
                .filter(|other| term_selects(pod, term, other));
            weight * near.count() as i64
        };
        let pod_terms_score: i64 = preferences(pod).iter().map(|(weight, term)| term_score(term, *weight)).sum();
        let mut of_existing = 0;
        for other in &self.pods {
            let required = required(other).0.into_iter().map(|term| (1, term));
            for (weight, term) in required.chain(preferences(other)) {
                let is_in_scope =
                    self.pods_in_domain(node, &term.topology_key).iter().any(|near| std::ptr::eq(*near, other));
                of_existing += weight * i64::from(is_in_scope && term_selects(other, &term, pod));
            }
        }
        pod_terms_score + of_existing
    }

    /// Returns the weighted number of the pod's peers in a node's domains.
    fn spread_count(&self, pod: &Pod, node: &Object) -> Option<i64> {
        let mut soft_constraints = constraints(pod, "ScheduleAnyway");
        let zones: BTreeSet<Option<String>> = self.nodes.iter().map(|node| self.value(node, ZONE)).collect();
        let has_zones = zones.iter().flatten().count() > 1;
        if has_zones && pod.spec.as_ref().unwrap().topology_spread_constraints.is_none() {
            let default_constraint = json!({"maxSkew": 5, "topologyKey": ZONE, "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": labels(pod)}});
            soft_constraints.push(serde_json::from_value(default_constraint).unwrap());
        }
        let mut sum = 0;
        for constraint in &soft_constraints {
            let domains = self.domains(pod, constraint, &soft_constraints);
            let count = domains.get(&self.value(node, &constraint.topology_key)?).copied().unwrap_or(0);
            let weight = (((domains.len() + 2) as f64).ln() * 1000.0) as i64;
            sum += count * weight + i64::from(constraint.max_skew - 1) * 1000;
        }
        Some(sum)
    }

    /// Returns a node's own score under the default profile: least allocated, balanced allocation, and, with weight 2,
    /// few pods with the same labels. No node has any image.
    fn node_score(&self, pod: &Pod, node: &Object) -> i64 {
        let on_node: Vec<&Pod> = self.pods.iter().filter(|other| node_name(other) == node.meta().name).collect();
        let offered = &node.node().unwrap().allocatable;
        let cores = on_node.iter().map(|other| milli_cpu(other)).sum::<i64>() + milli_cpu(pod);
        let cpu = cores * MAX / offered.milli_cpu;
        // No pod requests memory, so each counts with the default of 200 MiB.
        let memory = ((on_node.len() as i64 + 1) * (200 << 20) * MAX / offered.memory).min(MAX);
        let is_alike = |other: &&&Pod| (namespace(other), labels(other)) == (namespace(pod), labels(pod));
        let sibling_count = on_node.iter().filter(is_alike).count() as i64;
        (MAX - (cpu + memory) / 2) + (MAX - (cpu - memory).abs() / 2) + 2 * (MAX / (1 + sibling_count))
    }

    /// Returns the node that the pod should get.
    fn best(&self, pod: &Pod) -> Option<String> {
        let fitting: Vec<&Object> = self.nodes.iter().filter(|node| self.fits(pod, node)).collect();
        let affinity_scores: Vec<i64> = fitting.iter().map(|node| self.affinity_score(pod, node)).collect();
        let spread_counts: Vec<Option<i64>> = fitting.iter().map(|node| self.spread_count(pod, node)).collect();
        let (least, most) = (affinity_scores.iter().min().copied()?, affinity_scores.iter().max().copied()?);
        let known = || spread_counts.iter().flatten().copied();
        let (empty, full) = (known().min().unwrap_or(0), known().max().unwrap_or(0));
        let mut best: Option<(i64, String)> = None;
        for (index, node) in fitting.iter().enumerate() {
            let name = &node.meta().name;
            let affinity = if most > least { (affinity_scores[index] - least) * MAX / (most - least) } else { 0 };
            let spread =
                spread_counts[index].map(|count| if full > 0 { (full + empty - count) * MAX / full } else { MAX });
            let score = self.node_score(pod, node) + 2 * affinity + 2 * spread.unwrap_or(0);
            if best.as_ref().is_none_or(|(most, _)| score > *most) {
                best = Some((score, name.clone()));
            }
        }
        best.map(|(_, name)| name)
    }
}

/// Returns a few nodes in two zones; some may have no zone.
pub(crate) fn nodes(rng: &mut SeededRng) -> Vec<Object> {
    let count = 2 + rng.below(6);
    let build_node = |index: usize, zone: &str, cpu: &str| {
        let labels = if zone.is_empty() { json!({}) } else { json!({ZONE: zone}) };
        node(&format!("n{index}"), labels, json!({"status": {"allocatable": {"cpu": cpu}}}))
    };
    (0..count)
        .map(|index| build_node(index, rng.choose(&["a", "a", "b", "b", "b", ""]), rng.choose(&["1", "2", "3"])))
        .collect()
}

/// Returns a pod with a few random rules, few enough that most pods fit.
pub(crate) fn random_pod(rng: &mut SeededRng, name: &str) -> Object {
    let app = rng.choose(&["web", "db", "cache"]);
    let mut spec = json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "100m"}}}]});
    if rng.below(6) == 0 {
        spec["nodeSelector"] = json!({ZONE: rng.choose(&["a", "b"])});
    }
    for _ in 0..rng.below(3) {
        add_rule(rng, &mut spec);
    }
    pod(name, app, "", spec)
}

fn add_rule(rng: &mut SeededRng, spec: &mut Value) {
    let key = rng.choose(&[HOST, ZONE]);
    let selector = json!({"matchLabels": {"app": rng.choose(&["web", "db", "cache"])}});
    let term = json!({"topologyKey": key, "labelSelector": selector});
    let weighted = json!({"weight": 1 + rng.below(100), "podAffinityTerm": term});
    match rng.below(6) {
        0 => spec["affinity"]["podAffinity"][REQUIRED] = json!([term]),
        1 => spec["affinity"]["podAntiAffinity"][REQUIRED] = json!([term]),
        2 => spec["affinity"]["podAffinity"][PREFERRED] = json!([weighted]),
        3 => spec["affinity"]["podAntiAffinity"][PREFERRED] = json!([weighted]),
        mode => {
            let mode = if mode == 4 { "DoNotSchedule" } else { "ScheduleAnyway" };
            let skew = 1 + rng.below(2);
            spec["topologySpreadConstraints"] = json!([{"maxSkew": skew, "topologyKey": key, "whenUnsatisfiable": mode,
                "labelSelector": selector}]);
        }
    }
}

/// Like [`nodes`], but some nodes are tainted.
fn tainted_nodes(rng: &mut SeededRng) -> Vec<Object> {
    let taint = json!({"spec": {"taints": [{"key": "own", "value": "yes", "effect": "NoSchedule"}]}});
    let nodes = nodes(rng);
    nodes.iter().map(|node| if rng.below(4) == 0 { with(node, taint.clone()) } else { node.clone() }).collect()
}

/// Adds or removes a node's taint, or occasionally changes its CPU capacity or zone.
fn change_node(rng: &mut SeededRng, cluster: &mut Cluster, snapshot: &mut Snapshot) {
    let node_index = rng.below(cluster.nodes.len());
    let node = &mut cluster.nodes[node_index];
    let taints = Vec::from_iter((rng.below(2) == 0).then(|| json!({"key": "own", "effect": "NoSchedule"})));
    *node = match rng.below(8) {
        0 => with(node, json!({"metadata": {"labels": {ZONE: rng.choose(&["a", "b"])}}})),
        1 => with(node, json!({"status": {"allocatable": {"cpu": "4"}}})),
        _ => with(node, json!({"spec": {"taints": taints}})),
    };
    snapshot.apply_node(&node.meta().name, &node.meta().labels, node.node().unwrap());
}

/// Removes a node with its pods, or adds one, possibly in a new zone.
fn add_or_remove_node(rng: &mut SeededRng, cluster: &mut Cluster, snapshot: &mut Snapshot) {
    let name = format!("n{}", rng.below(8));
    if let Some(at) = cluster.nodes.iter().position(|node| node.meta().name == name) {
        cluster.nodes.remove(at);
        let removed = cluster.pods.extract_if(.., |pod| node_name(pod) == name);
        removed.for_each(|pod| _ = snapshot.remove_pod(pod.metadata.uid.as_deref().unwrap()));
        snapshot.remove_node(&name);
    } else {
        let new = node(&name, json!({ZONE: rng.choose(&["a", "b", "c", "d"])}), json!({}));
        snapshot.apply_node(&name, &new.meta().labels, new.node().unwrap());
        cluster.nodes.push(new);
    }
    // Ties go to the first node, so the reference must use the snapshot's order.
    cluster.nodes.sort_by_key(|node| snapshot.nodes().position(|known| *known.name == node.meta().name));
}

/// Returns a pod from so few classes that their rankings are reused.
fn spread_replica(rng: &mut SeededRng, name: &str) -> Object {
    let constraint = json!({"maxSkew": 1, "topologyKey": rng.choose(&[HOST, ZONE]), "whenUnsatisfiable": "DoNotSchedule",
        "nodeTaintsPolicy": rng.choose(&["Honor", "Ignore"]), "labelSelector": {"matchLabels": {"app": "web"}}});
    let containers = json!([{"name": "main", "resources": {"requests": {"cpu": "100m"}}}]);
    pod(name, "web", "", json!({"containers": containers, "topologySpreadConstraints": [constraint]}))
}

/// Returns a pod with more constraints, possibly in another namespace.
fn constrained_pod(rng: &mut SeededRng, name: &str) -> Object {
    let mut pod = random_pod(rng, name).to_value();
    pod["metadata"]["namespace"] = json!(rng.choose(&["shop", "shop", "till"]));
    if rng.below(8) == 0 {
        pod["metadata"]["annotations"] = json!({"volume-zone": rng.choose(&["a", "b"])});
    }
    let spec = &mut pod["spec"];
    if rng.below(3) == 0 {
        spec["tolerations"] = json!([{"key": "own", "operator": "Exists"}]);
    }
    if rng.below(6) == 0 {
        spec["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 80 + rng.below(2)}]);
    }
    if rng.below(6) == 0 {
        let zone = json!({"key": ZONE, "operator": rng.choose(&["In", "NotIn"]), "values": [rng.choose(&["a", "b"])]});
        spec["affinity"]["nodeAffinity"][REQUIRED] = json!({"nodeSelectorTerms": [{"matchExpressions": [zone]}]});
    }
    for kind in ["podAffinity", "podAntiAffinity"] {
        let terms = [format!("{REQUIRED}/0"), format!("{PREFERRED}/0/podAffinityTerm")];
        for term in terms.map(|term| format!("/affinity/{kind}/{term}")) {
            spec.pointer_mut(&term).into_iter().for_each(|term| add_namespaces(rng, term));
        }
    }
    spec.pointer_mut("/topologySpreadConstraints/0").into_iter().for_each(|constraint| add_policies(rng, constraint));
    Object::from_value(pod).unwrap()
}

fn add_namespaces(rng: &mut SeededRng, term: &mut Value) {
    match rng.below(5) {
        0 => term["namespaces"] = json!([rng.choose(&["shop", "till"])]),
        1 => term["namespaceSelector"] = json!({"matchLabels": {"team": rng.choose(&["blue", "red"])}}),
        2 => term["namespaceSelector"] = json!({}),
        _ => {}
    }
}

fn add_policies(rng: &mut SeededRng, constraint: &mut Value) {
    for policy in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
        constraint[policy] = json!(rng.choose(&["Honor", "Ignore"]));
    }
    if constraint["whenUnsatisfiable"] == "DoNotSchedule" {
        constraint["minDomains"] = json!(1 + rng.below(3));
    }
}

/// Schedules a pod that may have a zonal volume.
fn schedule_with_volume(snapshot: &mut Snapshot, object: &Object, pod: &Pod) -> Decision {
    let Some(zone) = volume_zone(pod) else { return schedule(snapshot, object) };
    let zone = Requirement { key: ZONE.to_owned(), operator: RequirementOperator::In, values: vec![zone.clone()] };
    let reach = VolumeRequirement::Reach(Some(vec![SelectorTerm { labels: vec![zone], fields: Vec::new() }]));
    let candidate = Candidate::new(object).unwrap();
    let demand = PodRequirements { volumes: [reach].into(), ..candidate.demand.clone() };
    snapshot.schedule(&[Candidate { demand: &demand, ..candidate }]).remove(0)
}

/// The generators for a random cluster.
struct Generators {
    nodes: fn(&mut SeededRng) -> Vec<Object>,
    pod: fn(&mut SeededRng, &str) -> Object,
    /// The node change applied before each pod.
    change: fn(&mut SeededRng, &mut Cluster, &mut Snapshot),
}

const BASIC: Generators = Generators { nodes, pod: random_pod, change: |_, _, _| {} };
const CONSTRAINED: Generators = Generators { nodes: tainted_nodes, pod: constrained_pod, change: |_, _, _| {} };
const CHANGING_NODES: Generators = Generators { nodes: tainted_nodes, pod: spread_replica, change: change_node };
const NODE_CHURN: Generators = Generators { nodes, pod: spread_replica, change: add_or_remove_node };

/// Adds random pods and asserts that each gets the same node as in the reference. Before one in `one_in` of them,
/// another pod is removed.
fn compare_with_reference(generators: &Generators, seed: u64, steps: usize, one_in: usize) {
    let mut rng = SeededRng::new(seed);
    let mut cluster = Cluster { nodes: (generators.nodes)(&mut rng), pods: Vec::new() };
    let mut snapshot = snapshot(&cluster.nodes, &[]);
    for (name, team) in NAMESPACES {
        snapshot.apply_namespace(name, Some(&[("team".to_owned(), team.to_owned())].into()));
    }
    for step in 0..steps {
        if !cluster.pods.is_empty() && rng.below(one_in) == 0 {
            let removed = cluster.pods.remove(rng.below(cluster.pods.len()));
            snapshot.remove_pod(removed.metadata.uid.as_deref().unwrap());
        }
        (generators.change)(&mut rng, &mut cluster, &mut snapshot);
        let object = (generators.pod)(&mut rng, &format!("p{step}"));
        let mut pod: Pod = object.decode().unwrap();
        let expected = cluster.best(&pod);
        let got = match schedule_with_volume(&mut snapshot, &object, &pod) {
            Decision::Bind { node } => Some(node.to_string()),
            _ => None,
        };
        assert_eq!(got, expected, "seed {seed}, step {step}: {}", object.to_value());
        if let Some(node) = got {
            pod.spec.as_mut().unwrap().node_name = Some(node);
            cluster.pods.push(pod);
        }
    }
}

#[test]
fn matches_the_reference_on_random_clusters() {
    (0..80).for_each(|seed| compare_with_reference(&BASIC, seed, 30, 5));
}

#[test]
fn matches_the_reference_for_pods_with_more_constraints() {
    (0..80).for_each(|seed| compare_with_reference(&CONSTRAINED, seed, 30, 5));
}

#[test]
fn matches_the_reference_while_nodes_change() {
    (0..80).for_each(|seed| compare_with_reference(&CHANGING_NODES, seed, 30, 5));
}

#[test]
fn matches_the_reference_while_nodes_are_added_and_removed() {
    (0..80).for_each(|seed| compare_with_reference(&NODE_CHURN, seed, 30, 5));
}

/// Schedules more pod classes than the scheduler caches.
#[test]
fn matches_the_reference_after_class_cache_eviction() {
    (80..82).for_each(|seed| compare_with_reference(&BASIC, seed, 240, 2));
}

#[test]
fn spread_replicas_never_exceed_max_skew() {
    for seed in 0..20 {
        let mut rng = SeededRng::new(seed);
        let nodes = nodes(&mut rng);
        let mut snapshot = snapshot(&nodes, &[]);
        let constraint = json!({"maxSkew": 1, "topologyKey": HOST, "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchLabels": {"app": "web"}}});
        let spec = json!({"topologySpreadConstraints": [constraint],
            "containers": [{"name": "main", "resources": {"requests": {"cpu": "300m"}}}]});
        for replica in 0..20 {
            schedule(&mut snapshot, &pod(&format!("web-{replica}"), "web", "", spec.clone()));
            let counts: Vec<i64> = snapshot.nodes().map(|node| node.requested.pods).collect();
            assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "seed {seed}: {counts:?}");
            let is_full = |node: &xebec_scheduler::NodeState| {
                node.requested.milli_cpu > node.offer.as_ref().unwrap().allocatable.milli_cpu
            };
            assert!(!snapshot.nodes().any(is_full), "overcommitted");
        }
    }
}
