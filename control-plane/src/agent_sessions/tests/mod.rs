//! Tests of the node hub with a real registry and a real gRPC connection. The test acts as the node agent.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Uri;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Server};
use tonic::{Code, Request, Streaming};
use xebec_apiserver::aggregation::Aggregator;
use xebec_apiserver::authn::User;
use xebec_apiserver::registry::{DeleteOptions, Target, WriteOptions};
use xebec_apiserver::testing::{Fixture, cx, target};
use xebec_controllers::{Settings, reconcile};
use xebec_model::Subresource;
use xebec_model::meta::conditions;
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::node_down::Message as Down;
use xebec_proto::v1::node_up::Message as Up;
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::nodes_server::NodesServer;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{
    Endpoint, Heartbeat, Hello, NetworkChange, NodeDown, NodeEvent, NodeUp, OpenStream, PodStatus, PodTerminated,
    StreamFrame, Subscribe, TrustedAuthorities, UsageWanted,
};
use xebec_store::Leadership;
use xebec_test_support::wait;

use super::{NodeHub, NodeHubConfig, NodeStreams};
use crate::controller_manager::{RuntimeDeps, run};

mod decodings;
mod device_claims;
mod heartbeats;
mod images;
mod not_ready;
mod static_pods;
mod streams;
mod terminating;
mod volumes;

const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Buffer size of the in-memory connection, in each direction.
const PIPE_BYTES: usize = 1 << 16;

struct TestCluster {
    fixture: Fixture,
    hub: NodeHub,
    masters: watch::Sender<Vec<String>>,
}

async fn cluster() -> TestCluster {
    let fixture = Fixture::new().await;
    let (hub, masters) = hub(&fixture);
    TestCluster { fixture, hub, masters }
}

fn hub(fixture: &Fixture) -> (NodeHub, watch::Sender<Vec<String>>) {
    let (masters, receiver) = watch::channel(vec!["m1:6443".to_owned()]);
    let config = NodeHubConfig {
        master_name: "m1".into(),
        cluster_id: "c".into(),
        supersedes: Vec::new(),
        cluster_cidr: "10.42.0.0/16".parse().unwrap(),
        service_cidr: "10.43.0.0/16".parse().unwrap(),
        heartbeat_interval: HeartbeatInterval::from_millis(3_000),
    };
    (NodeHub::new(fixture.registry.clone(), receiver, config), masters)
}

impl TestCluster {
    /// Opens a connection authenticated as `user`. It uses no socket, so a paused clock advances only when all tasks
    /// are idle.
    async fn connect(&self, user: User) -> NodesClient<Channel> {
        let (client_end, server_end) = tokio::io::duplex(PIPE_BYTES);
        let user = Arc::new(user);
        let service = NodesServer::with_interceptor(self.hub.service(), move |mut request: Request<()>| {
            request.extensions_mut().insert(user.clone());
            Ok(request)
        });
        let server = Server::builder().add_service(service);
        tokio::spawn(server.serve_with_incoming(tokio_stream::once(io::Result::Ok(server_end))));
        let mut client_end = Some(client_end);
        let connector = tower::service_fn(move |_: Uri| {
            let pipe = client_end.take().ok_or_else(|| io::Error::other("the test connection can be used only once"));
            async move { pipe.map(TokioIo::new) }
        });
        // The name is never resolved.
        let endpoint = tonic::transport::Endpoint::from_static("http://localhost");
        NodesClient::new(endpoint.connect_with_connector(connector).await.unwrap())
    }

    async fn agent(&self, node: &str) -> Agent {
        Agent::open(self.connect(User::node(node)).await, hello(node)).await.unwrap()
    }

    async fn bound_pod(&self, name: &str, node: &str) -> Value {
        let pod = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
        self.fixture.create(&pods(name), pod).await.unwrap();
        let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"kind": "Node", "name": node}});
        self.fixture.create(&pods(name).subresource(Subresource::Binding), binding).await.unwrap();
        self.stored(&pods(name)).unwrap()
    }

    fn stored(&self, target: &Target) -> Option<Value> {
        let stored = self.fixture.cache.get(target.kind, target.namespace.as_deref(), &target.name)?;
        Some(stored.to_value())
    }

    /// Runs the scheduler and controllers on this master until the returned senders are dropped.
    fn lead(&self) -> (watch::Sender<Leadership>, watch::Sender<Settings>) {
        let leadership = watch::Sender::new(Leadership { leader: Some(1), term: 1, is_leader: true });
        let settings = watch::Sender::new(Settings {
            cluster_cidr: "10.42.0.0/16".parse().unwrap(),
            node_monitor_grace: WAIT_TIMEOUT,
            serving_ca: String::new(),
        });
        let parts = RuntimeDeps {
            registry: self.fixture.registry.clone(),
            leadership: leadership.subscribe(),
            nodes: Arc::new(self.hub.clone()),
            aggregator: Aggregator::default(),
            settings: settings.subscribe(),
            decide: reconcile,
        };
        tokio::spawn(run(parts, std::future::pending()));
        (leadership, settings)
    }

    /// Waits until the object satisfies the condition.
    async fn until(&self, target: &Target, is_satisfied: impl Fn(Option<&Value>) -> bool) {
        assert!(
            wait::becomes_true_async(WAIT_TIMEOUT, || is_satisfied(self.stored(target).as_ref())).await,
            "{:?}",
            self.stored(target)
        );
    }
}

fn pods(name: &str) -> Target {
    target("pods", Some("default"), name)
}

fn hello(node: &str) -> Hello {
    let described = json!({"metadata": {"labels": {"zone": "a"}}, "status": {"capacity": {"cpu": "2", "memory": "1Gi", "pods": "10"},
        "addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}});
    Hello {
        node_name: node.into(),
        node_json: described.to_string().into(),
        agent_version: "test".into(),
        takes_heartbeat_interval: false,
    }
}

struct Agent {
    up: mpsc::Sender<NodeUp>,
    down: Streaming<NodeDown>,
    client: NodesClient<Channel>,
}

impl Agent {
    async fn open(mut client: NodesClient<Channel>, hello: Hello) -> Result<Agent, tonic::Status> {
        let (up, messages) = mpsc::channel(16);
        up.send(NodeUp { message: Some(Up::Hello(hello)) }).await.unwrap();
        let down = client.session(ReceiverStream::new(messages)).await?.into_inner();
        let mut agent = Agent { up, down, client };
        let Some(Down::Welcome(welcome)) = agent.next().await else { panic!("no welcome") };
        assert_eq!((welcome.master_name.as_str(), welcome.masters.len()), ("m1", 1));
        Ok(agent)
    }

    async fn send(&self, message: Up) {
        self.up.send(NodeUp { message: Some(message) }).await.unwrap();
    }

    /// The next message, the masters' keepalive included; `None` when the session has ended.
    async fn next(&mut self) -> Option<Down> {
        let received = tokio::time::timeout(WAIT_TIMEOUT, self.down.message())
            .await
            .expect("timed out waiting for a message from the hub");
        received.ok()??.message
    }

    /// Returns the next message other than a keep-alive, a network change or the CSI drivers.
    async fn next_update(&mut self) -> Down {
        loop {
            match self.next().await.expect("the session has ended") {
                Down::MastersChanged(_) | Down::NetworkChange(_) | Down::StorageDrivers(_) => {}
                work => return work,
            }
        }
    }

    /// Subscribes as older agents do, and returns the names of the pods in the full sync.
    async fn sync(&mut self) -> Vec<String> {
        self.subscribe(Subscribe::default()).await
    }

    async fn subscribe(&mut self, subscribe: Subscribe) -> Vec<String> {
        self.send(Up::Subscribe(subscribe)).await;
        let mut names = Vec::new();
        loop {
            match self.next_update().await {
                Down::PodAssigned(assigned) => names.push(name(&assigned.pod_json)),
                Down::SyncComplete(_) => return names,
                other => panic!("{other:?}"),
            }
        }
    }

    /// The next message about a Service or its endpoints.
    async fn next_service(&mut self) -> Change {
        loop {
            let Down::NetworkChange(network_change) = self.next().await.expect("the session has ended") else {
                continue;
            };
            if let Some(change @ (Change::Service(_) | Change::Endpoints(_))) = network_change.change {
                return change;
            }
        }
    }

    async fn assigned(&mut self) -> Value {
        match self.next_update().await {
            Down::PodAssigned(assigned) => serde_json::from_slice(&assigned.pod_json).unwrap(),
            other => panic!("{other:?}"),
        }
    }
}

fn name(json: &Bytes) -> String {
    let object: Value = serde_json::from_slice(json).unwrap();
    object["metadata"]["name"].as_str().unwrap().to_owned()
}

fn status_of(pod: &Value, status: Value) -> Up {
    let text = |field: &str| pod["metadata"][field].as_str().unwrap().to_owned();
    let (namespace, name, uid) = (text("namespace"), text("name"), text("uid"));
    Up::PodStatus(PodStatus { namespace, name, uid, status_json: status.to_string().into() })
}

fn condition(status: &str) -> Up {
    let ready = json!([{"type": "Ready", "status": status, "reason": "Agent", "message": ""}]);
    Up::Heartbeat(Heartbeat { sequence: 1, conditions_json: ready.to_string().into(), ..Default::default() })
}

#[tokio::test]
async fn session_for_another_node_is_rejected() {
    let cluster = cluster().await;
    let rejection_code = async |user, node| {
        Agent::open(cluster.connect(user).await, hello(node)).await.err().expect("the session must be rejected").code()
    };
    assert_eq!(rejection_code(User::node("n1"), "n2").await, Code::PermissionDenied);
    assert_eq!(rejection_code(User::scheduler(), "n1").await, Code::PermissionDenied);
    assert!(cluster.hub.liveness().is_empty());
}

/// [`Agent::open`] panics if the first message is not a Welcome.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn welcome_precedes_concurrent_broadcasts() {
    let cluster = cluster().await;
    let client = cluster.connect(User::node("n1")).await;
    for _ in 0..100 {
        let hub = cluster.hub.clone();
        // Fewer than the outbox capacity.
        let broadcasts = tokio::spawn(async move {
            (0..500).for_each(|_| hub.set_trusted_cas(TrustedAuthorities::default()));
        });
        Agent::open(client.clone(), hello("n1")).await.unwrap();
        broadcasts.await.unwrap();
    }
}

#[tokio::test]
async fn pod_lifecycle_from_binding_to_removal() {
    let cluster = cluster().await;
    cluster.bound_pod("early", "n1").await;
    let mut agent = cluster.agent("n1").await;
    assert_eq!(agent.sync().await, ["early"]);

    let pod = cluster.bound_pod("late", "n1").await;
    cluster.bound_pod("elsewhere", "n2").await;
    assert_eq!(agent.assigned().await["metadata"]["name"], "late");

    agent.send(status_of(&pod, json!({"phase": "Running", "podIP": "10.42.1.2"}))).await;
    cluster.until(&pods("late"), |pod| pod.unwrap()["status"]["phase"] == "Running").await;
    let stored = cluster.stored(&pods("late")).unwrap();
    assert!(conditions::is_true(&stored, "PodScheduled"), "the scheduler's condition stays: {stored}");

    let cx = cx();
    cluster.fixture.registry.delete(&cx, &pods("late"), &DeleteOptions::default()).await.unwrap();
    assert!(agent.assigned().await["metadata"]["deletionTimestamp"].is_string());
    let uid = pod["metadata"]["uid"].as_str().unwrap().to_owned();
    let terminated = PodTerminated { namespace: "default".into(), name: "late".into(), uid: uid.clone() };
    agent.send(Up::PodTerminated(terminated)).await;
    let Down::PodRemoved(removed) = agent.next_update().await else { panic!("not removed") };
    assert_eq!(removed.uid, uid);
    assert!(cluster.stored(&pods("late")).is_none());
}

#[tokio::test]
async fn a_report_on_a_pod_of_another_uid_changes_nothing() {
    let cluster = cluster().await;
    let mut pod = cluster.bound_pod("a", "n1").await;
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    let right = status_of(&pod, json!({"phase": "Running"}));
    pod["metadata"]["uid"] = json!("another");
    agent.send(status_of(&pod, json!({"phase": "Failed"}))).await;
    let (namespace, name) = ("default".to_owned(), "a".to_owned());
    agent.send(Up::PodTerminated(PodTerminated { namespace, name, uid: "another".into() })).await;
    agent.send(right).await;
    cluster.until(&pods("a"), |pod| pod.unwrap()["status"]["phase"] == "Running").await;
}

#[tokio::test]
async fn node_is_registered_and_only_the_leader_clears_unknown() {
    let cluster = cluster().await;
    let node = target("nodes", None, "n1");
    let mut agent = cluster.agent("n1").await;
    agent.send(condition("True")).await;
    agent.sync().await;
    cluster.until(&node, |node| node.is_some_and(|node| conditions::is_true(node, "Ready"))).await;
    let mut stored = cluster.stored(&node).unwrap();
    assert_eq!(stored["metadata"]["labels"]["zone"], "a");
    assert_eq!(stored["status"]["capacity"]["cpu"], "2");

    let (cx, status) = (cx(), node.clone().subresource(Subresource::Status));
    let write = async |stored| cluster.fixture.registry.update(&cx, &status, stored, &WriteOptions::default()).await;
    stored["status"]["conditions"][0]["status"] = json!("Unknown");
    stored["status"]["conditions"][0]["reason"] = json!(xebec_controllers::nodes::lifecycle::NODE_STATUS_UNKNOWN);
    write(stored).await.unwrap();
    let report = json!([{"type": "Ready", "status": "True"}, {"type": "DiskPressure", "status": "True"}]);
    let conditions_json = report.to_string().into();
    agent.send(Up::Heartbeat(Heartbeat { sequence: 2, conditions_json, ..Default::default() })).await;
    cluster.until(&node, |node| conditions::is_true(node.unwrap(), "DiskPressure")).await;
    let reported = cluster.stored(&node).unwrap();
    assert!(!conditions::is_true(&reported, "Ready"), "the node stays Unknown until the leader clears it: {reported}");

    let mut cleared = reported;
    cleared["status"]["conditions"] = json!([]);
    write(cleared).await.unwrap();
    cluster.until(&node, |node| conditions::is_true(node.unwrap(), "Ready")).await;
}

#[tokio::test]
async fn a_second_session_ends_the_first() {
    let cluster = cluster().await;
    let mut first = cluster.agent("n1").await;
    let second = cluster.agent("n1").await;
    while first.next().await.is_some() {}
    assert!(cluster.hub.liveness()[0].connected, "the second session is still connected");
    drop(second);
    let mut changed = cluster.hub.changed();
    while cluster.hub.liveness()[0].connected {
        tokio::time::timeout(WAIT_TIMEOUT, changed.changed()).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn detailed_usage_requests_are_sent_to_the_node_once() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    for files in [false, false, true, false] {
        assert!(cluster.hub.report_in_detail("n1", UsageWanted { files }).is_some());
    }
    assert!(cluster.hub.renew_certificate("n1"), "the renewal request marks the end of the messages");
    let mut received = Vec::new();
    loop {
        match agent.next().await.expect("the session has ended") {
            Down::UsageWanted(wanted) => received.push(wanted.files),
            Down::RenewCertificate(_) => break,
            _ => {}
        }
    }
    assert_eq!(received, [false, true]);
}

#[tokio::test]
async fn agents_are_sent_new_masters() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    cluster.masters.send_replace(vec!["m1:6443".into(), "m2:6443".into()]);
    loop {
        let Some(Down::MastersChanged(changed)) = agent.next().await else { panic!("expected only keep-alives") };
        if changed.masters.len() == 2 {
            return;
        }
    }
}

#[tokio::test]
async fn events_are_stored_and_counted() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    let involved = json!({"kind": "Pod", "namespace": "default", "name": "a"}).to_string();
    for _ in 0..3 {
        agent
            .send(Up::Event(NodeEvent {
                namespace: "default".into(),
                involved_object_json: involved.clone().into(),
                r#type: "Warning".into(),
                reason: "Failed".into(),
                message: "no such image".into(),
            }))
            .await;
    }
    let kind = target("events", None, "").kind;
    let events = || cluster.fixture.cache.list(kind, Some("default"));
    let is_counted = || matches!(events().as_slice(), [event] if event.to_value()["count"] == 3);
    assert!(wait::becomes_true_async(WAIT_TIMEOUT, is_counted).await, "{:?}", events());
}

#[tokio::test]
async fn endpoint_changes_are_sent_in_the_format_the_agent_supports() {
    let cluster = cluster().await;
    let service = json!({"spec": {"clusterIP": "10.43.0.9", "ports": [{"port": 80}]}});
    cluster.fixture.create(&target("services", Some("default"), "web"), service).await.unwrap();
    let (mut old, mut new) = (cluster.agent("n1").await, cluster.agent("n2").await);
    old.sync().await;
    new.subscribe(Subscribe { last_revision: 0, takes_endpoints_change: true }).await;

    let slice = json!({"metadata": {"labels": {"kubernetes.io/service-name": "web"}}, "addressType": "IPv4",
        "ports": [{"name": "", "port": 8080}], "endpoints": [{"addresses": ["10.42.1.2"]}]});
    cluster.fixture.create(&target("endpointslices", Some("default"), "web-1"), slice).await.unwrap();
    let endpoint = Endpoint { address: "10.42.1.2".into(), port: 8080 };
    let Change::Service(whole) = old.next_service().await else { panic!("an older agent must get the whole Service") };
    assert_eq!(whole.ports[0].endpoints, std::slice::from_ref(&endpoint));
    let Change::Endpoints(change) = new.next_service().await else {
        panic!("a newer agent must get only the endpoint delta")
    };
    assert_eq!((&change.ports[0].added, &change.ports[0].removed), (&vec![endpoint], &Vec::new()));
}

const LOOKALIKES: [(&str, &str, &str); 6] = [
    ("Pod", "pods", "a"),
    ("Node", "nodes", "n1"),
    ("Service", "services", "a"),
    ("Secret", "secrets", "a"),
    ("ConfigMap", "configmaps", "a"),
    ("EndpointSlice", "endpointslices", "a"),
];

impl TestCluster {
    /// Creates one object of each kind that is sent to nodes.
    async fn one_of_each(&self) {
        let references =
            json!([{"name": "s", "secret": {"secretName": "a"}}, {"name": "c", "configMap": {"name": "a"}}]);
        let pod =
            json!({"spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "i"}], "volumes": references}});
        let service = json!({"spec": {"clusterIP": "10.43.0.9", "ports": [{"port": 80}]}});
        let slice = json!({"metadata": {"labels": {"kubernetes.io/service-name": "a"}}, "addressType": "IPv4",
            "ports": [{"name": "", "port": 80}], "endpoints": [{"addresses": ["10.42.1.2"], "targetRef": {"kind": "Pod", "name": "a"}}]});
        let bodies = [pod, json!({"spec": {"podCIDR": "10.42.1.0/24"}}), service, json!({}), json!({}), slice];
        for ((_, plural, name), body) in LOOKALIKES.into_iter().zip(bodies) {
            let namespace = (plural != "nodes").then_some("default");
            self.fixture.create(&target(plural, namespace, name), body).await.unwrap();
        }
    }

    /// Defines a custom resource named like a core kind, and creates an object with the same name as one that nodes
    /// know.
    async fn lookalike(&self, (kind, plural, name): (&str, &str, &str)) -> Target {
        let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
        let definition = json!({"spec": {"group": "mesh.example", "names": {"kind": kind, "plural": plural},
            "scope": if kind == "Node" { "Cluster" } else { "Namespaced" },
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]}});
        let named = target("customresourcedefinitions", None, &format!("{plural}.mesh.example"));
        self.fixture.create(&named, definition).await.unwrap();
        let kind = self.fixture.cache.catalogue().find("mesh.example", "v1", plural).unwrap();
        let object = Target::new(kind, kind.is_namespaced().then_some("default"), name);
        self.fixture.create(&object, json!({"spec": {"nodeName": "n2"}})).await.unwrap();
        object
    }
}

impl Agent {
    /// Returns the messages of a full sync, with the generations zeroed.
    async fn state(&mut self) -> Vec<Down> {
        self.send(Up::Subscribe(Subscribe::default())).await;
        let mut messages = Vec::new();
        loop {
            match self.next().await.expect("the session has ended") {
                Down::SyncComplete(_) => return messages,
                Down::MastersChanged(_) => {}
                Down::NetworkChange(change) => {
                    messages.push(Down::NetworkChange(NetworkChange { generation: 0, ..change }))
                }
                other => messages.push(other),
            }
        }
    }
}

#[tokio::test]
async fn custom_resources_named_like_core_kinds_are_not_sent_to_nodes() {
    let mut cluster = cluster().await;
    cluster.one_of_each().await;
    let mut joined = cluster.agent("n1").await;
    joined.sync().await;
    cluster.until(&target("nodes", None, "n1"), |node| node.unwrap()["status"]["addresses"].is_array()).await;
    let mut agent = cluster.agent("n1").await;
    let before = agent.state().await;
    let mut objects = Vec::new();
    for lookalike in LOOKALIKES {
        objects.push(cluster.lookalike(lookalike).await);
    }

    let (first, _masters) = (cluster.hub.clone(), cluster.masters.clone());
    (cluster.hub, cluster.masters) = hub(&cluster.fixture);
    assert_eq!(cluster.agent("n1").await.state().await, before, "a newly started master sends the same state");
    for object in objects {
        cluster.fixture.registry.delete(&cx(), &object, &DeleteOptions::default()).await.unwrap();
    }
    cluster.bound_pod("last", "n1").await;
    let next = loop {
        match agent.next().await.expect("the session stays open") {
            Down::MastersChanged(_) => {}
            // A batch that was pending during the sync repeats the node when it is due.
            Down::NetworkChange(NetworkChange { change: change @ Some(Change::Node(_)), .. }) => {
                let repeated = Down::NetworkChange(NetworkChange { generation: 0, change });
                assert!(before.contains(&repeated), "{repeated:?}");
            }
            next => break next,
        }
    };
    assert!(matches!(&next, Down::PodAssigned(pod) if name(&pod.pod_json) == "last"), "{next:?}");
    drop(first);
}
