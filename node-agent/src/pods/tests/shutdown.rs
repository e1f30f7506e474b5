//! Pods whose machine shuts down; the test plays the machine.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::json;
use tokio::sync::{mpsc, watch};
use xebec_node_plan::pod::observed::Observed;

use super::double::NamedTokens;
use super::stage::{Stage, pod};
use crate::config::AgentConfig;
use crate::containerd::fake::FakeRuntime;
use crate::shutdown::logind::LogindError;
use crate::shutdown::{Machine, Pauses, Shutdown};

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
impl Machine for FakeMachine {
    async fn hold(&mut self, _longest: Duration) -> Result<Box<dyn Send>, LogindError> {
        self.is_held.send_replace(true);
        Ok(Box::new(Lock(self.is_held.clone())))
    }

    async fn next(&mut self) -> Result<bool, LogindError> {
        self.announcements.recv().await.ok_or(LogindError::Gone)
    }
}

fn spec(name: &str, priority: i32) -> serde_json::Value {
    json!({"hostNetwork": true, "hostIPC": true, "priority": priority,
        "containers": [{"name": name, "image": "busybox"}]})
}

async fn until(is_held: &watch::Sender<bool>, wanted: bool) {
    let mut changes = is_held.subscribe();
    let changed = tokio::time::timeout(Duration::from_secs(60), changes.wait_for(|held| *held == wanted)).await;
    changed.expect("it does not take long").expect("the sender is here");
}

#[tokio::test]
async fn a_machine_goes_on_when_its_pods_have_ended_the_most_important_last() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut stage = Stage::open(directory.path(), "xebec-fake", runtime.clone()).await;
    for (name, priority) in [("dns", 2_000_000_000), ("shop", 0)] {
        stage.assign(&pod(name, &spec(name, priority))).await;
        stage.until(name, "it runs", Observed::any_running).await;
    }
    let (announce, announcements) = mpsc::channel(1);
    let is_held = watch::Sender::new(false);
    let mut machine = FakeMachine { announcements, is_held: is_held.clone() };
    let pauses = Pauses { endpoints: Duration::ZERO, told: Duration::ZERO };
    let shutdown = Shutdown::new(stage.node.clone(), stage.pods.clone(), pauses);
    let following = tokio::spawn(async move { shutdown.follow(&mut machine).await });
    until(&is_held, true).await;

    announce.send(true).await.unwrap();
    until(&is_held, false).await;
    let signals: Vec<String> = runtime.log().into_iter().filter(|line| line.starts_with("signal")).collect();
    assert_eq!(signals, ["signal 15 shop", "signal 9 dns"], "there is no time for critical pods by default");
    for name in ["dns", "shop"] {
        let status = stage.status(name);
        assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Terminated")));
    }
    stage.assign(&pod("late", &spec("late", 0))).await;
    stage.until("late", "it is refused", |observed| observed.departure().is_some()).await;
    assert_eq!(stage.status("late").reason.as_deref(), Some("NodeShutdown"));

    announce.send(false).await.unwrap();
    until(&is_held, true).await;
    assert!(!*stage.node.shutting_down.borrow(), "it was called off");
    stage.assign(&pod("next", &spec("next", 0))).await;
    stage.until("next", "it runs", Observed::any_running).await;
    drop(announce);
    assert!(matches!(following.await.unwrap(), LogindError::Gone));
    stage.close().await;
}

#[tokio::test]
async fn by_default_pods_are_stopped_with_the_machine_and_start_again_with_it() {
    let directory = tempfile::tempdir().unwrap();
    let open = async |runtime: Arc<FakeRuntime>| {
        let config = Stage::config(directory.path(), "xebec-fake");
        let config = AgentConfig { shutdown_periods: AgentConfig::default().shutdown_periods, ..config };
        Stage::open_as(config, runtime, Arc::new(NamedTokens)).await
    };
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut stage = open(runtime.clone()).await;
    for (name, priority) in [("dns", 2_000_000_000), ("shop", 0)] {
        stage.assign(&pod(name, &spec(name, priority))).await;
        stage.until(name, "it runs", Observed::any_running).await;
    }
    let pauses = Pauses { endpoints: Duration::ZERO, told: Duration::ZERO };
    Shutdown::new(stage.node.clone(), stage.pods.clone(), pauses).before_exit().await;
    let signals: Vec<String> = runtime.log().into_iter().filter(|line| line.starts_with("signal")).collect();
    assert_eq!(signals, ["signal 15 shop", "signal 15 dns"]);
    assert_eq!(stage.status("shop").phase.as_deref(), Some("Running"));
    stage.close().await;

    // An orderly reboot, then a power failure.
    for (starts, reason) in [(2, "NodeShutdown"), (3, "NodeRebooted")] {
        std::fs::write(directory.path().join("boot-id.json"), "\"an earlier boot\"").unwrap();
        let stage = open(Arc::new(FakeRuntime::new(&["busybox"]))).await;
        let observed =
            stage.until("shop", "it runs again", |observed| observed.container("shop").starts == starts).await;
        assert_eq!(observed.container("shop").last.as_ref().unwrap().reason, reason);
        stage.close().await;
    }
}
