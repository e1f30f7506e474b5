//! Tests graceful node shutdown, with a fake logind.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::json;
use tokio::sync::{mpsc, watch};
use xebec_node_plan::pod::observed::Observed;

use super::fakes::FakeTokenIssuer;
use super::fixture::{NodeFixture, pod};
use crate::agent::subsystems;
use crate::config::AgentConfig;
use crate::containerd::fake::FakeRuntime;
use crate::shutdown::logind::LogindError;
use crate::shutdown::{ShutdownDelays, ShutdownInhibitor};

struct FakeMachine {
    announcements: mpsc::Receiver<bool>,
    is_held: watch::Sender<bool>,
}

struct Lock(watch::Sender<bool>);

impl Drop for Lock {
    fn drop(&mut self) {
        self.0.send_replace(false);
    }
}

#[async_trait]
impl ShutdownInhibitor for FakeMachine {
    async fn inhibit(&mut self, _longest: Duration) -> Result<Box<dyn Send>, LogindError> {
        self.is_held.send_replace(true);
        Ok(Box::new(Lock(self.is_held.clone())))
    }

    async fn next(&mut self) -> Result<bool, LogindError> {
        self.announcements.recv().await.ok_or(LogindError::Disconnected)
    }
}

fn spec(name: &str, priority: i32) -> serde_json::Value {
    json!({"hostNetwork": true, "hostIPC": true, "priority": priority,
        "containers": [{"name": name, "image": "busybox"}]})
}

async fn wait_for_lock(is_held: &watch::Sender<bool>, expected: bool) {
    let mut changes = is_held.subscribe();
    let changed = tokio::time::timeout(Duration::from_secs(60), changes.wait_for(|held| *held == expected)).await;
    changed.expect("the inhibitor lock changes in time").expect("the test holds the sender");
}

#[tokio::test]
async fn shutdown_is_delayed_until_pods_have_stopped_critical_ones_last() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime.clone()).await;
    for (name, priority) in [("dns", 2_000_000_000), ("shop", 0)] {
        fixture.assign(&pod(name, &spec(name, priority))).await;
        fixture.until(name, "it runs", Observed::any_running).await;
    }
    let (announce, announcements) = mpsc::channel(1);
    let is_held = watch::Sender::new(false);
    let mut machine = FakeMachine { announcements, is_held: is_held.clone() };
    let pauses = ShutdownDelays { endpoints: Duration::ZERO, final_status: Duration::ZERO };
    let shutdown = subsystems::shutdown(&fixture.node, fixture.pods.clone(), pauses);
    let following = tokio::spawn(async move { shutdown.handle_shutdowns(&mut machine).await });
    wait_for_lock(&is_held, true).await;

    announce.send(true).await.unwrap();
    wait_for_lock(&is_held, false).await;
    let signals: Vec<String> = runtime.log().into_iter().filter(|line| line.starts_with("signal")).collect();
    assert_eq!(signals, ["signal 15 shop", "signal 9 dns"], "critical pods have no grace period in this configuration");
    for name in ["dns", "shop"] {
        let status = fixture.status(name);
        assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Terminated")));
    }
    fixture.assign(&pod("late", &spec("late", 0))).await;
    fixture.until("late", "it is rejected", |observed| observed.termination_reason().is_some()).await;
    assert_eq!(fixture.status("late").reason.as_deref(), Some("NodeShutdown"));

    announce.send(false).await.unwrap();
    wait_for_lock(&is_held, true).await;
    assert!(!*fixture.node.shutting_down.borrow(), "the shutdown was cancelled");
    fixture.assign(&pod("next", &spec("next", 0))).await;
    fixture.until("next", "it runs", Observed::any_running).await;
    drop(announce);
    assert!(matches!(following.await.unwrap(), LogindError::Disconnected));
    fixture.close().await;
}

#[tokio::test]
async fn by_default_pods_are_stopped_with_the_machine_and_start_again_with_it() {
    let directory = tempfile::tempdir().unwrap();
    let open = async |runtime: Arc<FakeRuntime>| {
        let config = NodeFixture::config(directory.path(), "xebec-fake");
        let config = AgentConfig { shutdown_periods: AgentConfig::default().shutdown_periods, ..config };
        NodeFixture::open_with_config(config, runtime, Arc::new(FakeTokenIssuer)).await
    };
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = open(runtime.clone()).await;
    for (name, priority) in [("dns", 2_000_000_000), ("shop", 0)] {
        fixture.assign(&pod(name, &spec(name, priority))).await;
        fixture.until(name, "it runs", Observed::any_running).await;
    }
    let pauses = ShutdownDelays { endpoints: Duration::ZERO, final_status: Duration::ZERO };
    subsystems::shutdown(&fixture.node, fixture.pods.clone(), pauses).before_exit().await;
    let signals: Vec<String> = runtime.log().into_iter().filter(|line| line.starts_with("signal")).collect();
    assert_eq!(signals, ["signal 15 shop", "signal 15 dns"]);
    assert_eq!(fixture.status("shop").phase.as_deref(), Some("Running"));
    fixture.close().await;

    // An orderly reboot, then a power failure.
    for (starts, reason) in [(2, "NodeShutdown"), (3, "NodeRebooted")] {
        std::fs::write(directory.path().join("boot-id.json"), "\"an earlier boot\"").unwrap();
        let fixture = open(Arc::new(FakeRuntime::new(&["busybox"]))).await;
        let observed =
            fixture.until("shop", "it runs again", |observed| observed.container("shop").starts == starts).await;
        assert_eq!(observed.container("shop").last.as_ref().unwrap().reason, reason);
        fixture.close().await;
    }
}
