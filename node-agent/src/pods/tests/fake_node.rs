//! Tests whole pods on the fake runtime. They use the host network, so only in-memory volumes need privileges.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::json;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_proto::v1::{ProbeKind, Reference};
use xebec_test_support::machine::Need;
use xebec_test_support::{skip, wait};

use super::fakes::{FakeTokenIssuer, StallingTokenIssuer};
use super::fixture::{NodeFixture, TEST_TIMEOUT, deleted, pod};
use crate::config::AgentConfig;
use crate::containerd::fake::FakeRuntime;
use crate::containerd::{ContainerOwner, Runtime};

async fn fixture(directory: &Path, runtime: &Arc<FakeRuntime>) -> NodeFixture {
    NodeFixture::open(directory, "xebec-fake", runtime.clone()).await
}

fn spec(container: serde_json::Value) -> serde_json::Value {
    json!({"hostNetwork": true, "hostIPC": true, "containers": [container]})
}

fn pid(observed: &Observed) -> u32 {
    observed.container("a").running().unwrap().pid
}

fn owner(uid: &str, attempt: u32) -> ContainerOwner {
    ContainerOwner { pod_uid: uid.into(), container: "a".into(), attempt }
}

#[tokio::test]
async fn exited_container_is_restarted_and_a_deleted_pod_is_cleaned_up() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let pod = pod("p", &spec(json!({"name": "a", "image": "busybox"})));
    fixture.assign(&pod).await;
    let first = fixture.until("p", "it runs", Observed::any_running).await;
    runtime.exit(pid(&first), 3);
    let second = fixture.until("p", "it is restarted", |observed| observed.container("a").restart_count() == 1).await;
    assert_eq!(second.container("a").last.as_ref().unwrap().code, 3);
    fixture.assign(&deleted(&pod, 30)).await;
    fixture.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    fixture.remove("p").await;
    fixture.until_removed("p").await;
    let expected_calls = ["create a 0", "create a 1", "delete a 0", "signal 15 a", "delete a 1"];
    assert_eq!(runtime.log(), expected_calls);
    assert_eq!(std::fs::read_dir(fixture.node.layout.pods()).unwrap().count(), 0);
    assert_eq!(std::fs::read_dir(fixture.node.layout.logs()).unwrap().count(), 0);
    fixture.close().await;
}

#[tokio::test]
async fn failed_restart_still_deletes_the_previous_instance() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    fixture.assign(&pod("p", &spec(json!({"name": "a", "image": "busybox"})))).await;
    let first = fixture.until("p", "it runs", Observed::any_running).await;
    runtime.fail_starts();
    runtime.exit(pid(&first), 3);
    let has_start_error =
        |observed: &Observed| observed.container("a").exit().is_some_and(|exit| exit.reason == "StartError");
    fixture.until("p", "it cannot be started", has_start_error).await;
    assert_eq!(runtime.log(), ["create a 0", "create a 1", "delete a 1", "delete a 0"]);
    fixture.close().await;
}

#[tokio::test]
async fn host_ipc_pod_mounts_the_host_shared_memory() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    fixture.assign(&pod("p", &spec(json!({"name": "a", "image": "busybox"})))).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    let oci_spec = runtime.spec(&owner("p", 0));
    let memory = oci_spec.mounts.iter().find(|mount| mount.is_at("/dev/shm")).expect("it is mounted");
    assert_eq!((memory.source.as_path(), memory.read_only), (Path::new("/dev/shm"), false));
    assert_eq!(oci_spec.namespaces.ipc, None, "the pod has no IPC namespace of its own");
    fixture.close().await;
}

#[tokio::test]
async fn maximum_restart_back_off_is_configurable() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let longest_back_off = Duration::from_secs(7);
    let config = AgentConfig { longest_back_off, ..NodeFixture::config(directory.path(), "xebec-fake") };
    let mut fixture = NodeFixture::open_with_config(config, runtime.clone(), Arc::new(FakeTokenIssuer)).await;
    fixture.assign(&pod("p", &spec(json!({"name": "a", "image": "busybox"})))).await;
    let first = fixture.until("p", "it runs", Observed::any_running).await;
    runtime.exit(pid(&first), 3);
    let has_capped_back_off = |observed: &Observed| {
        let record = observed.container("a");
        record.restart_count() == 1 && record.back_off.delay(xebec_node_host::clock::now()) == longest_back_off
    };
    fixture.until("p", "its next back-off is capped at the configured maximum", has_capped_back_off).await;
    fixture.close().await;
}

#[tokio::test]
async fn termination_message_falls_back_to_the_log_on_error() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let container = json!({"name": "a", "image": "busybox", "terminationMessagePolicy": "FallbackToLogsOnError"});
    let mut job = spec(container);
    job["restartPolicy"] = json!("Never");
    for (uid, code, written, expect) in [("p", 1, "", "it leaks\n"), ("q", 0, "", ""), ("r", 1, "sunk", "sunk")] {
        fixture.assign(&pod(uid, &job)).await;
        let running = fixture.until(uid, "it runs", Observed::any_running).await;
        let directory = fixture.node.layout.pod(uid);
        std::fs::write(directory.join("fifo/a-0.out"), "it leaks\n").unwrap();
        std::fs::write(directory.join("etc/termination-a"), written).unwrap();
        runtime.exit(pid(&running), code);
        let ended = fixture.until(uid, "it has exited", |observed| observed.container("a").exit().is_some()).await;
        assert_eq!(ended.container("a").exit().unwrap().message, expect);
    }
    fixture.close().await;
}

#[tokio::test]
async fn ephemeral_container_runs_in_a_pod_with_a_shared_process_namespace() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let mut pod_spec = spec(json!({"name": "a", "image": "busybox"}));
    pod_spec["shareProcessNamespace"] = json!(true);
    fixture.assign(&pod("p", &pod_spec)).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    pod_spec["ephemeralContainers"] = json!([{"name": "look", "image": "busybox"}]);
    let debugged = pod("p", &pod_spec);
    fixture.assign(&debugged).await;
    fixture.until("p", "the ephemeral container runs", |observed| observed.container("look").running().is_some()).await;
    assert_eq!(runtime.log(), ["create (init) 0", "create a 0", "create look 0"]);
    fixture.assign(&deleted(&debugged, 30)).await;
    fixture.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    assert_eq!(runtime.log()[3..], ["signal 15 a", "signal 15 look", "delete look 0", "delete a 0", "delete (init) 0"]);
    fixture.close().await;
}

#[tokio::test]
async fn host_port_conflict_rejects_a_pod_unless_the_holder_is_terminating() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let port = json!({"containerPort": 80, "hostPort": 80, "protocol": "TCP"});
    let pod_spec = spec(json!({"name": "a", "image": "busybox", "ports": [port]}));
    let first = pod("first", &pod_spec);
    fixture.assign(&first).await;
    fixture.until("first", "it runs", Observed::any_running).await;
    fixture.assign(&pod("second", &pod_spec)).await;
    fixture.until("second", "it is rejected", |observed| observed.termination_reason().is_some()).await;
    let status = fixture.status("second");
    assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("NodePorts")));
    fixture.assign(&deleted(&first, 30)).await;
    fixture.assign(&pod("third", &pod_spec)).await;
    fixture.until("third", "it runs", Observed::any_running).await;
    fixture.close().await;
}

#[tokio::test]
async fn a_pod_waits_for_its_image_and_starts_when_it_arrives() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&[]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let never = json!({"name": "a", "image": "shop/till:1", "imagePullPolicy": "Never"});
    fixture.assign(&pod("p", &spec(never))).await;
    fixture.until("p", "a start was attempted", |observed| observed.containers.contains_key("a")).await;
    let statuses = fixture.status("p").container_statuses.unwrap();
    let waiting = statuses[0].state.as_ref().unwrap().waiting.as_ref().unwrap();
    assert_eq!(waiting.reason.as_deref(), Some("ErrImageNeverPull"));
    runtime.add_image("shop/till:1");
    fixture.images.send_modify(|generation| *generation += 1);
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.close().await;
}

#[tokio::test]
async fn restarted_agent_adopts_running_pods_and_removes_orphaned_containers() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut before = fixture(directory.path(), &runtime).await;
    let pod = pod("p", &spec(json!({"name": "a", "image": "busybox"})));
    before.assign(&pod).await;
    let first = before.until("p", "it runs", Observed::any_running).await;
    before.close().await;

    let mut after = fixture(directory.path(), &runtime).await;
    assert_eq!(after.adopted, 1);
    after.assign(&pod).await;
    let adopted = after.until("p", "it runs", Observed::any_running).await;
    assert_eq!((pid(&adopted), adopted.container("a").restart_count()), (pid(&first), 0));
    assert_eq!(runtime.log(), ["create a 0"], "the container was left untouched");
    after.close().await;

    std::fs::remove_dir_all(directory.path().join("pods/p")).unwrap();
    let last = fixture(directory.path(), &runtime).await;
    assert_eq!(last.adopted, 0);
    assert_eq!(runtime.log(), ["create a 0", "delete a 0"]);
    last.close().await;
}

#[tokio::test]
async fn container_exit_while_the_agent_is_down_is_detected() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut before = fixture(directory.path(), &runtime).await;
    let job = json!({"hostNetwork": true, "hostIPC": true, "restartPolicy": "Never",
        "containers": [{"name": "a", "image": "busybox"}]});
    before.assign(&pod("p", &job)).await;
    let running = before.until("p", "it runs", Observed::any_running).await;
    before.close().await;
    runtime.exit(pid(&running), 0);
    let after = fixture(directory.path(), &runtime).await;
    after.until("p", "it is done", |observed| observed.sandbox == Preparation::Absent).await;
    assert_eq!(after.status("p").phase.as_deref(), Some("Succeeded"));
    after.close().await;
}

#[tokio::test]
async fn pod_removal_completes_after_a_runtime_outage() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let pod = pod("p", &spec(json!({"name": "a", "image": "busybox"})));
    fixture.assign(&pod).await;
    let running = fixture.until("p", "it runs", Observed::any_running).await;
    runtime.set_unavailable(true);
    runtime.exit(pid(&running), 1);
    fixture.remove("p").await;
    runtime.set_unavailable(false);
    fixture.until_removed("p").await;
    assert!(runtime.list().await.unwrap().is_empty());
    fixture.close().await;
}

#[tokio::test]
async fn container_that_ignores_sigterm_is_killed_after_its_grace_period() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    runtime.ignore_sigterm();
    let mut fixture = fixture(directory.path(), &runtime).await;
    let hook = json!({"preStop": {"exec": {"command": ["bye"]}}});
    let pod = pod("p", &spec(json!({"name": "a", "image": "busybox", "lifecycle": hook})));
    fixture.assign(&pod).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.assign(&deleted(&pod, 1)).await;
    fixture.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    assert_eq!(runtime.log(), ["create a 0", "exec a: bye", "signal 15 a", "signal 9 a", "delete a 0"]);
    fixture.close().await;
}

#[tokio::test]
async fn config_maps_reach_environment_and_files_and_files_follow_changes() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let mut pod_spec = spec(json!({"name": "a", "image": "busybox",
        "env": [{"name": "COLOUR", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "colour"}}}]}));
    pod_spec["volumes"] = json!([{"name": "v", "configMap": {"name": "m"}}]);
    fixture.assign(&pod("p", &pod_spec)).await;
    let failed = |observed: &Observed| matches!(observed.volumes, Preparation::Failed(_));
    fixture.until("p", "it waits for the ConfigMap", failed).await;
    fixture.send_reference(config_map("blue")).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    assert_eq!(runtime.env(&owner("p", 0))["COLOUR"], "blue");
    let file = fixture.node.layout.pod("p").join("volumes/v/colour");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "blue");
    let mut times = Vec::new();
    for colour in ["red", "green", "yellow", "white", "black"] {
        let sent_at = Instant::now();
        fixture.send_reference(config_map(colour)).await;
        assert!(wait::becomes_true_async(TEST_TIMEOUT, || file_contains(&file, colour)).await, "the file is updated");
        times.push(sent_at.elapsed());
    }
    times.sort();
    assert!(
        times[2] < Duration::from_secs(1),
        "the median update is fast, even if a busy machine delays some: {times:?}"
    );
    fixture.close().await;
}

#[tokio::test]
async fn pod_waits_for_its_projected_cluster_trust_bundle() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let mut pod_spec = spec(json!({"name": "a", "image": "busybox"}));
    let bundle = json!({"signerName": "shop.example/internal", "labelSelector": {}, "path": "ca.pem"});
    pod_spec["volumes"] = json!([{"name": "v", "projected": {"sources": [{"clusterTrustBundle": bundle}]}}]);
    fixture.assign(&pod("p", &pod_spec)).await;
    let failed = |observed: &Observed| matches!(observed.volumes, Preparation::Failed(_));
    fixture.until("p", "it waits for the bundle", failed).await;
    let json = json!({"apiVersion": "certificates.k8s.io/v1beta1", "kind": "ClusterTrustBundle",
        "metadata": {"name": "shop.example:internal:v1"}, "spec": {"trustBundle": ""}});
    fixture
        .send_reference(Reference {
            kind: "ClusterTrustBundle".into(),
            name: "shop.example:internal:v1".into(),
            revision: 1,
            json: json.to_string().into_bytes().into(),
            ..Reference::default()
        })
        .await;
    fixture.until("p", "it runs", Observed::any_running).await;
    assert!(fixture.node.layout.pod("p").join("volumes/v/ca.pem").exists());
    fixture.close().await;
}

#[tokio::test]
async fn containers_get_service_variables_even_if_services_sync_late() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    fixture.network.set_ready(false);
    fixture.assign(&pod("p", &spec(json!({"name": "a", "image": "busybox"})))).await;
    fixture.until("p", "it is prepared", |observed| observed.sandbox == Preparation::Ready).await;
    fixture.network.set_ready(true);
    fixture.until("p", "it runs", Observed::any_running).await;
    assert_eq!(runtime.env(&owner("p", 0))["WEB_SERVICE_HOST"], "10.43.0.9");
    fixture.close().await;
}

#[tokio::test]
async fn stalled_token_requests_block_neither_restarts_nor_deletion() {
    if skip::unless(Need::Mounts) {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let masters = Arc::new(StallingTokenIssuer::after(1));
    let mut fixture = NodeFixture::open_with(directory.path(), "xebec-fake", runtime.clone(), masters.clone()).await;
    let mut pod_spec = spec(json!({"name": "a", "image": "busybox"}));
    pod_spec["volumes"] = json!([{"name": "v", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}}]);
    let with_token = pod("served", &pod_spec);
    fixture.assign(&with_token).await;
    let first = fixture.until("served", "it runs", Observed::any_running).await;
    masters.wait_for_requests(2).await;
    runtime.exit(pid(&first), 3);
    fixture.until("served", "it is restarted", |observed| observed.container("a").restart_count() == 1).await;
    let without_token = pod("unserved", &pod_spec);
    fixture.assign(&without_token).await;
    masters.wait_for_requests(3).await;
    for pod in [&with_token, &without_token] {
        fixture.assign(&deleted(pod, 30)).await;
        let uid = pod.metadata.uid.as_deref().unwrap();
        fixture.until(uid, "it has stopped", |observed| observed.reported_terminated).await;
    }
    assert_eq!(runtime.log().iter().filter(|line| line.starts_with("create")).count(), 2);
    fixture.close().await;
}

#[tokio::test]
async fn shrinking_a_pod_unblocks_a_deferred_resize() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let allocatable = crate::node_info::allocatable(&fixture.node.config, fixture.node.size).cpu_milli;
    let pod_with_cpu = |uid: &str, milli: i64| {
        pod(
            uid,
            &spec(json!({"name": "a", "image": "busybox", "resources": {"requests": {"cpu": format!("{milli}m")}}})),
        )
    };
    for uid in ["p", "q"] {
        fixture.assign(&pod_with_cpu(uid, allocatable / 2)).await;
        fixture.until(uid, "it runs", Observed::any_running).await;
    }
    fixture.assign(&pod_with_cpu("p", allocatable - 1)).await;
    fixture.until("p", "its resize is deferred", |observed| observed.allocation.rejection().is_some()).await;
    let pending = |fixture: &NodeFixture| {
        let conditions = fixture.status("p").conditions.unwrap();
        conditions.into_iter().find(|condition| condition.type_ == "PodResizePending").and_then(|found| found.reason)
    };
    assert_eq!(pending(&fixture).as_deref(), Some("Deferred"));
    fixture.assign(&pod_with_cpu("q", 1)).await;
    fixture.until("p", "it is resized", |observed| observed.allocation.rejection().is_none()).await;
    assert!(wait::becomes_true_async(Duration::from_secs(20), || runtime.log().len() >= 4).await, "both are resized");
    let log = runtime.log();
    assert!(log[2..].iter().all(|line| line.starts_with("update a to ")), "no container is restarted: {log:?}");
    assert!(log.contains(&"update a to 2 shares".to_owned()), "{log:?}");
    assert_eq!(pending(&fixture), None);
    fixture.close().await;
}

#[tokio::test]
async fn older_pod_revision_is_ignored() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let pod = pod("p", &spec(json!({"name": "a", "image": "busybox"})));
    fixture.assign_at(9, &deleted(&pod, 0)).await;
    fixture.assign_at(8, &pod).await;
    fixture.until("p", "it is reported as terminated", |observed| observed.reported_terminated).await;
    assert!(runtime.log().is_empty(), "it was never started");
    fixture.close().await;
}

#[tokio::test]
async fn failing_probes_keep_a_pod_from_being_ready() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    runtime.set_exec_code(1);
    let mut fixture = fixture(directory.path(), &runtime).await;
    let probe = json!({"exec": {"command": ["check"]}, "periodSeconds": 1, "failureThreshold": 1});
    fixture.assign(&pod("p", &spec(json!({"name": "a", "image": "busybox", "readinessProbe": probe})))).await;
    let ready = |fixture: &NodeFixture| fixture.status("p").container_statuses.unwrap()[0].ready;
    fixture
        .until("p", "it was probed", |observed| observed.container("a").probes.values().any(|run| run.streak.1 > 0))
        .await;
    assert!(!ready(&fixture));
    runtime.set_exec_code(0);
    fixture
        .until("p", "it is healthy", |observed| observed.container("a").probes.values().any(|run| run.streak.0))
        .await;
    assert!(ready(&fixture));
    let counted = fixture.pods.view("p").unwrap().probes.report();
    assert!(counted.len() == 1 && counted[0].kind() == ProbeKind::Readiness, "{counted:?}");
    assert!(counted[0].container == "a" && counted[0].failed > 0 && counted[0].successful > 0, "{counted:?}");
    fixture.close().await;
}

#[tokio::test]
async fn runtime_outage_does_not_fail_probes() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    let probe = json!({"exec": {"command": ["check"]}, "periodSeconds": 1, "failureThreshold": 1});
    fixture.assign(&pod("p", &spec(json!({"name": "a", "image": "busybox", "readinessProbe": probe})))).await;
    let healthy = |observed: &Observed| observed.container("a").probes.values().any(|run| run.streak.0);
    let before = fixture.until("p", "it is healthy", healthy).await;
    let last = before.container("a").probes.values().next().unwrap().last;
    runtime.set_unavailable(true);
    let tried =
        |observed: &Observed| observed.container("a").probes.values().any(|run| run.last > last && !run.in_flight);
    fixture.until("p", "it was probed during the outage", tried).await;
    assert!(fixture.status("p").container_statuses.unwrap()[0].ready);
    runtime.set_unavailable(false);
    fixture.close().await;
}

#[tokio::test]
async fn config_map_created_at_any_point_of_pod_startup_reaches_the_volume() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = fixture(directory.path(), &runtime).await;
    for step in 0..20 {
        let uid = format!("p{step}");
        let mut spec = spec(json!({"name": "a", "image": "busybox"}));
        spec["volumes"] = json!([{"name": "v", "configMap": {"name": "m", "optional": true}}]);
        fixture.assign(&pod(&uid, &spec)).await;
        for _ in 0..step {
            tokio::task::yield_now().await;
        }
        fixture.send_reference(config_map(&uid)).await;
        let file = fixture.node.layout.pod(&uid).join("volumes/v/colour");
        let is_updated = wait::becomes_true_async(Duration::from_secs(5), || file_contains(&file, &uid)).await;
        assert!(is_updated, "the volume contains the ConfigMap that arrived {step} steps after the pod");
    }
    fixture.close().await;
}

fn file_contains(file: &std::path::Path, text: &str) -> bool {
    std::fs::read_to_string(file).is_ok_and(|content| content == text)
}

fn config_map(colour: &str) -> Reference {
    let object = json!({"metadata": {"name": "m", "namespace": "shop"}, "data": {"colour": colour}});
    Reference {
        kind: "ConfigMap".into(),
        namespace: "shop".into(),
        name: "m".into(),
        revision: 1,
        json: object.to_string().into_bytes().into(),
    }
}
