//! Tests pod eviction by the node.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use xebec_node_plan::pod::observed::Observed;

use super::fixture::{NodeFixture, pod};
use crate::agent::subsystems;
use crate::containerd::fake::FakeRuntime;

#[tokio::test]
async fn pod_over_its_ephemeral_storage_limit_is_evicted_with_a_message() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let container =
        |name: &str| json!({"name": name, "image": "busybox", "resources": {"limits": {"ephemeral-storage": "1Mi"}}});
    for name in ["greedy", "modest"] {
        let spec = json!({"hostNetwork": true, "hostIPC": true, "containers": [container(name)]});
        fixture.assign(&pod(name, &spec)).await;
        fixture.until(name, "it runs", Observed::any_running).await;
    }
    runtime.set_written("greedy", 2 << 20);
    runtime.set_written("modest", 1 << 19);
    let images = subsystems::image_gc(&fixture.node, fixture.pods.clone());
    subsystems::evictor(&fixture.node, fixture.pods.clone(), images).check_disk().await;
    fixture.until("greedy", "it is evicted", |observed| observed.eviction.is_some() && !observed.any_running()).await;
    assert!(runtime.log().contains(&"signal 9 greedy".to_owned()), "an ephemeral storage eviction has no grace period");
    let status = fixture.status("greedy");
    assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Evicted")));
    assert_eq!(status.message.unwrap(), "Container greedy exceeded its local ephemeral storage limit \"1Mi\".");
    assert!(fixture.pods.view("modest").unwrap().observed.borrow().any_running());
    fixture.close().await;
}

#[tokio::test]
async fn eviction_with_a_grace_period_sends_sigterm_first() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let container = json!({"name": "main", "image": "busybox"});
    fixture.assign(&pod("p", &json!({"hostNetwork": true, "hostIPC": true, "containers": [container]}))).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.pods.evict("p", "The node was low on resource: memory.", Duration::from_secs(30));
    fixture.until("p", "it is evicted", |observed| observed.eviction.is_some() && !observed.any_running()).await;
    let log = runtime.log();
    assert!(log.contains(&"signal 15 main".to_owned()) && !log.contains(&"signal 9 main".to_owned()), "{log:?}");
    fixture.close().await;
}
