//! Runs the agent's own binary in a pod, from the built-in image.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn real_pod_runs_the_agents_own_program() {
    let Some(machine) = Machine::start("own").await else { return };
    let mut fixture = machine.fixture().await;
    // The agent's binary is this test binary, so the pod lists its tests.
    let container = json!({
        "name": "main", "image": "xebec.local/xebec", "args": ["--list"], "imagePullPolicy": "Never",
        "securityContext": {"runAsNonRoot": true, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
    });
    fixture.assign(&pod("own", &json!({"restartPolicy": "Never", "containers": [container]}))).await;
    let ended = fixture.until("own", "it has exited", |observed| observed.container("main").exit().is_some()).await;
    let log = logs(&fixture, "own", LogStream::default()).await;
    assert_eq!(ended.container("main").exit().map(|exit| exit.code), Some(0), "{log}");
    assert!(log.contains("real_pod_runs_the_agents_own_program: test"), "{log}");
    fixture.remove("own").await;
    fixture.until_removed("own").await;
    machine.end(fixture).await;
}
