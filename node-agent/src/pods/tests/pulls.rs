//! Pods whose images come from a registry, which is on loopback and slow, locked or without them.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use xebec_node_plan::moment::Moment;
use xebec_node_plan::pod::observed::{Fetch, Observed};
use xebec_node_plan::reclaim::{ImageRules, ImageUses};
use xebec_proto::v1::Reference;

use super::double::NamedTokens;
use super::stage::{Stage, deleted, pod};
use crate::config::AgentConfig;
use crate::containerd::Runtime;
use crate::containerd::fake::FakeRuntime;
use crate::images::registry::double::{Authentication, Fault, GZIP, Registry, digest};
use crate::reclaim::{discard_outdated, reclaim, wanted};

/// Of user `u` with password `p`.
pub(super) const SECRET: &str = "dTpw";
/// Of user `v` with password `p`.
pub(super) const OTHER_SECRET: &str = "djpw";

/// A node with this data directory asks this registry and no other.
pub(super) fn ask_only(directory: &Path, registry: &Registry) {
    let own = registry.address;
    let mirrors = format!("mirrors: {{'*': {{}}, '{own}': {{endpoint: ['http://{own}']}}}}");
    std::fs::write(directory.join("registries.yaml"), mirrors).unwrap();
}

/// The Secret `pull`, with this user and password for the registry.
pub(super) fn pull_secret(registry: &Registry, auth: &str) -> Reference {
    let own = registry.address.to_string();
    let config = json!({"auths": {own: {"auth": auth}}}).to_string();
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

async fn stage(directory: &Path, registry: &Registry) -> (Stage, Arc<FakeRuntime>) {
    ask_only(directory, registry);
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    (Stage::open(directory, "xebec-fake", runtime.clone()).await, runtime)
}

fn spec(containers: &serde_json::Value) -> serde_json::Value {
    json!({"hostNetwork": true, "hostIPC": true, "containers": containers})
}

pub(super) fn waits(stage: &Stage, uid: &str, container: usize) -> Option<String> {
    let status = stage.status(uid).container_statuses.unwrap().remove(container);
    status.state.and_then(|state| state.waiting?.reason)
}

#[tokio::test]
async fn a_slow_pull_holds_up_nothing_but_its_container() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, _) = stage(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    // Longer in all than anything here is waited for.
    (0..5).for_each(|_| registry.fault(&digest(&[7; 5000]), Fault::Stall(1000)));
    let slow = json!({"name": "slow", "image": format!("{}/a/b:1", registry.address)});
    let both = pod("both", &spec(&json!([slow, {"name": "quick", "image": "busybox"}])));
    stage.assign(&both).await;
    let is_between =
        |observed: &Observed| observed.any_running() && matches!(observed.container("slow").fetch, Fetch::UnderWay(_));
    stage.until("both", "the other container runs", is_between).await;
    assert_eq!(waits(&stage, "both", 0).as_deref(), Some("ContainerCreating"));
    registry.until_asked(4).await;
    stage.assign(&deleted(&both, 30)).await;
    stage.until("both", "it has stopped", |observed| observed.reported_terminated).await;
    stage.close().await;
}

#[tokio::test]
async fn no_more_images_are_fetched_at_a_time_than_may_be() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    ask_only(directory.path(), &registry);
    let config = AgentConfig { max_parallel_image_pulls: 1, ..Stage::config(directory.path(), "xebec-fake") };
    let mut stage = Stage::open_as(config, Arc::new(FakeRuntime::new(&[])), Arc::new(NamedTokens)).await;
    let layers = [("slow", vec![7; 5000]), ("next", vec![8; 5000])];
    (0..5).for_each(|_| registry.fault(&digest(&layers[0].1), Fault::Stall(1000)));
    let pods = layers.each_ref().map(|(tag, layer)| {
        registry.put_image(tag, json!({"of": tag}), &[(GZIP, layer.clone(), digest(b""))]);
        pod(tag, &spec(&json!([{"name": "a", "image": format!("{}/a/b:{tag}", registry.address)}])))
    });
    stage.assign(&pods[0]).await;
    registry.until_asked(4).await;
    stage.assign(&pods[1]).await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    let log = registry.log().concat();
    let is_asked = |(_, layer): &(&str, Vec<u8>)| log.contains(&digest(layer)["sha256:".len()..][..4]);
    assert_eq!(layers.each_ref().map(is_asked), [true, false], "{log}");
    stage.remove("slow").await;
    stage.until("next", "it has its turn, and runs", Observed::any_running).await;
    stage.close().await;
}

#[tokio::test]
async fn a_full_disk_loses_what_no_pod_wants_and_nobody_put_there() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, runtime) = stage(directory.path(), &registry).await;
    for tag in ["1", "2"] {
        let index = registry.put_image(tag, json!({"of": tag}), &[(GZIP, tag.as_bytes().to_vec(), digest(b""))]);
        stage
            .assign(&pod(tag, &spec(&json!([{"name": "a", "image": format!("{}/a/b:{tag}", registry.address)}]))))
            .await;
        stage.until(tag, "it runs", Observed::any_running).await;
        let shown = stage.status(tag).container_statuses.unwrap().remove(0).image_id;
        assert_eq!(shown, format!("{}/a/b@{index}", registry.address), "by this the registry knows what runs");
    }
    stage.remove("1").await;
    stage.until_gone("1").await;
    let mut uses = ImageUses::default();
    uses.note(wanted(&stage.pods), crate::node::now());
    reclaim(&stage.node, &stage.pods, &uses, u64::MAX).await.unwrap();
    let names: Vec<String> = runtime.images().await.unwrap().into_iter().map(|image| image.name).collect();
    let is_left = |part: &str| names.iter().any(|name| name.contains(part));
    assert_eq!(["/a/b:1", "/a/b:2", "busybox"].map(is_left), [false, true, true], "{names:?}");
    assert_eq!(names.len(), 3, "the second has two names");
    let mut before_it_came = ImageUses::default();
    before_it_came.note(BTreeSet::new(), crate::node::now());
    reclaim(&stage.node, &stage.pods, &before_it_came, u64::MAX).await.unwrap();
    let second = format!("{}/a/b:2", registry.address);
    assert!(runtime.image(&second).await.unwrap().is_some(), "a pod wants it by now");
    stage.close().await;
}

#[tokio::test]
async fn an_image_that_no_pod_has_wanted_for_long_goes_from_an_empty_disk() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, runtime) = stage(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    let far = format!("{}/a/b:1", registry.address);
    stage.assign(&pod("p", &spec(&json!([{"name": "a", "image": far}])))).await;
    stage.until("p", "it runs", Observed::any_running).await;
    let mut uses = ImageUses::new(ImageRules { oldest: Some(Duration::from_secs(3600)), ..ImageRules::default() });
    let now = crate::node::now();
    uses.note(BTreeSet::new(), Moment(now.0 - 3_600_001));
    uses.note(BTreeSet::new(), now);
    discard_outdated(&stage.node, &stage.pods, &uses).await.unwrap();
    assert!(runtime.image(&far).await.unwrap().is_some(), "a pod wants it by now");
    stage.remove("p").await;
    stage.until_gone("p").await;
    discard_outdated(&stage.node, &stage.pods, &uses).await.unwrap();
    let left: Vec<String> = runtime.images().await.unwrap().into_iter().map(|image| image.name).collect();
    assert!(left.len() == 1 && left[0].contains("busybox"), "{left:?}");
    stage.close().await;
}

#[tokio::test]
async fn an_image_that_containers_mount_is_fetched_and_stays_until_their_pod_goes() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut before, runtime) = stage(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    let far = format!("{}/a/b:1", registry.address);
    let mounts = json!([{"name": "model", "mountPath": "/model"}]);
    let container = |name: &str| json!({"name": name, "image": "busybox", "volumeMounts": mounts});
    let mut wanted = spec(&json!([container("a"), container("b")]));
    wanted["volumes"] = json!([{"name": "model", "image": {"reference": far, "pullPolicy": "Always"}}]);
    let both_run = |observed: &Observed| ["a", "b"].iter().all(|name| observed.container(name).running().is_some());
    before.assign(&pod("p", &wanted)).await;
    before.until("p", "both run", both_run).await;
    let mut uses = ImageUses::default();
    uses.note(crate::reclaim::wanted(&before.pods), crate::node::now());
    reclaim(&before.node, &before.pods, &uses, u64::MAX).await.unwrap();
    assert!(runtime.image(&far).await.unwrap().is_some(), "it is in use");
    before.close().await;

    let mut after = Stage::open(directory.path(), "xebec-fake", runtime.clone()).await;
    after.assign(&pod("p", &wanted)).await;
    after.until("p", "both run", both_run).await;
    let mut done = runtime.log();
    done.sort();
    assert_eq!(done, ["create a 0", "create b 0", format!("mount {far}").as_str()]);
    after.remove("p").await;
    after.until_gone("p").await;
    assert!(runtime.list().await.unwrap().is_empty());
    after.close().await;
}

#[tokio::test]
async fn an_image_that_cannot_be_mounted_is_told_by_who_wants_it() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, _) = stage(directory.path(), &registry).await;
    let far = format!("{}/a/b:1", registry.address);
    for (uid, reference, policy, reason) in [
        ("gone", far.as_str(), "IfNotPresent", "ErrImagePull"),
        ("odd", "UPPER", "Always", "InvalidImageName"),
        ("never", far.as_str(), "Never", "ErrImageNeverPull"),
    ] {
        let mounts = json!([{"name": "model", "mountPath": "/model"}]);
        let mounting = json!({"name": "a", "image": "busybox", "volumeMounts": mounts});
        let mut wanted = spec(&json!([mounting, {"name": "b", "image": "busybox"}]));
        wanted["volumes"] = json!([{"name": "model", "image": {"reference": reference, "pullPolicy": policy}}]);
        stage.assign(&pod(uid, &wanted)).await;
        stage.until(uid, "it was tried", |_| waits(&stage, uid, 0).as_deref() == Some(reason)).await;
        stage.until(uid, "the other runs", |observed| observed.container("b").running().is_some()).await;
    }
    stage.close().await;
}

#[tokio::test]
async fn an_image_that_cannot_be_had_is_explained() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, _) = stage(directory.path(), &registry).await;
    let far = format!("{}/a/b:1", registry.address);
    for (uid, image, reason) in
        [("gone", far.as_str(), "ErrImagePull"), ("odd", "UPPER", "InvalidImageName"), ("far", "nginx", "ErrImagePull")]
    {
        stage.assign(&pod(uid, &spec(&json!([{"name": "a", "image": image}])))).await;
        stage.until(uid, "it was tried", |_| waits(&stage, uid, 0).as_deref() == Some(reason)).await;
    }
    stage.until("gone", "it waits", |_| waits(&stage, "gone", 0).as_deref() == Some("ImagePullBackOff")).await;
    stage.close().await;
}

#[tokio::test]
async fn a_pull_secret_opens_the_registry_for_its_pod_alone() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, _) = stage(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    registry.require(Authentication { secret: SECRET, realm: None });
    let mut wanted = spec(&json!([{"name": "a", "image": format!("{}/a/b:1", registry.address)}]));
    stage.assign(&pod("stranger", &wanted)).await;
    stage.until("stranger", "it is refused", |_| waits(&stage, "stranger", 0).as_deref() == Some("ErrImagePull")).await;
    wanted["imagePullSecrets"] = json!([{"name": "pull"}]);
    stage.assign(&pod("friend", &wanted)).await;
    stage.refer(pull_secret(&registry, SECRET)).await;
    stage.until("friend", "it runs", Observed::any_running).await;
    let mut other = pod("other", &wanted);
    other.spec.as_mut().unwrap().image_pull_secrets = None;
    stage.assign(&other).await;
    stage.until("other", "it is refused", |_| waits(&stage, "other", 0).as_deref() == Some("ErrImagePull")).await;
    stage.close().await;
}

#[tokio::test]
async fn a_secret_that_has_changed_still_gives_what_it_opened() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, _) = stage(directory.path(), &registry).await;
    registry.put_image("1", json!({}), &[(GZIP, vec![7; 5000], digest(b""))]);
    registry.require(Authentication { secret: SECRET, realm: None });
    let mut wanted = spec(&json!([{"name": "a", "image": format!("{}/a/b:1", registry.address)}]));
    wanted["imagePullSecrets"] = json!([{"name": "pull"}]);
    for (uid, auth) in [("before", SECRET), ("after", OTHER_SECRET)] {
        stage.references = vec![pull_secret(&registry, auth)];
        stage.assign(&pod(uid, &wanted)).await;
        stage.until(uid, "it runs", Observed::any_running).await;
    }
    stage.close().await;
}

#[tokio::test]
async fn a_restarted_container_gets_no_image_that_only_another_pods_secret_opens() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::open().await);
    let (mut stage, runtime) = stage(directory.path(), &registry).await;
    let image = format!("{}/a/b:1", registry.address);
    registry.put_image("1", json!({"of": "everyone"}), &[(GZIP, vec![7; 5000], digest(b""))]);
    stage.assign(&pod("early", &spec(&json!([{"name": "a", "image": image}])))).await;
    let early = stage.until("early", "it runs", Observed::any_running).await;

    registry.put_image("1", json!({"of": "friends"}), &[(GZIP, vec![8; 5000], digest(b""))]);
    registry.require(Authentication { secret: SECRET, realm: None });
    stage.references = vec![pull_secret(&registry, SECRET)];
    let mut wanted = spec(&json!([{"name": "a", "image": image, "imagePullPolicy": "Always"}]));
    wanted["imagePullSecrets"] = json!([{"name": "pull"}]);
    stage.assign(&pod("friend", &wanted)).await;
    stage.until("friend", "it runs", Observed::any_running).await;
    runtime.exit(early.container("a").running().unwrap().pid, 1);
    stage.until("early", "it is refused", |_| waits(&stage, "early", 0).as_deref() == Some("ErrImagePull")).await;
    stage.close().await;
}
