//! Tests images from a fake registry on loopback, stored and unpacked by a real containerd.

use futures::TryStreamExt;
use xebec_test_support::wait;

use super::super::fixture::TEST_TIMEOUT;
use super::super::images::{file, gzip, layer, zstd};
use super::super::pulls::{OTHER_SECRET, SECRET, pull_secret, use_only_registry, waiting_reason};
use super::*;
use crate::images::registry::fake::{Authentication, Fault, GZIP, Registry, ZSTD, digest};

#[tokio::test(flavor = "multi_thread")]
async fn real_image_is_pulled_and_run_and_a_corrupt_one_is_rejected() {
    let Some(machine) = Machine::start("pulls").await else { return };
    let registry = Registry::open().await;
    let address = registry.address;
    use_only_registry(machine.directory.path(), &registry);
    let mut fixture = machine.fixture().await;

    let (busybox, note) = (layer(), file("note", b"from afar\n"));
    let layers = [(GZIP, gzip(&busybox), digest(&busybox)), (ZSTD, zstd(&note), digest(&note))];
    let config = json!({"os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "1000"]}});
    let index = registry.put_image("1", config.clone(), &layers);
    registry.inject_fault(&digest(&layers[0].1), Fault::Disconnect(200_000));
    let pod_with = |uid: &str, tag: &str| {
        pod(uid, &json!({"containers": [{"name": "main", "image": format!("{address}/team/app{tag}")}]}))
    };
    fixture.assign(&pod_with("far", ":1")).await;
    fixture.until("far", "it runs", |observed| observed.any_running()).await;
    assert_eq!(exec(&fixture, "far", "cat /note").await, ("from afar\n".to_owned(), Some(0)));
    registry.log();
    fixture.assign(&pod_with("again", &format!("@{index}"))).await;
    fixture.until("again", "it runs", |observed| observed.any_running()).await;
    assert_eq!(registry.log(), [""; 0], "the image is already present");
    let served = async |image: &str, digest: &str, offset: u64| {
        let content = machine.runtime.pulled_content(image, digest, offset).await.unwrap()?;
        Some((content.size, content.pieces.try_concat().await.unwrap()))
    };
    let (name, compressed) = (format!("{address}/team/app@{index}"), &layers[0].1);
    let rest = Some((compressed.len() as u64, compressed[700..].to_vec()));
    assert!(served(&name, &digest(compressed), 700).await == rest, "the layer can be served to other nodes");
    assert!(served(&name, &index, 0).await.is_some(), "the index can be served too");
    let imported = "docker.io/library/busybox:test";
    let id = machine.runtime.image(imported).await.unwrap().unwrap().id;
    assert!(served(imported, &id, 0).await.is_none(), "an imported image is not served to other nodes");

    let (good, other) = (file("good", &[b'g'; 5000]), file("other", &[b'x'; 5000]));
    let layers = [&good, &other].map(|layer| (GZIP, gzip(layer), digest(layer)));
    registry.put_image("2", config, &layers);
    registry.inject_fault(&digest(&gzip(&other)), Fault::CorruptBody);
    fixture.assign(&pod_with("false", ":2")).await;
    let has_digest_error = |_: &_| {
        let state = fixture.status("false").container_statuses.unwrap().remove(0).state.unwrap();
        let message = state.waiting.and_then(|waiting| waiting.message).unwrap_or_default();
        message.contains("unexpected commit digest")
    };
    fixture.until("false", "its pull fails", has_digest_error).await;
    let blobs = Layout::new(machine.directory.path()).containerd().join("root/io.containerd.content.v1.content/blobs");
    let is_retained = || blobs.join(digest(&gzip(&good)).replace(':', "/")).exists();
    assert!(is_retained(), "the good layer is retained for the next attempt");
    machine.runtime.abandon_imports().await.unwrap();
    assert!(!is_retained(), "abandoning imports removes the unreferenced layer");

    registry.put_artifact("3", &[("ships/xebec.txt", b"three masts\n"), ("README", b"models\n")]);
    let mut reader = shell("sleep 1000");
    reader["volumeMounts"] = json!([{"name": "model", "mountPath": "/model"}]);
    let volume = json!({"name": "model", "image": {"reference": format!("{address}/team/app:3")}});
    fixture.assign(&pod("artifact", &json!({"containers": [reader], "volumes": [volume]}))).await;
    fixture.until("artifact", "it runs", |observed| observed.any_running()).await;
    let read = exec(&fixture, "artifact", "cat /model/README /model/ships/xebec.txt").await;
    assert_eq!(read, ("models\nthree masts\n".to_owned(), Some(0)));
    fixture.set_assigned_pods(&[]).await;
    for uid in ["far", "again", "false", "artifact"] {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_layers_are_downloaded_concurrently() {
    let Some(machine) = Machine::start("layers").await else { return };
    let registry = Registry::open().await;
    use_only_registry(machine.directory.path(), &registry);
    let mut fixture = machine.fixture().await;
    let layers = ["a", "b", "c", "d"].map(|name| file(name, name.as_bytes()));
    let layers = layers.map(|layer| (GZIP, gzip(&layer), digest(&layer)));
    registry.put_image("1", json!({"os": "linux"}), &layers);
    let layer_requests = layers.each_ref().map(|(_, compressed, _)| {
        registry.inject_fault(&digest(compressed), Fault::Stall(1));
        format!("GET blobs/{}", &digest(compressed)["sha256:".len()..][..6])
    });
    let image = format!("{}/team/app:1", registry.address);
    fixture.assign(&pod("p", &json!({"containers": [{"name": "main", "image": image}]}))).await;
    let mut requests = Vec::new();
    let has_three = || {
        requests.extend(registry.log().into_iter().filter(|line| layer_requests.contains(line)));
        requests.len() >= 3
    };
    assert!(wait::becomes_true_async(TEST_TIMEOUT, has_three).await, "three layers are requested");
    requests.sort();
    requests.dedup();
    assert_eq!(requests.len(), 3, "three different layers are in progress at once");
    fixture.set_assigned_pods(&[]).await;
    fixture.until_removed("p").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_image_pulled_with_a_secret_runs_only_for_pods_with_that_secret() {
    let Some(machine) = Machine::start("secrets").await else { return };
    let registry = Registry::open().await;
    use_only_registry(machine.directory.path(), &registry);
    let busybox = layer();
    let config = json!({"os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "1000"]}});
    registry.put_image("1", config, &[(GZIP, gzip(&busybox), digest(&busybox))]);
    registry.require(Authentication { secret: SECRET, realm: None });
    let pod_with = |uid: &str, policy: &str, secrets: serde_json::Value| {
        let image = format!("{}/team/app:1", registry.address);
        let main = json!({"name": "main", "image": image, "imagePullPolicy": policy});
        pod(uid, &json!({"containers": [main], "imagePullSecrets": secrets}))
    };
    let mut before = machine.fixture().await;
    before.references = vec![pull_secret(&registry, SECRET)];
    before.assign(&pod_with("first", "IfNotPresent", json!([{"name": "pull"}]))).await;
    before.until("first", "it runs", |observed| observed.any_running()).await;
    before.close().await;

    let mut fixture = machine.fixture().await;
    fixture.references = vec![pull_secret(&registry, OTHER_SECRET)];
    registry.log();
    fixture.assign(&pod_with("second", "IfNotPresent", json!([{"name": "pull"}]))).await;
    fixture.until("second", "it runs", |observed| observed.any_running()).await;
    assert_eq!(registry.log(), [""; 0], "its Secret has pulled the image before, regardless of its current content");
    for (uid, policy, reason) in [("asks", "IfNotPresent", "ErrImagePull"), ("never", "Never", "ErrImageNeverPull")] {
        fixture.assign(&pod_with(uid, policy, json!([]))).await;
        fixture.until(uid, "its pull is denied", |_| waiting_reason(&fixture, uid, 0).as_deref() == Some(reason)).await;
    }
    fixture.set_assigned_pods(&[]).await;
    for uid in ["first", "second", "asks", "never"] {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}
