//! Tests the whole controller manager against a real API registry, backed by the store's in-memory state machine
//! without Raft: a Deployment becomes pods on nodes, and a new leader continues where the old one stopped.

mod accounts;
mod actions;
mod claims;
mod deletions;
mod devices;
mod disruptions;
mod endpoints;
mod ingresses;
mod leadership;
mod scheduling;
mod shared_names;
mod workloads;

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use xebec_apiserver::aggregation::Aggregator;
use xebec_apiserver::registry::{Patch, PatchKind, WriteOptions};
use xebec_apiserver::testing::{Fixture, cx, kind, target};
use xebec_controllers::{ClockReading, ClusterState, Key, Outcome, Settings, reconcile};
use xebec_proto::v1::{NodeUsage, PodUsage};
use xebec_store::Leadership;

use super::{NodeWatch, RuntimeDeps, run};
use crate::agent_sessions::{NodeLiveness, NodeUsageReport};

const GRACE: Duration = Duration::from_secs(1);

/// Fake nodes that always have a fresh heartbeat, except a node named `silent`, which sent only one.
struct FakeNodes {
    names: Vec<&'static str>,
    started: Instant,
    changed: watch::Sender<u64>,
}

impl NodeWatch for FakeNodes {
    fn liveness(&self) -> Vec<NodeLiveness> {
        let last = |name: &str| if name == "silent" { self.started } else { Instant::now() };
        let liveness_of =
            |name: &&str| NodeLiveness { name: (*name).to_owned(), last_heard: last(name), connected: true };
        self.names.iter().map(liveness_of).collect()
    }

    fn changed(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    fn usage(&self) -> Vec<NodeUsageReport> {
        let pod = PodUsage {
            namespace: "default".into(),
            name: "busy".into(),
            cpu_nanocores: 7,
            memory_bytes: 8,
            ..PodUsage::default()
        };
        let usage = |name: &&str| NodeUsageReport {
            node: (*name).to_owned(),
            usage: NodeUsage { pods: vec![pod.clone()], ..NodeUsage::default() },
        };
        self.names.iter().map(usage).collect()
    }
}

struct Master {
    fixture: Fixture,
    leadership: watch::Sender<Leadership>,
    settings: watch::Sender<Settings>,
    runtime: JoinHandle<()>,
}

impl Master {
    async fn start(nodes: &[&'static str]) -> Master {
        Master::start_with(nodes, reconcile).await
    }

    async fn start_with(nodes: &[&'static str], decide: fn(&ClusterState, &Key, ClockReading) -> Outcome) -> Master {
        let fixture = Fixture::new().await;
        for node in nodes {
            let body = json!({"status": {
                "conditions": [{"type": "Ready", "status": "True"}],
                "allocatable": {"cpu": "2", "memory": "4Gi", "pods": "110"},
            }});
            let node = target("nodes", None, node);
            fixture.create(&node, json!({})).await.unwrap();
            let status = node.subresource(xebec_model::Subresource::Status);
            let patch = Patch { kind: PatchKind::Merge, body };
            fixture.registry.patch(&cx(), &status, &patch, &WriteOptions::default()).await.unwrap();
        }
        let leadership = watch::Sender::new(Leadership { leader: None, term: 0, is_leader: false });
        let settings = watch::Sender::new(Settings {
            cluster_cidr: "10.42.0.0/16".parse().unwrap(),
            node_monitor_grace: GRACE,
            serving_ca: "the CA".into(),
        });
        let deps = RuntimeDeps {
            registry: fixture.registry.clone(),
            leadership: leadership.subscribe(),
            nodes: Arc::new(FakeNodes {
                names: nodes.to_vec(),
                started: Instant::now(),
                changed: watch::Sender::new(0),
            }),
            aggregator: Aggregator::default(),
            settings: settings.subscribe(),
            decide,
        };
        let runtime = tokio::spawn(run(deps, std::future::pending()));
        Master { fixture, leadership, settings, runtime }
    }

    fn lead(&self, term: u64) {
        self.leadership.send_replace(Leadership { leader: Some(1), term, is_leader: true });
    }

    fn step_down(&self, term: u64) {
        self.leadership.send_replace(Leadership { leader: Some(2), term, is_leader: false });
    }

    /// Simulates losing contact with the majority.
    fn pause(&self, term: u64) {
        self.leadership.send_replace(Leadership { leader: None, term, is_leader: false });
    }

    fn objects(&self, plural: &str) -> Vec<Value> {
        self.fixture.cache.list(kind(plural), None).iter().map(|stored| stored.to_value()).collect()
    }

    async fn wait_until(&self, description: &str, condition: impl Fn(&Master) -> bool) {
        let mut revisions = self.fixture.cache.revisions();
        let waiting = async {
            while !condition(self) {
                revisions.changed().await.expect("the cache is still running");
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(10), waiting).await;
        assert!(
            waited.is_ok(),
            "timed out after ten seconds waiting until {description}; pods: {:#?}",
            self.objects("pods")
        );
    }

    fn bound(&self) -> usize {
        self.objects("pods").iter().filter(|pod| pod["spec"]["nodeName"].is_string()).count()
    }

    async fn scale(&self, replicas: u32) {
        let patch = Patch { kind: PatchKind::Merge, body: json!({"spec": {"replicas": replicas}}) };
        let web = target("deployments", Some("default"), "web");
        self.fixture.registry.patch(&cx(), &web, &patch, &WriteOptions::default()).await.unwrap();
    }

    fn pod(&self, name: &str) -> Value {
        self.fixture.cache.get(kind("pods"), Some("default"), name).map_or(Value::Null, |stored| stored.to_value())
    }

    /// Creates a pod with this CPU request.
    async fn run_pod(&self, name: &str, cpu: &str, mut spec: Value) {
        spec["containers"] = json!([{"name": "main", "image": "shop", "resources": {"requests": {"cpu": cpu}}}]);
        self.fixture.create(&target("pods", Some("default"), name), json!({ "spec": spec })).await.unwrap();
    }
}

impl Drop for Master {
    fn drop(&mut self) {
        self.runtime.abort();
    }
}

fn web(replicas: u32) -> Value {
    json!({"spec": {
        "replicas": replicas, "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "main", "image": "shop"}]},
        },
    }})
}

async fn deploy(master: &Master, replicas: u32) {
    master.fixture.create(&target("serviceaccounts", Some("default"), "default"), json!({})).await.ok();
    master.fixture.create(&target("deployments", Some("default"), "web"), web(replicas)).await.unwrap();
}

/// Marks a pod as ready, as its node would.
async fn become_ready(master: &Master, pod: &Value) {
    let name = pod["metadata"]["name"].as_str().unwrap();
    let ready = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    let status = target("pods", Some("default"), name).subresource(xebec_model::Subresource::Status);
    let patch = Patch { kind: PatchKind::Merge, body: ready };
    master.fixture.registry.patch(&cx(), &status, &patch, &WriteOptions::default()).await.unwrap();
}

#[tokio::test]
async fn a_deployment_becomes_bound_pods_spread_over_the_nodes() {
    let master = Master::start(&["n1", "n2"]).await;
    master.lead(1);
    deploy(&master, 6).await;
    master.wait_until("six pods are bound", |master| master.bound() == 6).await;
    let on = |node: &str| master.objects("pods").iter().filter(|pod| pod["spec"]["nodeName"] == node).count();
    assert_eq!((on("n1"), on("n2")), (3, 3));
    master
        .wait_until("nodes have pod CIDRs", |m| m.objects("nodes").iter().all(|n| n["spec"]["podCIDR"].is_string()))
        .await;
    let has_event = |m: &Master, reason: &str| m.objects("events").iter().any(|event| event["reason"] == reason);
    master.wait_until("events are recorded", |m| has_event(m, "Scheduled") && has_event(m, "ScalingReplicaSet")).await;
}

#[tokio::test]
async fn ca_change_is_published_to_namespaces() {
    let master = Master::start(&[]).await;
    master.fixture.create(&target("namespaces", None, "shop"), json!({})).await.unwrap();
    master.lead(1);
    let has_ca =
        |ca: &'static str| move |m: &Master| m.objects("configmaps").iter().any(|map| map["data"]["ca.crt"] == ca);
    master.wait_until("the CA is published", has_ca("the CA")).await;
    master.settings.send_modify(|settings| settings.serving_ca = "both CAs".into());
    master.wait_until("both CAs are published", has_ca("both CAs")).await;
}
