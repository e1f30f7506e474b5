//! Tests that objects that are not yet known after an agent restart are not treated as deleted.

use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use xebec_node_plan::desired::tokens::Tokens;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_proto::v1::{ClaimedVolume, Reference};
use xebec_test_support::wait;

use super::fixture::{NodeFixture, TEST_TIMEOUT, pod};
use crate::containerd::fake::FakeRuntime;
use crate::pods::SavedPod;
use crate::steps::{self, PodContext};

async fn open(directory: &Path) -> NodeFixture {
    NodeFixture::open(directory, "xebec-fake", Arc::new(FakeRuntime::new(&["busybox"]))).await
}

fn with_volume(uid: &str, source: &str, fields: &Value) -> Pod {
    let (container, volume) = (json!({"name": "a", "image": "busybox"}), json!({"name": "v", source: fields}));
    pod(uid, &json!({"hostNetwork": true, "hostIPC": true, "containers": [container], "volumes": [volume]}))
}

#[tokio::test]
async fn pod_with_unreadable_state_retains_its_data_until_a_full_sync_omits_it() {
    let directory = tempfile::tempdir().unwrap();
    let data = |uid: &str| directory.path().join("pods").join(uid).join("volumes/v/data");
    for uid in ["stays", "goes"] {
        std::fs::create_dir_all(data(uid)).unwrap();
        std::fs::write(directory.path().join("pods").join(uid).join("pod.json"), "").unwrap();
    }
    let config = crate::AgentConfig { pod_manifest_path: None, ..NodeFixture::config(directory.path(), "xebec-fake") };
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open_with_config(config, runtime, Arc::new(super::fakes::FakeTokenIssuer)).await;
    assert!(data("stays").exists() && data("goes").exists());
    fixture.assign(&with_volume("stays", "emptyDir", &json!({}))).await;
    fixture.set_assigned_pods(&["stays"]).await;
    let is_removed = || !fixture.node.layout.pod("goes").exists();
    assert!(wait::becomes_true_async(TEST_TIMEOUT, is_removed).await, "the orphan is removed");
    fixture.until("stays", "it runs", Observed::any_running).await;
    assert!(data("stays").exists());
    fixture.close().await;
}

#[tokio::test]
async fn files_of_an_optional_config_map_stay_until_a_master_has_sent_the_pod() {
    let directory = tempfile::tempdir().unwrap();
    let mut fixture = open(directory.path()).await;
    let json = json!({"data": {"key": "value"}}).to_string().into_bytes().into();
    fixture.references = vec![Reference { kind: "ConfigMap".into(), name: "m".into(), json, ..Reference::default() }];
    fixture.assign(&with_volume("p", "configMap", &json!({"name": "m", "optional": true}))).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.close().await;

    let fixture = open(directory.path()).await;
    let desired = fixture.pods.view("p").unwrap().desired.borrow().clone();
    let context = PodContext { node: fixture.node.clone(), desired, addresses: None };
    // As when a token arrives before the pod.
    steps::volumes::refresh(&context, &Tokens::default()).await;
    assert!(context.volumes().join("v/key").exists());
    fixture.close().await;
}

#[tokio::test]
async fn claim_is_not_reported_as_unbound_after_a_reboot() {
    let directory = tempfile::tempdir().unwrap();
    let pod = with_volume("p", "persistentVolumeClaim", &json!({"claimName": "c"}));
    let saved = SavedPod { pod: pod.clone(), observed: Observed::default(), status: None };
    saved.write(&directory.path().join("pods/p")).unwrap();
    let mut fixture = open(directory.path()).await;
    let waiting = fixture.until("p", "its worker has planned", |observed| observed.first_seen.is_some()).await;
    assert_eq!(waiting.volumes, Preparation::Absent);

    let volume = json!({"metadata": {"name": "pv"}, "spec": {"hostPath": {"path": directory.path().join("disk")}}});
    let volume_json = volume.to_string().into_bytes().into();
    fixture.volumes = vec![ClaimedVolume { claim: "c".into(), volume_json, ..ClaimedVolume::default() }];
    fixture.assign(&pod).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    assert!(fixture.node.uplink.take_events().iter().all(|event| event.reason != "FailedMount"));
    fixture.close().await;
}
