//! All controllers together while a node is down: which pods get stand-ins, which are evicted, and which stay.

use std::time::Duration;

use serde_json::Value;

use super::*;

/// Two nodes, with a scheduler, admission and agents that start and stop pods at once.
struct Site {
    cluster: Cluster,
    /// The `tolerationSeconds` that admission adds.
    toleration: u32,
    /// Pods that do not become ready.
    broken: Vec<String>,
}

const BOTH: &[&str] = &["n1", "n2"];
const N1_DOWN: &[&str] = &["n2"];

fn tolerations(seconds: u32) -> Value {
    let toleration =
        |key| json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds});
    json!(["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"].map(toleration))
}

fn tick(cluster: &mut Cluster, alive: &[&str], toleration: u32, broken: &[String]) {
    for name in alive {
        let key = cluster.state.record_heartbeat(name, at(cluster.now).uptime);
        cluster.due.extend(key);
        let ready = node(name, "True");
        if cluster.get(&reference(&ready)).unwrap()["status"]["conditions"] == json!([]) {
            cluster.edit(&reference(&ready), ready);
        }
    }
    for pod in cluster.all(Resource::PODS).into_iter().cloned().collect::<Vec<_>>() {
        let name = reference(&pod);
        let emptiest = alive.iter().min_by_key(|node| cluster.state.pods_on(node).count()).unwrap();
        let node = pod["spec"]["nodeName"].as_str().unwrap_or(emptiest);
        if pod["spec"]["tolerations"].is_null() {
            cluster.edit(&name, json!({"spec": {"tolerations": tolerations(toleration)}}));
        }
        let is_idle = pod["status"]["phase"] == "Succeeded" || broken.contains(&name.name.to_string());
        if alive.contains(&node) && pod["metadata"]["deletionTimestamp"].is_string() {
            cluster.remove(&name);
        } else if alive.contains(&node) && !is_idle && pod["status"]["conditions"][0]["status"] != "True" {
            cluster.edit(&name, running(node, "10.42.0.1"));
        }
    }
}

impl Site {
    fn new(toleration: u32, objects: impl IntoIterator<Item = Value>) -> Site {
        let nodes = BOTH.iter().map(|name| with(node(name, "True"), json!({"metadata": {"labels": {"host": name}}})));
        let cluster = Cluster::of([namespace("default")].into_iter().chain(nodes).chain(objects));
        let mut site = Site { cluster, toleration, broken: Vec::new() };
        site.run(10, BOTH);
        site
    }

    fn run(&mut self, seconds: u64, alive: &[&str]) {
        self.cluster.advance_time(seconds, |cluster| {
            tick(cluster, alive, self.toleration, &self.broken);
        });
    }

    /// Returns the names of the pods on a node that are not being deleted.
    fn on(&self, node: &str) -> Vec<String> {
        let pods = self.cluster.state.pods_on(node).filter(|pod| !pod.is_deleting());
        pods.map(|pod| pod.reference.name.to_string()).collect()
    }

    fn balance(&self) -> [usize; 2] {
        ["n1", "n2"].map(|node| self.on(node).len())
    }
}

fn web(replicas: i64, pod_spec: Value) -> Value {
    with(deployment("web", replicas, "shop"), json!({"spec": {"template": {"spec": pod_spec}}}))
}

fn bare(overrides: Value) -> Value {
    pod("bare", "bare", overrides)
}

fn local_database() -> Vec<Value> {
    let on_n1 = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": ["n1"]}]});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": {
        "local": {"path": "/disk"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [on_n1]}},
    }});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default"}, "spec": {"volumeName": "disk"}});
    vec![volume, claim, web(1, json!({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}))]
}

#[test]
fn stand_ins_cover_an_outage_and_leave_the_balance_as_it_was() {
    for (toleration, outage) in [(300, 20), (10, 20), (300, 900)] {
        let mut site = Site::new(toleration, [web(4, json!({}))]);
        let before = [site.on("n1"), site.on("n2")];
        site.run(13, N1_DOWN);
        assert_eq!(site.balance(), [2, 2]);
        site.run(2, N1_DOWN);
        assert_eq!(site.balance(), [2, 4]);
        site.run(outage, N1_DOWN);
        let status = &site.cluster.all(Resource::DEPLOYMENTS)[0]["status"];
        assert_eq!([&status["replicas"], &status["availableReplicas"]], [4, 4]);
        site.run(35, BOTH);
        assert_eq!([site.on("n1"), site.on("n2")], before);
    }
}

#[test]
fn flapping_node_keeps_the_same_stand_ins() {
    let mut site = Site::new(300, [web(4, json!({}))]);
    site.run(20, N1_DOWN);
    let pods = site.on("n2");
    for alive in [BOTH, N1_DOWN].repeat(3) {
        site.run(25, alive);
        assert_eq!(site.on("n2"), pods);
    }
}

#[test]
fn stand_in_replaces_an_original_that_does_not_recover() {
    let mut site = Site::new(300, [web(2, json!({}))]);
    site.run(20, N1_DOWN);
    site.broken = site.on("n1");
    site.run(590, BOTH);
    assert_eq!(site.balance(), [1, 2]);
    site.run(20, BOTH);
    assert_eq!(site.balance(), [0, 2]);
}

#[test]
fn stand_ins_leave_within_the_disruption_budget() {
    let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"minAvailable": 5, "selector": {"matchLabels": {"app": "web"}}}});
    let mut site = Site::new(300, [web(4, json!({})), budget.clone()]);
    site.run(20, N1_DOWN);
    site.run(60, BOTH);
    assert_eq!(site.balance(), [2, 3]);
    site.cluster.edit(&reference(&budget), json!({"spec": {"minAvailable": 4}}));
    site.run(5, BOTH);
    assert_eq!(site.balance(), [2, 2]);
}

#[test]
fn rollout_during_an_outage_removes_originals_and_stand_ins() {
    let mut site = Site::new(300, [web(4, json!({}))]);
    site.run(20, N1_DOWN);
    let update = deployment("web", 4, "new");
    site.cluster.edit(&reference(&update), update);
    site.run(60, N1_DOWN);
    let pods = site.cluster.all(Resource::PODS);
    assert_eq!(pods.iter().map(|pod| &pod["spec"]["containers"][0]["image"]).collect::<Vec<_>>(), ["new"; 4]);
}

#[test]
fn template_copied_from_a_stand_in_gives_ordinary_replicas() {
    let metadata = json!({"metadata": {"annotations": {"xebec.dev/stand-in-for": "other"}}});
    let site = Site::new(300, [with(web(4, json!({})), json!({"spec": {"template": metadata}}))]);
    assert_eq!(site.balance(), [2, 2]);
}

#[test]
fn other_pods_wait_as_long_as_on_kubernetes_and_are_not_force_deleted() {
    let host_path = json!({"volumes": [{"name": "data", "hostPath": {"path": "/data"}}]});
    let strategy = |strategy: Value| with(web(1, json!({})), json!({"spec": {"strategy": strategy}}));
    let job = with(replica_set("job", "job", 1), json!({"apiVersion": "batch/v1", "kind": "Job"}));
    let workloads = [
        strategy(json!({"type": "Recreate", "rollingUpdate": null})),
        strategy(json!({"rollingUpdate": {"maxSurge": 0}})),
        web(1, host_path.clone()),
        bare(json!({"spec": host_path})),
        job,
    ];
    for (workload, toleration) in workloads.iter().flat_map(|workload| [(workload, 10), (workload, 300)]) {
        let mut site = Site::new(toleration, [workload.clone()]);
        site.run(349, N1_DOWN);
        assert_eq!(site.balance(), [1, 0], "{workload}");
        site.run(1, N1_DOWN);
        assert_eq!(site.on("n1"), [""; 0], "{workload}");
        site.run(60, N1_DOWN);
        assert_eq!(site.cluster.state.pods_on("n1").count(), 1, "{workload}");
    }
}

#[test]
fn pods_that_are_finished_or_can_run_nowhere_else_stay_until_the_node_is_out_of_service() {
    let cases = [
        local_database(),
        vec![web(1, json!({"nodeName": "n1"}))],
        vec![web(1, json!({"nodeSelector": {"host": "n1"}}))],
        vec![bare(json!({"spec": {"nodeName": "n1"}, "status": {"phase": "Succeeded"}}))],
    ];
    for objects in cases {
        let mut site = Site::new(10, objects);
        let pods = site.on("n1");
        site.run(900, N1_DOWN);
        assert_eq!((site.on("n1"), site.balance()), (pods.clone(), [1, 0]));
        let taints = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
        let n1 = ObjectRef::cluster(Resource::NODES, "n1");
        site.cluster.edit(&n1, json!({"spec": {"taints": taints}}));
        let actions = site.cluster.describe_reconcile(Controller::NodeLifecycle, &n1);
        assert!(actions.contains(&format!("delete pods/default/{}", pods[0])), "{actions}");
    }
}

#[test]
fn chosen_tolerations_are_taken_literally() {
    let marked = json!({"annotations": {"xebec.dev/own-tolerations": "true"}});
    let cases = [
        (web(1, json!({"tolerations": tolerations(10)})), None, 10),
        (web(1, json!({"tolerations": tolerations(300)})), None, 300),
        (bare(json!({"metadata": marked, "spec": {"tolerations": tolerations(10)}})), None, 10),
        (bare(json!({})), Some(10), 10),
        (web(1, json!({})), Some(300), 300),
    ];
    for (workload, flag, seconds) in cases {
        let mut site = Site::new(flag.unwrap_or(300), [workload.clone()]);
        site.cluster.state.set_configured_toleration(flag.map(|seconds| Duration::from_secs(seconds.into())));
        site.run(seconds + 3, N1_DOWN);
        assert_eq!(site.balance(), [1, 0], "{workload}");
        site.run(1, N1_DOWN);
        assert_eq!(site.on("n1"), [""; 0], "{workload}");
    }
}

#[test]
fn flag_does_not_evict_a_pod_from_its_data() {
    let mut site = Site::new(10, local_database());
    site.cluster.state.set_configured_toleration(Some(Duration::from_secs(10)));
    site.run(100, N1_DOWN);
    assert_eq!(site.balance(), [1, 0]);
}

#[test]
fn local_volume_is_marked_once_a_pod_has_had_it() {
    let mark =
        |site: &Site| site.cluster.all(Resource::VOLUMES)[0]["metadata"]["annotations"]["xebec.dev/used"].clone();
    let mut objects = local_database();
    let workload = objects.pop().unwrap();
    let mut site = Site::new(300, objects);
    assert_eq!(mark(&site), Value::Null);
    site.cluster.create(workload).unwrap();
    site.run(5, BOTH);
    assert_eq!(mark(&site), "true");
}

#[test]
fn pods_that_their_node_rejects_are_replaced_with_a_back_off() {
    for replicas in [1, 3] {
        let mut cluster = Cluster::of([replica_set("web", "web", replicas)]);
        cluster.advance_time(600, |cluster| {
            let pending = cluster.all(Resource::PODS).into_iter().filter(|pod| pod["status"].is_null());
            for pod in pending.map(reference).collect::<Vec<_>>() {
                cluster.edit(&pod, json!({"status": {"phase": "Failed"}}));
            }
        });
        assert_eq!(cluster.all(Resource::PODS).len(), 11 * usize::try_from(replicas).unwrap());
    }
}

#[test]
fn unscheduled_stand_in_without_its_original_gives_way_to_an_ordinary_pod() {
    let stand_in = replica_pod("web-b", json!({"metadata": {"annotations": {"xebec.dev/stand-in-for": "web-a"}}}));
    let mut cluster = Cluster::of([replica_set("web", "web", 1), stand_in]);
    cluster.settle();
    let pods = cluster.all(Resource::PODS);
    assert_eq!(pods.iter().map(|pod| &pod["metadata"]["annotations"]).collect::<Vec<_>>(), [&Value::Null]);
}

#[test]
fn original_does_not_use_up_quota_for_longer_than_on_kubernetes() {
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q", "namespace": "default"}});
    let mut site = Site::new(300, [web(2, json!({})), quota]);
    site.run(350, N1_DOWN);
    assert_eq!(site.balance(), [0, 2]);
}
