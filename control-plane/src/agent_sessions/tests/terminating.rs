//! Tests, with a paused clock, of how long other nodes are waited for when a pod that is a Service endpoint terminates.

use xebec_proto::session::{HEARTBEAT, LATE_TIMEOUT};
use xebec_proto::v1::NetworkApplied;

use super::*;

/// Allowance for in-flight packets and timer lag.
const SLACK: Duration = Duration::from_millis(100);

/// Deletes an endpoint pod on `n1`. Returns that node's agent, another agent, and the generation that removed the
/// endpoint.
async fn terminating_endpoint(cluster: &TestCluster) -> (Agent, Agent, u64) {
    cluster.bound_pod("a", "n1").await;
    let service = json!({"spec": {"clusterIP": "10.43.0.9", "ports": [{"port": 80}]}});
    cluster.fixture.create(&target("services", Some("default"), "web"), service).await.unwrap();
    let slice = |ready: bool| {
        json!({"metadata": {"name": "web-1", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4", "ports": [{"name": "", "port": 80, "protocol": "TCP"}],
        "endpoints": [{"addresses": ["10.42.1.2"], "conditions": {"ready": ready}, "targetRef": {"kind": "Pod", "name": "a", "namespace": "default"}}]})
    };
    let slices = target("endpointslices", Some("default"), "web-1");
    cluster.fixture.create(&slices, slice(true)).await.unwrap();
    let (mut n1, n2) = (cluster.agent("n1").await, cluster.agent("n2").await);
    n1.sync().await;

    let cx = cx();
    cluster.fixture.registry.delete(&cx, &pods("a"), &DeleteOptions::default()).await.unwrap();
    let updated = cluster.fixture.registry.update(&cx, &slices, slice(false), &WriteOptions::default()).await.unwrap();
    (n1, n2, updated.revision)
}

impl Agent {
    async fn acknowledge(&self, generation: u64) {
        self.send(Up::NetworkApplied(NetworkApplied { generation })).await;
    }

    /// Starts sending empty heartbeats, which keep the node alive without waking any task.
    fn start_heartbeats(&self) {
        let up = self.up.clone();
        tokio::spawn(async move {
            while up.send(NodeUp { message: Some(Up::Heartbeat(Heartbeat::default())) }).await.is_ok() {
                tokio::time::sleep(HEARTBEAT).await;
            }
        });
    }

    /// Waits until the agent receives the pod's deletion.
    async fn wait_for_termination(&mut self) {
        assert!(self.assigned().await["metadata"]["deletionTimestamp"].is_string());
    }
}

#[tokio::test(start_paused = true)]
async fn terminating_endpoint_is_stopped_once_all_nodes_acknowledge() {
    let cluster = cluster().await;
    let (mut n1, n2, generation) = terminating_endpoint(&cluster).await;
    let started = Instant::now();
    n1.acknowledge(generation).await;
    n2.acknowledge(generation).await;
    n1.wait_for_termination().await;
    assert!(started.elapsed() < SLACK, "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn terminating_endpoint_waits_for_a_silent_node_until_it_is_late() {
    let cluster = cluster().await;
    let (mut n1, _silent, generation) = terminating_endpoint(&cluster).await;
    let known = cluster.hub.liveness();
    let silent = known.iter().find(|node| node.name == "n2").unwrap();
    n1.start_heartbeats();
    n1.acknowledge(generation).await;
    n1.wait_for_termination().await;
    let silence = silent.last_heard.elapsed();
    assert!((LATE_TIMEOUT..LATE_TIMEOUT + SLACK).contains(&silence), "{silence:?}");
}

#[tokio::test(start_paused = true)]
async fn terminating_endpoint_does_not_wait_for_a_disconnected_node() {
    let cluster = cluster().await;
    let (mut n1, n2, generation) = terminating_endpoint(&cluster).await;
    n1.start_heartbeats();
    n1.acknowledge(generation).await;
    // The paused clock advances only after all resulting work is done.
    tokio::time::sleep(HEARTBEAT).await;
    let disconnected_at = Instant::now();
    drop(n2);
    n1.wait_for_termination().await;
    assert!(disconnected_at.elapsed() < SLACK, "{:?}", disconnected_at.elapsed());
}
