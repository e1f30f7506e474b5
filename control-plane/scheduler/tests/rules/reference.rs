//! The scheduler beside a slow one that is obviously right: it reads the rules as they are written, and counts all pods anew for each.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, Pod, PodAffinityTerm, TopologySpreadConstraint};
use serde_json::{Value, json};
use xebec_api::fit::VolumeNeed;
use xebec_api::{LabelSelector, Object};
use xebec_scheduler::{Candidate, Decision, Demand, Requirement, RequirementOperator, SelectorTerm, Snapshot};

use crate::world::{node, pod, schedule, snapshot, with};

const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";
const MAX: i64 = 10_000;
/// Those that pods are in, each with its label `team`.
const NAMESPACES: [(&str, &str); 2] = [("shop", "blue"), ("till", "red")];
const NEEDED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const LIKED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Chance that can be repeated.
pub(crate) struct Chance(u64);

impl Chance {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % end as u64).unwrap()
    }

    fn one<'a>(&mut self, of: &[&'a str]) -> &'a str {
        of[self.below(of.len())]
    }
}

/// The cluster as the reference sees it.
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

fn on(pod: &Pod) -> &str {
    pod.spec.as_ref().unwrap().node_name.as_deref().unwrap_or_default()
}

fn milli_cpu(pod: &Pod) -> i64 {
    let resources = pod.spec.as_ref().unwrap().containers[0].resources.as_ref();
    let cpu = resources.and_then(|resources| resources.requests.as_ref()?.get("cpu").cloned());
    cpu.map_or(0, |cpu| cpu.0.trim_end_matches('m').parse().unwrap())
}

/// The port that a pod takes on its node's own address, if any.
fn host_port(pod: &Pod) -> Option<i32> {
    pod.spec.as_ref().unwrap().containers[0].ports.as_ref()?[0].host_port
}

/// The zone of a pod's volume, if it has one.
fn volume_zone(pod: &Pod) -> Option<&String> {
    pod.metadata.annotations.as_ref()?.get("volume-zone")
}

/// Whether a term of one pod means the other.
fn means(owner: &Pod, term: &PodAffinityTerm, other: &Pod) -> bool {
    let (_, team) = NAMESPACES.into_iter().find(|(name, _)| *name == namespace(other)).unwrap();
    let team = Labels::from([("team".to_owned(), team.to_owned())]);
    let is_near = match &term.namespace_selector {
        Some(selector) => LabelSelector::from_typed(selector).unwrap().matches(&team),
        None => term.namespaces.is_none() && namespace(owner) == namespace(other),
    };
    let is_named = term.namespaces.iter().flatten().any(|name| name == namespace(other));
    let selector = LabelSelector::from_typed(term.label_selector.as_ref().unwrap()).unwrap();
    (is_near || is_named) && selector.matches(labels(other))
}

fn required(pod: &Pod) -> (Vec<PodAffinityTerm>, Vec<PodAffinityTerm>) {
    let affinity = pod.spec.as_ref().unwrap().affinity.clone().unwrap_or_default();
    let near = affinity.pod_affinity.and_then(|near| near.required_during_scheduling_ignored_during_execution);
    let apart = affinity.pod_anti_affinity.and_then(|apart| apart.required_during_scheduling_ignored_during_execution);
    (near.unwrap_or_default(), apart.unwrap_or_default())
}

/// What a pod's preferences are worth for another pod near it, by topology key.
fn preferences(pod: &Pod) -> Vec<(i64, PodAffinityTerm)> {
    let affinity = pod.spec.as_ref().unwrap().affinity.clone().unwrap_or_default();
    let near = affinity.pod_affinity.and_then(|near| near.preferred_during_scheduling_ignored_during_execution);
    let apart = affinity.pod_anti_affinity.and_then(|apart| apart.preferred_during_scheduling_ignored_during_execution);
    let near = near.into_iter().flatten().map(|one| (i64::from(one.weight), one.pod_affinity_term));
    near.chain(apart.into_iter().flatten().map(|one| (-i64::from(one.weight), one.pod_affinity_term))).collect()
}

fn constraints(pod: &Pod, way: &str) -> Vec<TopologySpreadConstraint> {
    let all = pod.spec.as_ref().unwrap().topology_spread_constraints.clone().unwrap_or_default();
    all.into_iter().filter(|one| one.when_unsatisfiable == way).collect()
}

impl Cluster {
    fn node(&self, name: &str) -> &Object {
        self.nodes.iter().find(|node| node.meta().name == name).unwrap()
    }

    fn value(&self, node: &Object, key: &str) -> Option<String> {
        node.meta().labels.get(key).cloned()
    }

    /// The pods that have the same value of a label as a node, if it has one.
    fn near<'a>(&'a self, node: &Object, key: &str) -> Vec<&'a Pod> {
        let Some(value) = self.value(node, key) else { return Vec::new() };
        self.pods.iter().filter(|pod| self.value(self.node(on(pod)), key).as_ref() == Some(&value)).collect()
    }

    fn has_room(&self, pod: &Pod, node: &Object) -> bool {
        let there: i64 = self.pods.iter().filter(|other| on(other) == node.meta().name).map(milli_cpu).sum();
        there + milli_cpu(pod) <= node.node().unwrap().allocatable.milli_cpu
    }

    /// Node selector and node affinity.
    fn is_selected(&self, pod: &Pod, node: &Object) -> bool {
        let spec = pod.spec.as_ref().unwrap();
        let selector = spec.node_selector.clone().unwrap_or_default();
        let affinity = spec.affinity.clone().and_then(|affinity| affinity.node_affinity);
        let required = affinity.and_then(|affinity| affinity.required_during_scheduling_ignored_during_execution);
        let holds = |one: &NodeSelectorRequirement| {
            let value = self.value(node, &one.key);
            let is_listed = one.values.iter().flatten().any(|listed| Some(listed) == value.as_ref());
            is_listed == (one.operator == "In")
        };
        selector.iter().all(|(key, value)| node.meta().labels.get(key) == Some(value))
            && required.is_none_or(|required| {
                required.node_selector_terms.iter().any(|term| term.match_expressions.iter().flatten().all(holds))
            })
    }

    fn is_tolerated(&self, pod: &Pod, node: &Object) -> bool {
        let tolerations = pod.spec.as_ref().unwrap().tolerations.clone().unwrap_or_default();
        let taints = &node.node().unwrap().taints;
        taints.iter().all(|taint| tolerations.iter().any(|one| one.key.as_ref() == Some(&taint.key)))
    }

    fn has_port(&self, pod: &Pod, node: &Object) -> bool {
        let taken = |port: i32| {
            let mut there = self.pods.iter().filter(|other| on(other) == node.meta().name);
            there.any(|other| host_port(other) == Some(port))
        };
        !host_port(pod).is_some_and(taken)
    }

    fn has_volume(&self, pod: &Pod, node: &Object) -> bool {
        volume_zone(pod).is_none_or(|zone| self.value(node, ZONE).as_ref() == Some(zone))
    }

    /// How many matching pods each value of a constraint's key has on nodes that count.
    fn domains(
        &self,
        pod: &Pod,
        one: &TopologySpreadConstraint,
        all: &[TopologySpreadConstraint],
    ) -> BTreeMap<String, i64> {
        let selector = LabelSelector::from_typed(one.label_selector.as_ref().unwrap()).unwrap();
        let honors_affinity = one.node_affinity_policy.as_deref() != Some("Ignore");
        let honors_taints = one.node_taints_policy.as_deref() == Some("Honor");
        let mut domains = BTreeMap::new();
        for node in &self.nodes {
            let is_labelled = all.iter().all(|one| self.value(node, &one.topology_key).is_some());
            let is_left_out =
                (honors_affinity && !self.is_selected(pod, node)) || (honors_taints && !self.is_tolerated(pod, node));
            if !is_labelled || is_left_out {
                continue;
            }
            let here = self.pods.iter().filter(|other| on(other) == node.meta().name);
            let here = here.filter(|other| namespace(other) == namespace(pod));
            let count = here.filter(|other| selector.matches(labels(other))).count() as i64;
            *domains.entry(self.value(node, &one.topology_key).unwrap()).or_default() += count;
        }
        domains
    }

    fn is_even(&self, pod: &Pod, node: &Object) -> bool {
        let all = constraints(pod, "DoNotSchedule");
        all.iter().all(|one| {
            let domains = self.domains(pod, one, &all);
            let Some(value) = self.value(node, &one.topology_key) else { return false };
            let selector = LabelSelector::from_typed(one.label_selector.as_ref().unwrap()).unwrap();
            let are_enough = domains.len() as i64 >= i64::from(one.min_domains.unwrap_or(1));
            let least = domains.values().min().copied().filter(|_| are_enough).unwrap_or(0);
            let own = i64::from(selector.matches(labels(pod)));
            domains.get(&value).copied().unwrap_or(0) + own - least <= i64::from(one.max_skew)
        })
    }

    fn has_company(&self, pod: &Pod, node: &Object) -> bool {
        let (near, _) = required(pod);
        let is_meant = |other: &Pod| near.iter().all(|term| means(pod, term, other));
        let is_labelled = near.iter().all(|term| self.value(node, &term.topology_key).is_some());
        let found = near.iter().all(|term| self.near(node, &term.topology_key).into_iter().any(is_meant));
        let is_first = is_meant(pod)
            && !self.pods.iter().any(|other| {
                is_meant(other)
                    && near.iter().any(|term| self.value(self.node(on(other)), &term.topology_key).is_some())
            });
        is_labelled && (found || is_first)
    }

    fn is_left_alone(&self, pod: &Pod, node: &Object) -> bool {
        let (_, apart) = required(pod);
        let own =
            apart.iter().all(|term| !self.near(node, &term.topology_key).iter().any(|other| means(pod, term, other)));
        let others = self.pods.iter().all(|other| {
            let forbids = |term: &PodAffinityTerm| {
                means(other, term, pod)
                    && self.near(node, &term.topology_key).iter().any(|near| std::ptr::eq(*near, other))
            };
            !required(other).1.iter().any(forbids)
        });
        own && others
    }

    pub(crate) fn fits(&self, pod: &Pod, node: &Object) -> bool {
        self.has_room(pod, node)
            && self.is_selected(pod, node)
            && self.is_tolerated(pod, node)
            && self.has_port(pod, node)
            && self.has_volume(pod, node)
            && self.is_even(pod, node)
            && self.has_company(pod, node)
            && self.is_left_alone(pod, node)
    }

    /// What the pods near a node are worth, to the pod and to them.
    fn worth(&self, pod: &Pod, node: &Object) -> i64 {
        let worth_of = |term: &PodAffinityTerm, weight: i64| {
            let near = self.near(node, &term.topology_key).into_iter().filter(|other| means(pod, term, other));
            weight * near.count() as i64
        };
        let own: i64 = preferences(pod).iter().map(|(weight, term)| worth_of(term, *weight)).sum();
        let mut theirs = 0;
        for other in &self.pods {
            let required = required(other).0.into_iter().map(|term| (1, term));
            for (weight, term) in required.chain(preferences(other)) {
                let is_near = self.near(node, &term.topology_key).iter().any(|near| std::ptr::eq(*near, other));
                theirs += weight * i64::from(is_near && means(other, &term, pod));
            }
        }
        own + theirs
    }

    /// How many of the pod's like are near a node.
    fn crowd(&self, pod: &Pod, node: &Object) -> Option<i64> {
        let mut all = constraints(pod, "ScheduleAnyway");
        let zones: BTreeSet<Option<String>> = self.nodes.iter().map(|node| self.value(node, ZONE)).collect();
        let has_zones = zones.iter().flatten().count() > 1;
        if has_zones && pod.spec.as_ref().unwrap().topology_spread_constraints.is_none() {
            let like = json!({"maxSkew": 5, "topologyKey": ZONE, "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": labels(pod)}});
            all.push(serde_json::from_value(like).unwrap());
        }
        let mut sum = 0;
        for one in &all {
            let domains = self.domains(pod, one, &all);
            let count = domains.get(&self.value(node, &one.topology_key)?).copied().unwrap_or(0);
            let weight = (((domains.len() + 2) as f64).ln() * 1000.0) as i64;
            sum += count * weight + i64::from(one.max_skew - 1) * 1000;
        }
        Some(sum)
    }

    /// What a node is worth by itself while nobody has configured anything: for what is left, for cpu and memory that are taken alike, and
    /// twice for few pods of the same labels. No node has an image.
    fn merit(&self, pod: &Pod, node: &Object) -> i64 {
        let there: Vec<&Pod> = self.pods.iter().filter(|other| on(other) == node.meta().name).collect();
        let offered = &node.node().unwrap().allocatable;
        let cores = there.iter().map(|other| milli_cpu(other)).sum::<i64>() + milli_cpu(pod);
        let cpu = cores * MAX / offered.milli_cpu;
        // None requests memory, so each counts as one that takes 200 MiB.
        let memory = ((there.len() as i64 + 1) * (200 << 20) * MAX / offered.memory).min(MAX);
        let is_alike = |other: &&&Pod| (namespace(other), labels(other)) == (namespace(pod), labels(pod));
        let alike = there.iter().filter(is_alike).count() as i64;
        (MAX - (cpu + memory) / 2) + (MAX - (cpu - memory).abs() / 2) + 2 * (MAX / (1 + alike))
    }

    /// The node that the pod should get.
    fn best(&self, pod: &Pod) -> Option<String> {
        let fitting: Vec<&Object> = self.nodes.iter().filter(|node| self.fits(pod, node)).collect();
        let worth: Vec<i64> = fitting.iter().map(|node| self.worth(pod, node)).collect();
        let crowds: Vec<Option<i64>> = fitting.iter().map(|node| self.crowd(pod, node)).collect();
        let (least, most) = (worth.iter().min().copied()?, worth.iter().max().copied()?);
        let known = || crowds.iter().flatten().copied();
        let (empty, full) = (known().min().unwrap_or(0), known().max().unwrap_or(0));
        let mut best: Option<(i64, String)> = None;
        for (index, node) in fitting.iter().enumerate() {
            let name = &node.meta().name;
            let company = if most > least { (worth[index] - least) * MAX / (most - least) } else { 0 };
            let evenness = crowds[index].map(|crowd| if full > 0 { (full + empty - crowd) * MAX / full } else { MAX });
            let score = self.merit(pod, node) + 2 * company + 2 * evenness.unwrap_or(0);
            if best.as_ref().is_none_or(|(most, _)| score > *most) {
                best = Some((score, name.clone()));
            }
        }
        best.map(|(_, name)| name)
    }
}

/// A few nodes in two zones; one may have no zone.
pub(crate) fn nodes(chance: &mut Chance) -> Vec<Object> {
    let count = 2 + chance.below(6);
    let one = |index: usize, zone: &str, cpu: &str| {
        let labels = if zone.is_empty() { json!({}) } else { json!({ZONE: zone}) };
        node(&format!("n{index}"), labels, json!({"status": {"allocatable": {"cpu": cpu}}}))
    };
    (0..count)
        .map(|index| one(index, chance.one(&["a", "a", "b", "b", "b", ""]), chance.one(&["1", "2", "3"])))
        .collect()
}

/// A pod with some rules. None has more than a few, so that most find a place.
pub(crate) fn random_pod(chance: &mut Chance, name: &str) -> Object {
    let app = chance.one(&["web", "db", "cache"]);
    let mut spec = json!({"containers": [{"name": "main", "resources": {"requests": {"cpu": "100m"}}}]});
    if chance.below(6) == 0 {
        spec["nodeSelector"] = json!({ZONE: chance.one(&["a", "b"])});
    }
    for _ in 0..chance.below(3) {
        add_rule(chance, &mut spec);
    }
    pod(name, app, "", spec)
}

fn add_rule(chance: &mut Chance, spec: &mut Value) {
    let key = chance.one(&[HOST, ZONE]);
    let selector = json!({"matchLabels": {"app": chance.one(&["web", "db", "cache"])}});
    let term = json!({"topologyKey": key, "labelSelector": selector});
    let weighted = json!({"weight": 1 + chance.below(100), "podAffinityTerm": term});
    match chance.below(6) {
        0 => spec["affinity"]["podAffinity"][NEEDED] = json!([term]),
        1 => spec["affinity"]["podAntiAffinity"][NEEDED] = json!([term]),
        2 => spec["affinity"]["podAffinity"][LIKED] = json!([weighted]),
        3 => spec["affinity"]["podAntiAffinity"][LIKED] = json!([weighted]),
        way => {
            let way = if way == 4 { "DoNotSchedule" } else { "ScheduleAnyway" };
            let skew = 1 + chance.below(2);
            spec["topologySpreadConstraints"] = json!([{"maxSkew": skew, "topologyKey": key, "whenUnsatisfiable": way,
                "labelSelector": selector}]);
        }
    }
}

/// The same, and some are only for pods that tolerate it.
fn tainted_nodes(chance: &mut Chance) -> Vec<Object> {
    let taint = json!({"spec": {"taints": [{"key": "own", "value": "yes", "effect": "NoSchedule"}]}});
    let nodes = nodes(chance);
    nodes.iter().map(|node| if chance.below(4) == 0 { with(node, taint.clone()) } else { node.clone() }).collect()
}

/// A node gets a taint or loses it, and now and then more cores or another zone.
fn change_node(chance: &mut Chance, cluster: &mut Cluster, snapshot: &mut Snapshot) {
    let which = chance.below(cluster.nodes.len());
    let node = &mut cluster.nodes[which];
    let taints = Vec::from_iter((chance.below(2) == 0).then(|| json!({"key": "own", "effect": "NoSchedule"})));
    *node = match chance.below(8) {
        0 => with(node, json!({"metadata": {"labels": {ZONE: chance.one(&["a", "b"])}}})),
        1 => with(node, json!({"status": {"allocatable": {"cpu": "4"}}})),
        _ => with(node, json!({"spec": {"taints": taints}})),
    };
    snapshot.apply_node(&node.meta().name, &node.meta().labels, node.node().unwrap());
}

/// A node goes with its pods, or one comes, perhaps to a zone of its own.
fn come_or_go(chance: &mut Chance, cluster: &mut Cluster, snapshot: &mut Snapshot) {
    let name = format!("n{}", chance.below(8));
    if let Some(at) = cluster.nodes.iter().position(|node| node.meta().name == name) {
        cluster.nodes.remove(at);
        let gone = cluster.pods.extract_if(.., |pod| on(pod) == name);
        gone.for_each(|pod| _ = snapshot.remove_pod(pod.metadata.uid.as_deref().unwrap()));
        snapshot.remove_node(&name);
    } else {
        let new = node(&name, json!({ZONE: chance.one(&["a", "b", "c", "d"])}), json!({}));
        snapshot.apply_node(&name, &new.meta().labels, new.node().unwrap());
        cluster.nodes.push(new);
    }
    // Of equals the first is taken.
    cluster.nodes.sort_by_key(|node| snapshot.nodes().position(|known| *known.name == node.meta().name));
}

/// Of so few kinds that their rankings are used again.
fn spread_replica(chance: &mut Chance, name: &str) -> Object {
    let constraint = json!({"maxSkew": 1, "topologyKey": chance.one(&[HOST, ZONE]), "whenUnsatisfiable": "DoNotSchedule",
        "nodeTaintsPolicy": chance.one(&["Honor", "Ignore"]), "labelSelector": {"matchLabels": {"app": "web"}}});
    let containers = json!([{"name": "main", "resources": {"requests": {"cpu": "100m"}}}]);
    pod(name, "web", "", json!({"containers": containers, "topologySpreadConstraints": [constraint]}))
}

/// A pod that may be of another namespace, and is choosier.
fn choosy_pod(chance: &mut Chance, name: &str) -> Object {
    let mut pod = random_pod(chance, name).to_value();
    pod["metadata"]["namespace"] = json!(chance.one(&["shop", "shop", "till"]));
    if chance.below(8) == 0 {
        pod["metadata"]["annotations"] = json!({"volume-zone": chance.one(&["a", "b"])});
    }
    let spec = &mut pod["spec"];
    if chance.below(3) == 0 {
        spec["tolerations"] = json!([{"key": "own", "operator": "Exists"}]);
    }
    if chance.below(6) == 0 {
        spec["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 80 + chance.below(2)}]);
    }
    if chance.below(6) == 0 {
        let zone = json!({"key": ZONE, "operator": chance.one(&["In", "NotIn"]), "values": [chance.one(&["a", "b"])]});
        spec["affinity"]["nodeAffinity"][NEEDED] = json!({"nodeSelectorTerms": [{"matchExpressions": [zone]}]});
    }
    for kind in ["podAffinity", "podAntiAffinity"] {
        let terms = [format!("{NEEDED}/0"), format!("{LIKED}/0/podAffinityTerm")];
        for term in terms.map(|term| format!("/affinity/{kind}/{term}")) {
            spec.pointer_mut(&term).into_iter().for_each(|term| add_namespaces(chance, term));
        }
    }
    spec.pointer_mut("/topologySpreadConstraints/0").into_iter().for_each(|one| add_policies(chance, one));
    Object::from_value(pod).unwrap()
}

fn add_namespaces(chance: &mut Chance, term: &mut Value) {
    match chance.below(5) {
        0 => term["namespaces"] = json!([chance.one(&["shop", "till"])]),
        1 => term["namespaceSelector"] = json!({"matchLabels": {"team": chance.one(&["blue", "red"])}}),
        2 => term["namespaceSelector"] = json!({}),
        _ => {}
    }
}

fn add_policies(chance: &mut Chance, constraint: &mut Value) {
    for policy in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
        constraint[policy] = json!(chance.one(&["Honor", "Ignore"]));
    }
    if constraint["whenUnsatisfiable"] == "DoNotSchedule" {
        constraint["minDomains"] = json!(1 + chance.below(3));
    }
}

/// Schedules a pod that may have a volume in one zone.
fn schedule_with_volume(snapshot: &mut Snapshot, object: &Object, pod: &Pod) -> Decision {
    let Some(zone) = volume_zone(pod) else { return schedule(snapshot, object) };
    let zone = Requirement { key: ZONE.to_owned(), operator: RequirementOperator::In, values: vec![zone.clone()] };
    let reach = VolumeNeed::Reach(Some(vec![SelectorTerm { labels: vec![zone], fields: Vec::new() }]));
    let candidate = Candidate::new(object).unwrap();
    let demand = Demand { volumes: [reach].into(), ..candidate.demand.clone() };
    snapshot.schedule(&[Candidate { demand: &demand, ..candidate }]).remove(0)
}

/// What random clusters are made of.
struct Makers {
    nodes: fn(&mut Chance) -> Vec<Object>,
    pod: fn(&mut Chance, &str) -> Object,
    /// What becomes of the nodes before each pod.
    change: fn(&mut Chance, &mut Cluster, &mut Snapshot),
}

const USUAL: Makers = Makers { nodes, pod: random_pod, change: |_, _, _| {} };
const CHOOSY: Makers = Makers { nodes: tainted_nodes, pod: choosy_pod, change: |_, _, _| {} };
const RESTLESS: Makers = Makers { nodes: tainted_nodes, pod: spread_replica, change: change_node };
const ELASTIC: Makers = Makers { nodes, pod: spread_replica, change: come_or_go };

/// Pods come and go; each newcomer must get the node that the reference gives it. Before one in so many comes another goes.
fn play(makers: &Makers, seed: u64, steps: usize, one_in: usize) {
    let mut chance = Chance::new(seed);
    let mut cluster = Cluster { nodes: (makers.nodes)(&mut chance), pods: Vec::new() };
    let mut snapshot = snapshot(&cluster.nodes, &[]);
    for (name, team) in NAMESPACES {
        snapshot.apply_namespace(name, Some(&[("team".to_owned(), team.to_owned())].into()));
    }
    for step in 0..steps {
        if !cluster.pods.is_empty() && chance.below(one_in) == 0 {
            let gone = cluster.pods.remove(chance.below(cluster.pods.len()));
            snapshot.remove_pod(gone.metadata.uid.as_deref().unwrap());
        }
        (makers.change)(&mut chance, &mut cluster, &mut snapshot);
        let object = (makers.pod)(&mut chance, &format!("p{step}"));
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
fn the_same_as_the_reference_on_random_clusters() {
    (0..80).for_each(|seed| play(&USUAL, seed, 30, 5));
}

#[test]
fn the_same_as_the_reference_for_pods_that_are_choosier() {
    (0..80).for_each(|seed| play(&CHOOSY, seed, 30, 5));
}

#[test]
fn the_same_as_the_reference_while_nodes_change() {
    (0..80).for_each(|seed| play(&RESTLESS, seed, 30, 5));
}

#[test]
fn the_same_as_the_reference_while_nodes_come_and_go() {
    (0..80).for_each(|seed| play(&ELASTIC, seed, 30, 5));
}

/// More kinds of pods come than the scheduler keeps in mind at once.
#[test]
fn the_same_as_the_reference_after_much_has_been_forgotten() {
    (80..82).for_each(|seed| play(&USUAL, seed, 240, 2));
}

#[test]
fn replicas_with_a_constraint_never_differ_by_more_than_it_allows() {
    for seed in 0..20 {
        let mut chance = Chance::new(seed);
        let nodes = nodes(&mut chance);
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
