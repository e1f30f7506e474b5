//! Tests pods whose RuntimeClass names a runtime handler.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_node_plan::pod_spec::lookup::INIT;
use xebec_node_plan::sandbox::runtimes::{ContainerdConfig, Runtimes};

use super::fixture::{NodeFixture, pod};
use crate::containerd::ContainerOwner;
use crate::containerd::fake::FakeRuntime;

/// Returns a node that has gVisor.
async fn fixture(directory: &Path) -> (NodeFixture, Arc<FakeRuntime>) {
    let shim = ("containerd-shim-runsc-v1".to_owned(), PathBuf::from("/usr/bin/containerd-shim-runsc-v1"));
    let runtimes = Runtimes::new(Path::new("runc"), &[shim].into(), ContainerdConfig::default());
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]).with_handlers(runtimes));
    (NodeFixture::open(directory, "xebec-fake", runtime.clone()).await, runtime)
}

fn spec() -> serde_json::Value {
    json!({"runtimeClassName": "safe", "hostNetwork": true, "hostIPC": true,
        "containers": [{"name": "a", "image": "busybox"}]})
}

fn pid(observed: &Observed, container: &str) -> u32 {
    observed.container(container).running().unwrap().pid
}

#[tokio::test]
async fn pod_runs_in_its_requested_sandbox_and_gets_a_new_one_when_that_exits() {
    let directory = tempfile::tempdir().unwrap();
    let (mut fixture, runtime) = fixture(directory.path()).await;
    fixture.handler = Some("runsc".into());
    fixture.assign(&pod("p", &spec())).await;
    let first = fixture.until("p", "it runs", Observed::any_running).await;
    let runner = |attempt| runtime.runner(&ContainerOwner { pod_uid: "p".into(), container: "a".into(), attempt });
    let before = runner(0);
    assert_eq!(before.runtime.unwrap().handler.shim, "io.containerd.runsc.v1");
    runtime.exit(pid(&first, INIT), 137);
    runtime.exit(pid(&first, "a"), 137);
    let is_restarted = |observed: &Observed| observed.container("a").restart_count() == 1;
    fixture.until("p", "it runs again", is_restarted).await;
    assert_ne!(runner(1).sandbox, before.sandbox);
    fixture.close().await;
}

#[tokio::test]
async fn pod_with_an_unknown_runtime_handler_is_not_started() {
    let directory = tempfile::tempdir().unwrap();
    let (mut fixture, runtime) = fixture(directory.path()).await;
    fixture.handler = Some("kata".into());
    fixture.assign(&pod("p", &spec())).await;
    let has_failed = |observed: &Observed| matches!(observed.sandbox, Preparation::Failed(_));
    fixture.until("p", "its sandbox fails", has_failed).await;
    let message = "failed to get sandbox runtime: no runtime for \"kata\" is configured";
    assert_eq!(fixture.status("p").message.as_deref(), Some(message));
    assert!(runtime.log().is_empty(), "nothing was started");
    fixture.close().await;
}
