//! Tests pods with user namespaces, as seen from the host.

use std::os::unix::fs::MetadataExt;

use xebec_node_plan::pod::observed::Observed;
use xebec_test_support::skip;

use super::*;
use crate::linux::system::has_user_namespaces;

/// Returns the host UID and PID of a pod's container.
async fn owner(fixture: &NodeFixture, uid: &str, restarts: u32) -> (u32, i32) {
    let runs = |observed: &Observed| {
        let main = observed.container("main");
        main.running().is_some() && main.restart_count() == restarts
    };
    let observed = fixture.until(uid, "it runs", runs).await;
    let pid = observed.container("main").running().unwrap().pid;
    (std::fs::metadata(format!("/proc/{pid}")).unwrap().uid(), pid.cast_signed())
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pods_get_distinct_uid_ranges_that_survive_an_agent_restart() {
    if !has_user_namespaces() {
        skip::because("user namespaces for pods (Linux 6.4)");
        return;
    }
    let Some(machine) = Machine::start("users").await else { return };
    let mut fixture = machine.fixture().await;
    let spec = json!({"hostUsers": false, "shareProcessNamespace": true, "containers": [shell("sleep 1000")]});
    let pods = ["one", "two", "three"].map(|uid| pod(uid, &spec));
    for pod in &pods[..2] {
        fixture.assign(pod).await;
    }
    let ((one, pid), (two, _)) = (owner(&fixture, "one", 0).await, owner(&fixture, "two", 0).await);
    fixture.close().await;

    let mut fixture = machine.fixture().await;
    for pod in &pods {
        fixture.assign(pod).await;
    }
    let (three, _) = owner(&fixture, "three", 0).await;
    let owners = [one, two, three];
    assert!(owners.iter().all(|owner| *owner >= 0x7000_0000), "none is a host user: {owners:?}");
    assert!(one != two && two != three && one != three, "{owners:?}");
    kill(Pid::from_raw(pid), Signal::SIGKILL).unwrap();
    assert_eq!(owner(&fixture, "one", 1).await.0, one);
    assert_eq!(exec(&fixture, "one", "id -u").await, ("0\n".to_owned(), Some(0)));
    fixture.set_assigned_pods(&[]).await;
    for uid in ["one", "two", "three"] {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}
