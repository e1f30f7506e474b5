//! Tests a master that becomes the leader, pauses, and leads again.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

#[tokio::test]
async fn controllers_run_only_on_the_leader_and_resume_in_a_new_term() {
    let master = Master::start(&["n1"]).await;
    deploy(&master, 2).await;
    tokio::task::yield_now().await;
    assert!(master.objects("pods").is_empty());
    master.lead(1);
    master.wait_until("two pods are bound", |master| master.bound() == 2).await;
    master.step_down(2);
    master.scale(5).await;
    master.lead(3);
    master.wait_until("five pods are bound", |master| master.bound() == 5).await;
    assert_eq!(master.objects("pods").len(), 5);
}

/// How many times the object "quiet" has been reconciled.
static QUIET_RECONCILES: AtomicUsize = AtomicUsize::new(0);

fn count_reconciles(state: &ClusterState, key: &Key, now: ClockReading) -> Outcome {
    if &*key.object.name == "quiet" {
        QUIET_RECONCILES.fetch_add(1, Ordering::Relaxed);
    }
    reconcile(state, key, now)
}

#[tokio::test]
async fn pause_stops_reconciling_and_keeps_state() {
    let master = Master::start_with(&["n1"], count_reconciles).await;
    master.fixture.create(&target("deployments", Some("default"), "quiet"), web(0)).await.unwrap();
    deploy(&master, 2).await;
    master.lead(1);
    master.wait_until("two pods are bound", |master| master.bound() == 2).await;
    master.pause(1);
    tokio::time::sleep(Duration::from_millis(100)).await;
    let reconciles = QUIET_RECONCILES.load(Ordering::Relaxed);
    master.scale(3).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(master.objects("pods").len(), 2, "nothing is reconciled while paused");
    master.lead(1);
    master.wait_until("a third pod is bound", |master| master.bound() == 3).await;
    assert_eq!(QUIET_RECONCILES.load(Ordering::Relaxed), reconciles, "resuming in the same term does not resync");
    master.lead(3);
    master.scale(4).await;
    master.wait_until("a fourth pod is bound", |master| master.bound() == 4).await;
    assert!(QUIET_RECONCILES.load(Ordering::Relaxed) > reconciles, "a new term resyncs everything");
}

#[tokio::test]
async fn leader_pause_does_not_count_towards_the_node_grace_period() {
    const PAUSE: Duration = Duration::from_millis(1500);
    let master = Master::start(&["n1", "silent"]).await;
    let ready = |m: &Master, name: &str| {
        let node = m.fixture.cache.get(kind("nodes"), None, name).unwrap().to_value();
        node["status"]["conditions"][0]["status"].clone()
    };
    let started = Instant::now();
    master.lead(1);
    tokio::time::sleep(GRACE / 4).await;
    master.pause(1);
    tokio::time::sleep(PAUSE).await;
    master.lead(1);
    master.wait_until("the silent node's Ready condition is Unknown", |m| ready(m, "silent") == "Unknown").await;
    assert!(started.elapsed() >= GRACE + PAUSE, "{:?}", started.elapsed());
    assert_eq!(ready(&master, "n1"), "True");
}
