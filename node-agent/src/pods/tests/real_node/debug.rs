//! Tests ephemeral containers, shared process namespaces and host access.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;
use xebec_node_plan::pod::observed::Observed;
use xebec_node_plan::pod_spec::lookup::INIT;

use super::*;

/// Returns the pod with one more ephemeral container.
fn with_ephemeral(pod: &Pod, container: Value) -> Pod {
    let mut pod = pod.clone();
    let spec = pod.spec.as_mut().unwrap();
    spec.ephemeral_containers.get_or_insert_default().push(serde_json::from_value(container).unwrap());
    pod
}

async fn exec_in(fixture: &NodeFixture, uid: &str, container: &str, script: &str) -> String {
    let command = ["sh", "-c", script].map(str::to_owned).to_vec();
    let kind = Kind::Exec(ExecStream { command, stdin: false, tty: false });
    let (_input, frames) = fixture.stream(OpenStream { container: container.into(), ..open(uid, kind) });
    collect(frames).await.0
}

fn pid(observed: &Observed, container: &str) -> Option<u32> {
    observed.container(container).running().map(|running| running.pid)
}

#[tokio::test(flavor = "multi_thread")]
async fn real_ephemeral_container_sees_its_target_and_survives_the_agent() {
    let Some(machine) = Machine::start("ephemeral").await else { return };
    let mut fixture = machine.fixture().await;
    let plain = pod("seen", &json!({"containers": [shell("sleep 1234")]}));
    fixture.assign(&plain).await;
    let running = fixture.until("seen", "it runs", Observed::any_running).await;
    let debugger = json!({"name": "look", "image": IMAGE, "command": ["sh"], "stdin": true, "tty": true,
        "targetContainerName": "main"});
    let debugged = with_ephemeral(&plain, debugger);
    fixture.assign(&debugged).await;
    let debugging =
        fixture.until("seen", "the ephemeral container runs", |observed| pid(observed, "look").is_some()).await;
    assert_eq!(pid(&debugging, "main"), pid(&running, "main"), "the main container was not restarted");
    assert!(ready("seen", &fixture));
    fixture.close().await;

    let mut fixture = machine.fixture().await;
    fixture.assign(&debugged).await;
    let adopted = fixture.until("seen", "it was adopted", Observed::any_running).await;
    assert_eq!(pid(&adopted, "look"), pid(&debugging, "look"));
    let attach = Kind::Attach(AttachStream { stdin: true, tty: true });
    let (input, frames) = fixture.stream(OpenStream { container: "look".into(), ..open("seen", attach) });
    let typed = Frame::Stdin("cat /proc/1/cmdline; exit 3\n".into());
    input.send(StreamFrame { frame: Some(typed), ..StreamFrame::default() }).await.unwrap();
    let (output, _) = collect(frames).await;
    assert!(output.contains("sleep 1234") || output.contains("sleep\u{0}1234"), "{output:?}");
    fixture
        .until("seen", "the ephemeral container has exited", |observed| observed.container("look").exit().is_some())
        .await;
    let status = fixture.status("seen").ephemeral_container_statuses.unwrap().remove(0);
    assert_eq!(status.state.unwrap().terminated.unwrap().exit_code, 3);
    assert_eq!((status.restart_count, ready("seen", &fixture)), (0, true));
    fixture.remove("seen").await;
    fixture.until_removed("seen").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_shared_process_namespace_outlives_each_container() {
    let Some(machine) = Machine::start("shared").await else { return };
    let mut fixture = machine.fixture().await;
    let other = json!({"name": "other", "image": IMAGE, "command": ["sleep", "4321"]});
    let mut tracer = shell("while true; do sleep 0.1; done");
    tracer["securityContext"] = json!({"capabilities": {"add": ["SYS_PTRACE"]}});
    let spec = json!({"shareProcessNamespace": true, "containers": [tracer, other]});
    fixture.assign(&pod("shared", &spec)).await;
    let both_running = |observed: &Observed| pid(observed, "main").is_some() && pid(observed, "other").is_some();
    let first = fixture.until("shared", "both run", both_running).await;
    let processes = exec_in(&fixture, "shared", "main", "(sleep 0.01 &); sleep 0.2; busybox ps").await;
    let first_process = processes.lines().find(|line| line.trim_start().starts_with("1 ")).unwrap_or_default();
    assert!(first_process.ends_with("/init"), "{processes}");
    assert!(processes.contains("sleep 4321") && !processes.contains(" Z "), "{processes}");
    let root = exec_in(&fixture, "shared", "main", "ls /proc/1/root/").await;
    assert_eq!(
        root, "dev\ninit\nproc\nsys\n",
        "a container with SYS_PTRACE cannot reach the host through the init process"
    );

    let killed = pid(&first, "main").unwrap();
    kill(Pid::from_raw(killed.cast_signed()), Signal::SIGKILL).unwrap();
    let is_restarted = |observed: &Observed| pid(observed, "main").is_some_and(|pid| pid != killed);
    let second = fixture.until("shared", "one container is restarted", is_restarted).await;
    assert_eq!(pid(&second, "other"), pid(&first, "other"), "the other container is unaffected");
    assert_eq!(pid(&second, INIT), pid(&first, INIT));

    let init = pid(&first, INIT).unwrap();
    println!("init's memory: {}", resident_memory(init));
    kill(Pid::from_raw(init.cast_signed()), Signal::SIGKILL).unwrap();
    let has_new_pid =
        |observed: &Observed, name| pid(observed, name).is_some_and(|new| Some(new) != pid(&second, name));
    let all_restarted = |observed: &Observed| [INIT, "main", "other"].iter().all(|name| has_new_pid(observed, name));
    fixture.until("shared", "all containers are restarted", all_restarted).await;
    assert!(exec_in(&fixture, "shared", "main", "busybox ps").await.contains("sleep 4321"));
    fixture.remove("shared").await;
    fixture.until_removed("shared").await;
    machine.end(fixture).await;
}

fn resident_memory(pid: u32) -> String {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    status.lines().filter(|line| line.starts_with("VmRSS")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pod_uses_host_namespaces_and_a_localhost_seccomp_profile() {
    let Some(machine) = Machine::start("node").await else { return };
    let mut fixture = machine.fixture().await;
    let profile = json!({"defaultAction": "SCMP_ACT_ALLOW",
        "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 1}]});
    let profiles = Layout::new(machine.directory.path()).seccomp();
    std::fs::write(profiles.join("no-mkdir.json"), profile.to_string()).unwrap();
    let mut container = shell("sleep 1000");
    container["volumeMounts"] = json!([{"name": "root", "mountPath": "/host"}]);
    container["securityContext"] =
        json!({"seccompProfile": {"type": "Localhost", "localhostProfile": "no-mkdir.json"}});
    let spec = json!({"hostNetwork": true, "hostPID": true, "hostIPC": true, "containers": [container],
        "volumes": [{"name": "root", "hostPath": {"path": "/"}}]});
    fixture.assign(&pod("node", &spec)).await;
    fixture.until("node", "it runs", Observed::any_running).await;
    let script = format!("cat /proc/{}/comm; ls /host/proc/self/root >/dev/null; ls /host", std::process::id());
    let output = exec_in(&fixture, "node", "main", &script).await;
    let comm = std::fs::read_to_string("/proc/self/comm").unwrap();
    assert!(output.starts_with(&comm) && output.contains("home\n"), "{output}");
    let refused = exec_in(&fixture, "node", "main", "busybox mkdir /tmp-x || echo refused").await;
    assert!(refused.contains("refused") && refused.contains("not permitted"), "{refused}");
    fixture.remove("node").await;
    fixture.until_removed("node").await;
    assert!(Path::new("/home").exists());
    machine.end(fixture).await;
}
