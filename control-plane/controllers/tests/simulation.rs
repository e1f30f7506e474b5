//! The controllers in a closed loop: their actions are applied to an in-memory cluster and fake kubelets run the pods,
//! while a Deployment of six replicas rolls out, is updated and survives a node failure.

// Tests may panic on unexpected errors.
#![allow(clippy::unwrap_used)]

mod support;

use serde_json::{Value, json};
use support::crash::run_with_crashes;
use support::{Cluster, at, deployment, namespace, node, reference, service, with};
use xebec_controllers::{ClusterState, ObjectRef, Resource};

/// A fake for the scheduler and the node agents. Binds pending pods to the live node with the fewest pods, makes bound
/// pods Ready after a second, and removes terminating pods, on live nodes only.
struct FakeKubelets {
    alive: Vec<&'static str>,
    addresses: u32,
}

impl FakeKubelets {
    fn new(alive: &[&'static str]) -> Self {
        Self { alive: alive.to_vec(), addresses: 0 }
    }

    fn tick(&mut self, cluster: &mut Cluster) {
        for node in &self.alive {
            let key = cluster.state.record_heartbeat(node, at(cluster.now).uptime);
            cluster.due.extend(key);
            self.report_ready(cluster, node);
        }
        let pods: Vec<Value> = cluster.all(Resource::PODS).into_iter().cloned().collect();
        for pod in pods {
            self.advance_pod(cluster, &pod);
        }
    }

    /// Mimics a node's session, which leaves the leader's Unknown conditions alone.
    fn report_ready(&self, cluster: &mut Cluster, node: &str) {
        let name = ObjectRef::cluster(Resource::NODES, node);
        if cluster.get(&name).is_some_and(|node| {
            !["True", "Unknown"].contains(&node["status"]["conditions"][0]["status"].as_str().unwrap_or_default())
        }) {
            cluster.edit(&name, json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}));
        }
    }

    fn advance_pod(&mut self, cluster: &mut Cluster, pod: &Value) {
        let name = reference(pod);
        let Some(node) = pod["spec"]["nodeName"].as_str() else {
            let node = self.least_loaded_node(cluster);
            return cluster.edit(&name, json!({"spec": {"nodeName": node}}));
        };
        if !self.alive.contains(&node) {
            return;
        }
        if !pod["metadata"]["deletionTimestamp"].is_null() {
            cluster.remove(&name);
        } else if pod["status"]["podIP"].is_null() {
            self.addresses += 1;
            let address = format!("10.42.0.{}", self.addresses);
            cluster.edit(
                &name,
                json!({"status": {
                    "phase": "Running", "podIP": address,
                    "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": at(cluster.now).rfc3339()}],
                }}),
            );
        }
    }

    fn least_loaded_node(&self, cluster: &Cluster) -> &'static str {
        let pods = |node: &str| cluster.state.pods_on(node).count();
        self.alive.iter().copied().min_by_key(|node| pods(node)).expect("at least one node is alive")
    }
}

fn web_cluster() -> (Cluster, FakeKubelets) {
    let objects = [
        namespace("default"),
        node("n1", "True"),
        node("n2", "True"),
        service("web", "web"),
        with(deployment("web", 6, "shop:1"), tolerating_for_ten_seconds()),
    ];
    (Cluster::of(objects), FakeKubelets::new(&["n1", "n2"]))
}

/// Returns the toleration that admission adds to every pod.
fn tolerating_for_ten_seconds() -> Value {
    let toleration = json!({
        "key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 10,
    });
    json!({"spec": {"template": {"spec": {"tolerations": [toleration]}}}})
}

fn web() -> ObjectRef {
    ObjectRef::new(Resource::DEPLOYMENTS, "default", "web")
}

fn ready(state: &ClusterState) -> usize {
    let pods = state.all(Resource::PODS).filter(|pod| !pod.is_deleting());
    pods.filter(|pod| pod.facts.pod().is_some_and(|info| info.ready)).count()
}

fn images(cluster: &Cluster) -> Vec<String> {
    let image = |pod: &&Value| pod["spec"]["containers"][0]["image"].as_str().unwrap().to_owned();
    let mut images: Vec<String> = cluster.all(Resource::PODS).iter().map(image).collect();
    images.sort();
    images.dedup();
    images
}

fn ready_endpoints(cluster: &Cluster) -> usize {
    let slices = cluster.all(Resource::ENDPOINT_SLICES);
    let endpoints = slices.iter().flat_map(|slice| slice["endpoints"].as_array().unwrap());
    endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true).count()
}

#[test]
fn six_replicas_roll_out_and_are_endpoints() {
    let (mut cluster, mut kubelets) = web_cluster();
    cluster.settle();
    cluster.advance_time(5, |cluster| kubelets.tick(cluster));
    let status = &cluster.get(&web()).unwrap()["status"];
    assert_eq!(status["readyReplicas"], 6);
    assert_eq!(status["conditions"][0]["status"], "True");
    assert_eq!(status["conditions"][1]["reason"], "NewReplicaSetAvailable");
    assert_eq!(ready_endpoints(&cluster), 6);
    assert_eq!(cluster.all(Resource::PODS).len(), 6);
    assert_eq!(cluster.get(&ObjectRef::cluster(Resource::NODES, "n2")).unwrap()["spec"]["podCIDR"], "10.42.1.0/24");
    assert!(cluster.get(&ObjectRef::new(Resource::SERVICE_ACCOUNTS, "default", "default")).is_some());
}

#[test]
fn image_update_stays_within_max_surge_and_max_unavailable() {
    let (mut cluster, mut kubelets) = web_cluster();
    cluster.settle();
    cluster.advance_time(5, |cluster| kubelets.tick(cluster));
    let image = json!([{"name": "main", "image": "shop:2"}]);
    cluster.edit(&web(), json!({"spec": {"template": {"spec": {"containers": image}}}}));
    cluster.settle();
    cluster.advance_time(20, |cluster| {
        kubelets.tick(cluster);
        assert!(ready(&cluster.state) >= 5, "maxUnavailable of 25% of 6 is one pod");
        let active = cluster.state.all(Resource::PODS).filter(|pod| !pod.is_deleting()).count();
        assert!(active <= 8, "maxSurge of 25% of 6 is two pods");
    });
    assert_eq!(images(&cluster), ["shop:2"]);
    assert_eq!(ready_endpoints(&cluster), 6);
    let deployment = cluster.get(&web()).unwrap();
    assert_eq!(deployment["metadata"]["annotations"]["deployment.kubernetes.io/revision"], "2");
    assert_eq!(deployment["status"]["updatedReplicas"], 6);
    assert_eq!(cluster.all(Resource::REPLICA_SETS).len(), 2, "the old ReplicaSet is retained for rollback");

    let image = json!([{"name": "main", "image": "shop:1"}]);
    cluster.edit(&web(), json!({"spec": {"template": {"spec": {"containers": image}}}}));
    cluster.settle();
    cluster.advance_time(20, |cluster| kubelets.tick(cluster));
    assert_eq!(images(&cluster), ["shop:1"]);
    assert_eq!(cluster.all(Resource::REPLICA_SETS).len(), 2, "a rollback reuses the old ReplicaSet");
    let annotations = &cluster.get(&web()).unwrap()["metadata"]["annotations"];
    assert_eq!(annotations["deployment.kubernetes.io/revision"], "3");
}

#[test]
fn pods_of_an_unreachable_node_are_replaced_and_the_node_recovers() {
    let (mut cluster, mut kubelets) = web_cluster();
    cluster.settle();
    cluster.advance_time(5, |cluster| kubelets.tick(cluster));
    assert_eq!(cluster.state.pods_on("n2").count(), 3);

    kubelets.alive = vec!["n1"];
    cluster.advance_time(6, |cluster| kubelets.tick(cluster));
    assert_eq!(ready_endpoints(&cluster), 3, "no traffic is routed to an unreachable node");
    assert_eq!(
        cluster.state.pods_on("n2").filter(|pod| pod.is_deleting()).count(),
        0,
        "the pods still tolerate the taint"
    );
    cluster.advance_time(10, |cluster| kubelets.tick(cluster));
    assert_eq!(cluster.state.pods_on("n2").filter(|pod| pod.is_deleting()).count(), 3);
    assert_eq!(ready(&cluster.state), 6);
    assert_eq!(ready_endpoints(&cluster), 6);
    cluster.advance_time(45, |cluster| kubelets.tick(cluster));
    assert_eq!(
        cluster.all(Resource::PODS).len(),
        6,
        "pods on the unreachable node are force-deleted after their grace period"
    );

    kubelets.alive = vec!["n1", "n2"];
    cluster.advance_time(6, |cluster| kubelets.tick(cluster));
    let node = cluster.get(&ObjectRef::cluster(Resource::NODES, "n2")).unwrap();
    assert!(node["spec"]["taints"].is_null(), "{node}");
}

#[test]
fn deleted_namespace_is_emptied_and_removed() {
    let (mut cluster, mut kubelets) = web_cluster();
    cluster.settle();
    cluster.advance_time(5, |cluster| kubelets.tick(cluster));
    let namespace = ObjectRef::cluster(Resource::NAMESPACES, "default");
    cluster.delete(&namespace, None, None);
    cluster.settle();
    cluster.advance_time(10, |cluster| kubelets.tick(cluster));
    assert!(cluster.get(&namespace).is_none());
    assert!(cluster.objects.keys().all(|object| object.namespace.is_empty()));
}

#[test]
fn deleting_a_deployment_deletes_its_pods() {
    let (mut cluster, mut kubelets) = web_cluster();
    cluster.settle();
    cluster.advance_time(5, |cluster| kubelets.tick(cluster));
    cluster.remove(&web());
    cluster.settle();
    cluster.advance_time(5, |cluster| kubelets.tick(cluster));
    assert!(cluster.all(Resource::REPLICA_SETS).is_empty());
    assert!(cluster.all(Resource::PODS).is_empty());
    assert_eq!(ready_endpoints(&cluster), 0);
}

fn small_web_cluster() -> Vec<Value> {
    vec![namespace("default"), node("n1", "True"), service("web", "web"), deployment("web", 3, "shop:1")]
}

#[test]
fn rollout_completes_across_leader_changes() {
    run_with_crashes(&small_web_cluster, &|cluster| {
        let mut kubelets = FakeKubelets::new(&["n1"]);
        cluster.advance_time(6, |cluster| kubelets.tick(cluster));
        assert_eq!((ready(&cluster.state), ready_endpoints(cluster)), (3, 3));
        let image = json!([{"name": "main", "image": "shop:2"}]);
        cluster.edit(&web(), json!({"spec": {"template": {"spec": {"containers": image}}}}));
        cluster.advance_time(20, |cluster| kubelets.tick(cluster));
        assert_eq!((ready(&cluster.state), ready_endpoints(cluster)), (3, 3));
        assert_eq!((images(cluster), cluster.all(Resource::REPLICA_SETS).len()), (vec!["shop:2".to_owned()], 2));
    });
}

#[test]
fn namespace_is_emptied_across_leader_changes() {
    run_with_crashes(&small_web_cluster, &|cluster| {
        let mut kubelets = FakeKubelets::new(&["n1"]);
        cluster.advance_time(4, |cluster| kubelets.tick(cluster));
        cluster.delete(&ObjectRef::cluster(Resource::NAMESPACES, "default"), None, None);
        cluster.advance_time(12, |cluster| kubelets.tick(cluster));
        assert!(cluster.objects.keys().all(|object| object.namespace.is_empty()));
        assert!(cluster.all(Resource::NAMESPACES).is_empty());
    });
}

#[test]
fn pods_of_an_unreachable_node_are_replaced_across_leader_changes() {
    let objects = || {
        let web = with(deployment("web", 2, "shop:1"), tolerating_for_ten_seconds());
        vec![namespace("default"), node("n1", "True"), node("n2", "True"), web]
    };
    run_with_crashes(&objects, &|cluster| {
        let mut kubelets = FakeKubelets::new(&["n1", "n2"]);
        cluster.advance_time(6, |cluster| kubelets.tick(cluster));
        assert_eq!(cluster.state.pods_on("n2").count(), 1);
        kubelets.alive = vec!["n1"];
        cluster.advance_time(45, |cluster| kubelets.tick(cluster));
        let remaining = cluster.state.pods_on("n1").filter(|pod| !pod.is_deleting()).count();
        assert_eq!((remaining, ready(&cluster.state)), (2, 2));
    });
}
