//! Tests static pods. The test writes the manifests, and polls them as the agent does.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use xebec_model::pod::mirror::MIRROR;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::observed::Observed;
use xebec_test_support::wait;

use super::fixture::{NodeFixture, TEST_TIMEOUT, deleted, pod};
use crate::agent::subsystems;
use crate::containerd::fake::FakeRuntime;
use crate::pods::PodView;
use crate::pods::static_pods::StaticPods;

fn write(directory: &Path, label: &str) {
    let container = "{name: web, image: busybox, imagePullPolicy: IfNotPresent}";
    let spec = format!("{{hostNetwork: true, hostIPC: true, containers: [{container}]}}");
    let text = format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: web, labels: {{v: {label}}}}}\nspec: {spec}\n");
    std::fs::write(directory.join("manifests/web.yaml"), text).unwrap();
}

/// Returns the static pods that are running and not terminating.
fn running(fixture: &NodeFixture) -> Vec<String> {
    let runs = |view: &PodView| {
        let observed = view.observed.borrow();
        observed.file.is_some() && observed.any_running() && !view.desired.borrow().is_terminating()
    };
    let views = fixture.pods.views().into_iter().filter(runs);
    views.filter_map(|view| view.desired.borrow().pod.metadata.uid.clone()).collect()
}

/// Polls the manifests until the running pods satisfy `condition`.
async fn poll_until(
    files: &mut StaticPods,
    fixture: &NodeFixture,
    condition: impl Fn(&[String]) -> bool,
) -> Vec<String> {
    wait::until_async("the static pods", TEST_TIMEOUT, async || {
        files.poll();
        let uids = running(fixture);
        if condition(&uids) { Ok(uids) } else { Err(wait::reason(format!("running: {uids:?}"))) }
    })
    .await
    .unwrap()
}

#[tokio::test]
async fn static_pods_follow_their_manifests_and_ignore_their_mirror_pods() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("manifests")).unwrap();
    write(directory.path(), "one");
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let mut files = subsystems::static_pods(&fixture.node, fixture.pods.clone());
    let first = poll_until(&mut files, &fixture, |uids| uids.len() == 1).await;

    for uid in [first[0].as_str(), "another"] {
        let mut mirror = pod(uid, &json!({"containers": []}));
        mirror.metadata.annotations = Some([(MIRROR.to_owned(), uid.to_owned())].into());
        fixture.assign(&mirror).await;
        fixture.assign(&deleted(&mirror, 0)).await;
        fixture.remove(uid).await;
    }
    fixture.set_assigned_pods(&[]).await;
    let last = json!({"hostNetwork": true, "hostIPC": true, "containers": [{"name": "a", "image": "busybox"}]});
    fixture.assign(&pod("last", &last)).await;
    fixture.until("last", "it runs", Observed::any_running).await;
    assert_eq!(running(&fixture), first);
    assert!(fixture.pods.view("another").is_none(), "there is no manifest for that mirror pod");

    write(directory.path(), "two");
    let second = poll_until(&mut files, &fixture, |uids| uids.len() == 1 && uids != first).await;
    assert!(fixture.pods.view(&first[0]).is_none(), "the old and the new pod never run at the same time");
    let path = directory.path().join("manifests/web.yaml");
    std::fs::write(&path, "kind: [").unwrap();
    (0..3).for_each(|_| files.poll());
    assert_eq!(running(&fixture), second, "an invalid manifest does not stop the pod");
    std::fs::remove_file(&path).unwrap();
    poll_until(&mut files, &fixture, |_| fixture.pods.view(&second[0]).is_none()).await;
    fixture.close().await;
}

#[tokio::test]
async fn static_pods_survive_an_agent_restart_and_stop_only_during_a_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("manifests")).unwrap();
    write(directory.path(), "one");
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let mut files = subsystems::static_pods(&fixture.node, fixture.pods.clone());
    let uids = poll_until(&mut files, &fixture, |uids| uids.len() == 1).await;
    fixture.close().await;

    let fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    let mut files = subsystems::static_pods(&fixture.node, fixture.pods.clone());
    (0..3).for_each(|_| files.poll());
    assert_eq!(running(&fixture), uids);
    fixture.node.shutting_down.send_replace(true);
    fixture.pods.send_node_event(&uids[0], PodEvent::NodeShutdown(Duration::ZERO));
    fixture.until(&uids[0], "it has stopped", |observed| !observed.any_running()).await;
    (0..3).for_each(|_| files.poll());
    assert!(running(&fixture).is_empty(), "the node is still shutting down");
    fixture.node.shutting_down.send_replace(false);
    assert_eq!(poll_until(&mut files, &fixture, |uids| uids.len() == 1).await, uids);
    assert!(runtime.log().iter().any(|line| line == "create web 1"), "{:?}", runtime.log());
    fixture.close().await;
}

#[tokio::test]
async fn missing_directory_or_dangling_link_does_not_stop_a_static_pod() {
    let directory = tempfile::tempdir().unwrap();
    let (manifests, moved_dir) = (directory.path().join("manifests"), directory.path().join("away"));
    std::fs::create_dir(&manifests).unwrap();
    write(directory.path(), "one");
    let fixture = NodeFixture::open(directory.path(), "xebec-fake", Arc::new(FakeRuntime::new(&["busybox"]))).await;
    let mut files = subsystems::static_pods(&fixture.node, fixture.pods.clone());
    let uids = poll_until(&mut files, &fixture, |uids| uids.len() == 1).await;
    std::fs::rename(&manifests, moved_dir).unwrap();
    (0..3).for_each(|_| files.poll());
    assert_eq!(running(&fixture), uids);
    std::fs::create_dir(&manifests).unwrap();
    std::os::unix::fs::symlink("nowhere", manifests.join("web.yaml")).unwrap();
    (0..3).for_each(|_| files.poll());
    assert_eq!(running(&fixture), uids);
    std::fs::remove_file(manifests.join("web.yaml")).unwrap();
    poll_until(&mut files, &fixture, |_| fixture.pods.view(&uids[0]).is_none()).await;
    fixture.close().await;
}
