//! Tests pods whose images come from a fake registry on loopback that is slow, requires credentials, or lacks the
//! image.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use xebec_node_plan::images::gc::{ImageGcPolicy, ImageUsage};
use xebec_node_plan::pod::observed::{Observed, PullState};
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::v1::Reference;

use super::fakes::FakeTokenIssuer;
use super::fixture::{NodeFixture, deleted, pod};
use crate::config::AgentConfig;
use crate::containerd::Runtime;
use crate::containerd::fake::FakeRuntime;
use crate::eviction::image_gc::{discard_outdated, images_in_use, reclaim};
use crate::images::registry::fake::{Authentication, Fault, GZIP, Registry, digest};

/// Basic authentication for user `u` with password `p`.
pub(super) const SECRET: &str = "dTpw";
/// Basic authentication for user `v` with password `p`.
pub(super) const OTHER_SECRET: &str = "djpw";

/// Configures the node with this data directory to use only this registry.
pub(super) fn use_only_registry(directory: &Path, registry: &Registry) {
    let address = registry.address;
    let mirrors = format!("mirrors: {{'*': {{}}, '{address}': {{endpoint: ['http://{address}']}}}}");
    std::fs::write(directory.join("registries.yaml"), mirrors).unwrap();
}

/// Returns the Secret `pull`, with these credentials for the registry.
pub(super) fn pull_secret(registry: &Registry, auth: &str) -> Reference {
    let address = registry.address.to_string();
    let config = json!({"auths": {address: {"auth": auth}}}).to_string();
    let metadata = json!({"name": "pull", "namespace": "shop", "uid": "of pull"});
    let secret = json!({"metadata": metadata, "stringData": {".dockerconfigjson": config}});
    Reference {
        kind: "Secret".into(),
        namespace: "shop".into(),
        name: "pull".into(),
        revision: 1,
        json: secret.to_string().into_bytes().into(),
    }
}

async fn fixture(directory: &Path, registry: &Registry) -> (NodeFixture, Arc<FakeRuntime>) {
    use_only_registry(directory, registry);
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    (NodeFixture::open(directory, "xebec-fake", runtime.clone()).await, runtime)
}

fn spec(containers: &serde_json::Value) -> serde_json::Value {
    json!({"hostNetwork": true, "hostIPC": true, "containers": containers})
}

pub(super) fn waiting_reason(fixture: &NodeFixture, uid: &str, container: usize) -> Option<String> {
    let status = fixture.status(uid).container_statuses.unwrap().remove(container);
    status.state.and_then(|state| state.waiting?.reason)
}

#[tokio::test]
async fn slow_pull_blocks_only_its_container() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, _) = fixture(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    // Together the stalls last longer than any wait in this test.
    (0..5).for_each(|_| registry.inject_fault(&digest(&[7; 5000]), Fault::Stall(1000)));
    let slow = json!({"name": "slow", "image": format!("{}/a/b:1", registry.address)});
    let both = pod("both", &spec(&json!([slow, {"name": "quick", "image": "busybox"}])));
    fixture.assign(&both).await;
    let is_partly_started = |observed: &Observed| {
        observed.any_running() && matches!(observed.container("slow").fetch, PullState::UnderWay(_))
    };
    fixture.until("both", "the other container runs", is_partly_started).await;
    assert_eq!(waiting_reason(&fixture, "both", 0).as_deref(), Some("ContainerCreating"));
    registry.wait_for_requests(4).await;
    fixture.assign(&deleted(&both, 30)).await;
    fixture.until("both", "it has stopped", |observed| observed.reported_terminated).await;
    fixture.close().await;
}

#[tokio::test]
async fn parallel_pulls_are_limited() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    use_only_registry(directory.path(), &registry);
    let config = AgentConfig { max_parallel_image_pulls: 1, ..NodeFixture::config(directory.path(), "xebec-fake") };
    let mut fixture =
        NodeFixture::open_with_config(config, Arc::new(FakeRuntime::new(&[])), Arc::new(FakeTokenIssuer)).await;
    let layers = [("slow", vec![7; 5000]), ("next", vec![8; 5000])];
    (0..5).for_each(|_| registry.inject_fault(&digest(&layers[0].1), Fault::Stall(1000)));
    let pods = layers.each_ref().map(|(tag, layer)| {
        registry.put_image(tag, json!({"of": tag}), &[(GZIP, layer.clone(), digest(b""))]);
        pod(tag, &spec(&json!([{"name": "a", "image": format!("{}/a/b:{tag}", registry.address)}])))
    });
    fixture.assign(&pods[0]).await;
    registry.wait_for_requests(4).await;
    fixture.assign(&pods[1]).await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    let log = registry.log().concat();
    let is_requested = |(_, layer): &(&str, Vec<u8>)| log.contains(&digest(layer)["sha256:".len()..][..4]);
    assert_eq!(layers.each_ref().map(is_requested), [true, false], "{log}");
    fixture.remove("slow").await;
    fixture.until("next", "it gets the pull slot and runs", Observed::any_running).await;
    fixture.close().await;
}

#[tokio::test]
async fn image_gc_removes_only_unused_pulled_images() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, runtime) = fixture(directory.path(), &registry).await;
    for tag in ["1", "2"] {
        let index = registry.put_image(tag, json!({"of": tag}), &[(GZIP, tag.as_bytes().to_vec(), digest(b""))]);
        fixture
            .assign(&pod(tag, &spec(&json!([{"name": "a", "image": format!("{}/a/b:{tag}", registry.address)}]))))
            .await;
        fixture.until(tag, "it runs", Observed::any_running).await;
        let image_id = fixture.status(tag).container_statuses.unwrap().remove(0).image_id;
        assert_eq!(image_id, format!("{}/a/b@{index}", registry.address), "the image ID is the registry's digest");
    }
    fixture.remove("1").await;
    fixture.until_removed("1").await;
    let mut uses = ImageUsage::default();
    uses.record(images_in_use(&fixture.pods), xebec_node_host::clock::now());
    reclaim(&*fixture.node.runtime, &fixture.pods, &uses, u64::MAX).await.unwrap();
    let names: Vec<String> = runtime.images().await.unwrap().into_iter().map(|image| image.name).collect();
    let is_present = |part: &str| names.iter().any(|name| name.contains(part));
    assert_eq!(["/a/b:1", "/a/b:2", "busybox"].map(is_present), [false, true, true], "{names:?}");
    assert_eq!(names.len(), 3, "the second image has two names");
    let mut stale_uses = ImageUsage::default();
    stale_uses.record(BTreeSet::new(), xebec_node_host::clock::now());
    reclaim(&*fixture.node.runtime, &fixture.pods, &stale_uses, u64::MAX).await.unwrap();
    let second = format!("{}/a/b:2", registry.address);
    assert!(runtime.image(&second).await.unwrap().is_some(), "a pod uses the image by now");
    fixture.close().await;
}

#[tokio::test]
async fn image_unused_past_the_maximum_age_is_removed_without_disk_pressure() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, runtime) = fixture(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    let remote_image = format!("{}/a/b:1", registry.address);
    fixture.assign(&pod("p", &spec(&json!([{"name": "a", "image": remote_image}])))).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    let mut uses =
        ImageUsage::new(ImageGcPolicy { oldest: Some(Duration::from_secs(3600)), ..ImageGcPolicy::default() });
    let now = xebec_node_host::clock::now();
    uses.record(BTreeSet::new(), UnixMillis(now.0 - 3_600_001));
    uses.record(BTreeSet::new(), now);
    discard_outdated(&*fixture.node.runtime, &fixture.pods, &uses).await.unwrap();
    assert!(runtime.image(&remote_image).await.unwrap().is_some(), "a pod uses the image by now");
    fixture.remove("p").await;
    fixture.until_removed("p").await;
    discard_outdated(&*fixture.node.runtime, &fixture.pods, &uses).await.unwrap();
    let remaining: Vec<String> = runtime.images().await.unwrap().into_iter().map(|image| image.name).collect();
    assert!(remaining.len() == 1 && remaining[0].contains("busybox"), "{remaining:?}");
    fixture.close().await;
}

#[tokio::test]
async fn image_volume_is_pulled_and_retained_until_its_pod_is_deleted() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut before, runtime) = fixture(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    let remote_image = format!("{}/a/b:1", registry.address);
    let mounts = json!([{"name": "model", "mountPath": "/model"}]);
    let container = |name: &str| json!({"name": name, "image": "busybox", "volumeMounts": mounts});
    let mut pod_spec = spec(&json!([container("a"), container("b")]));
    pod_spec["volumes"] = json!([{"name": "model", "image": {"reference": remote_image, "pullPolicy": "Always"}}]);
    let both_run = |observed: &Observed| ["a", "b"].iter().all(|name| observed.container(name).running().is_some());
    before.assign(&pod("p", &pod_spec)).await;
    before.until("p", "both run", both_run).await;
    let mut uses = ImageUsage::default();
    uses.record(crate::eviction::image_gc::images_in_use(&before.pods), xebec_node_host::clock::now());
    reclaim(&*before.node.runtime, &before.pods, &uses, u64::MAX).await.unwrap();
    assert!(runtime.image(&remote_image).await.unwrap().is_some(), "the image is in use");
    before.close().await;

    let mut after = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    after.assign(&pod("p", &pod_spec)).await;
    after.until("p", "both run", both_run).await;
    let mut calls = runtime.log();
    calls.sort();
    assert_eq!(calls, ["create a 0", "create b 0", format!("mount {remote_image}").as_str()]);
    after.remove("p").await;
    after.until_removed("p").await;
    assert!(runtime.list().await.unwrap().is_empty());
    after.close().await;
}

#[tokio::test]
async fn image_volume_error_is_reported_on_the_container_that_mounts_it() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, _) = fixture(directory.path(), &registry).await;
    let remote_image = format!("{}/a/b:1", registry.address);
    for (uid, reference, policy, reason) in [
        ("gone", remote_image.as_str(), "IfNotPresent", "ErrImagePull"),
        ("odd", "UPPER", "Always", "InvalidImageName"),
        ("never", remote_image.as_str(), "Never", "ErrImageNeverPull"),
    ] {
        let mounts = json!([{"name": "model", "mountPath": "/model"}]);
        let mounting = json!({"name": "a", "image": "busybox", "volumeMounts": mounts});
        let mut pod_spec = spec(&json!([mounting, {"name": "b", "image": "busybox"}]));
        pod_spec["volumes"] = json!([{"name": "model", "image": {"reference": reference, "pullPolicy": policy}}]);
        fixture.assign(&pod(uid, &pod_spec)).await;
        fixture
            .until(uid, "a pull was attempted", |_| waiting_reason(&fixture, uid, 0).as_deref() == Some(reason))
            .await;
        fixture.until(uid, "the other container runs", |observed| observed.container("b").running().is_some()).await;
    }
    fixture.close().await;
}

#[tokio::test]
async fn pull_failure_sets_the_waiting_reason() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, _) = fixture(directory.path(), &registry).await;
    let remote_image = format!("{}/a/b:1", registry.address);
    for (uid, image, reason) in [
        ("gone", remote_image.as_str(), "ErrImagePull"),
        ("odd", "UPPER", "InvalidImageName"),
        ("far", "nginx", "ErrImagePull"),
    ] {
        fixture.assign(&pod(uid, &spec(&json!([{"name": "a", "image": image}])))).await;
        fixture
            .until(uid, "a pull was attempted", |_| waiting_reason(&fixture, uid, 0).as_deref() == Some(reason))
            .await;
    }
    fixture
        .until("gone", "it backs off", |_| waiting_reason(&fixture, "gone", 0).as_deref() == Some("ImagePullBackOff"))
        .await;
    fixture.close().await;
}

#[tokio::test]
async fn pull_secret_gives_access_only_to_its_own_pod() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, _) = fixture(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    registry.require(Authentication { secret: SECRET, realm: None });
    let mut pod_spec = spec(&json!([{"name": "a", "image": format!("{}/a/b:1", registry.address)}]));
    fixture.assign(&pod("stranger", &pod_spec)).await;
    fixture
        .until("stranger", "its pull is denied", |_| {
            waiting_reason(&fixture, "stranger", 0).as_deref() == Some("ErrImagePull")
        })
        .await;
    pod_spec["imagePullSecrets"] = json!([{"name": "pull"}]);
    fixture.assign(&pod("friend", &pod_spec)).await;
    fixture.send_reference(pull_secret(&registry, SECRET)).await;
    fixture.until("friend", "it runs", Observed::any_running).await;
    let mut other = pod("other", &pod_spec);
    other.spec.as_mut().unwrap().image_pull_secrets = None;
    fixture.assign(&other).await;
    fixture
        .until("other", "its pull is denied", |_| {
            waiting_reason(&fixture, "other", 0).as_deref() == Some("ErrImagePull")
        })
        .await;
    fixture.close().await;
}

#[tokio::test]
async fn rotated_pull_secret_retains_access_to_images_that_it_pulled() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, _) = fixture(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    registry.require(Authentication { secret: SECRET, realm: None });
    let mut pod_spec = spec(&json!([{"name": "a", "image": format!("{}/a/b:1", registry.address)}]));
    pod_spec["imagePullSecrets"] = json!([{"name": "pull"}]);
    for (uid, auth) in [("before", SECRET), ("after", OTHER_SECRET)] {
        fixture.references = vec![pull_secret(&registry, auth)];
        fixture.assign(&pod(uid, &pod_spec)).await;
        fixture.until(uid, "it runs", Observed::any_running).await;
    }
    fixture.close().await;
}

#[tokio::test]
async fn restarted_container_cannot_use_an_image_pulled_with_another_pods_secret() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut fixture, runtime) = fixture(directory.path(), &registry).await;
    let image = format!("{}/a/b:1", registry.address);
    registry.put_image("1", json!({"of": "everyone"}), &[(GZIP, vec![7; 5000], digest(b""))]);
    fixture.assign(&pod("early", &spec(&json!([{"name": "a", "image": image}])))).await;
    let early = fixture.until("early", "it runs", Observed::any_running).await;

    registry.put_image("1", json!({"of": "friends"}), &[(GZIP, vec![8; 5000], digest(b""))]);
    registry.require(Authentication { secret: SECRET, realm: None });
    fixture.references = vec![pull_secret(&registry, SECRET)];
    let mut pod_spec = spec(&json!([{"name": "a", "image": image, "imagePullPolicy": "Always"}]));
    pod_spec["imagePullSecrets"] = json!([{"name": "pull"}]);
    fixture.assign(&pod("friend", &pod_spec)).await;
    fixture.until("friend", "it runs", Observed::any_running).await;
    runtime.exit(early.container("a").running().unwrap().pid, 1);
    fixture
        .until("early", "its pull is denied", |_| {
            waiting_reason(&fixture, "early", 0).as_deref() == Some("ErrImagePull")
        })
        .await;
    fixture.close().await;
}
