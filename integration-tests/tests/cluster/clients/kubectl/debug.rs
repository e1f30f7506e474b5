//! `kubectl attach` and `kubectl debug`: ephemeral containers, pod copies and node debugging pods.

use anyhow::{Context, Result, ensure};

use super::KubectlFixture;

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    fixture.run_pod("seen", "exec httpd -f -p 8080 -h /etc")?;
    fixture.expect_output("wait pod seen --for=condition=Ready --timeout=60s", "condition met")?;
    attach(fixture)?;
    ephemeral_containers(fixture)?;
    pod_copy(fixture)?;
    debug_node(fixture)
}

/// Runs `script` in a debug container and checks that the output contains all of `expected`. The script first waits for
/// input, so it runs only once kubectl has attached.
fn run_debug_script(fixture: &KubectlFixture, command: &str, script: &str, expected: &[&str]) -> Result<String> {
    let script = format!("read word; echo asked to $word; {script}");
    let arguments: Vec<&str> = command.split(' ').chain(["--", "sh", "-c", &script]).collect();
    let result = fixture.kubectl.try_run_with_input(&arguments, "look\n")?;
    let output = format!("{}{}", result.output, result.errors);
    ensure!(result.code == 0, "`kubectl {command}` exited with code {}: {output}", result.code);
    let missing: Vec<_> = ["asked to look"].iter().chain(expected).filter(|words| !output.contains(**words)).collect();
    ensure!(missing.is_empty(), "the output of `kubectl {command}` does not contain {missing:?}: {output:?}");
    Ok(output)
}

fn attach(fixture: &KubectlFixture) -> Result<()> {
    let listener = "run listener -i --attach=false --restart=Never --image=localhost/busybox:1 --command --";
    let script = "while read word; do echo heard $word; done";
    let arguments: Vec<&str> = listener.split(' ').chain(["sh", "-c", script]).collect();
    fixture.kubectl.run(&arguments)?;
    fixture.expect_output("wait pod listener --for=condition=Ready --timeout=60s", "condition met")?;
    fixture.expect_output_with_stdin("hello\n", "attach -i listener", "heard hello").map(drop)
}

/// Adds ephemeral containers to the pod, without and with the process namespace of a target container.
fn ephemeral_containers(fixture: &KubectlFixture) -> Result<()> {
    let image = "--image=localhost/busybox:1";
    let without_target = format!("debug seen -i {image} -c own");
    run_debug_script(fixture, &without_target, "cat /proc/1/cmdline", &["/proc/1/cmdline"])?;
    let with_terminal = format!("debug seen -it {image} -c look --target=seen");
    run_debug_script(
        fixture,
        &with_terminal,
        "[ -t 0 ] && cat /proc/1/cmdline; wget -qO- 127.0.0.1:8080/passwd",
        &["httpd", "root:"],
    )?;
    fixture.expect_output("logs seen -c look", "httpd")?;
    fixture.expect_output("describe pod seen", "Ephemeral Containers:")?;
    fixture.expect_output("get pod seen", "1/1")?;
    let terminated = "--for=jsonpath={.status.ephemeralContainerStatuses[1].state.terminated.reason}=Completed";
    fixture.expect_output(&format!("wait pod seen {terminated} --timeout=60s"), "condition met").map(drop)
}

/// Debugs a copy of the pod. Its containers share a process namespace only if that is requested.
fn pod_copy(fixture: &KubectlFixture) -> Result<()> {
    let copy = "debug seen -i --image=localhost/busybox:1 -c look";
    run_debug_script(
        fixture,
        &format!("{copy} --copy-to=open --share-processes"),
        "cat /proc/*/cmdline",
        &["httpd", "/init"],
    )?;
    fixture.expect_exact_output("get pod open -o jsonpath={.spec.shareProcessNamespace}", "true")?;
    let without_sharing = format!("{copy} --copy-to=closed");
    let output = run_debug_script(fixture, &without_sharing, "cat /proc/*/cmdline", &[])?;
    ensure!(!output.contains("httpd"), "containers share a process namespace although it was not requested: {output}");
    fixture.expect_output("delete pod open closed --now", "deleted").map(drop)
}

fn debug_node(fixture: &KubectlFixture) -> Result<()> {
    let command = format!("debug node/{} -i --image=localhost/busybox:1", fixture.worker);
    let pid_namespace = std::fs::read_link("/proc/self/ns/pid").context("read the host's PID namespace")?;
    let script = "readlink /proc/self/ns/pid; ls /host/proc/self/cmdline";
    let output =
        run_debug_script(fixture, &command, script, &[&pid_namespace.to_string_lossy(), "/host/proc/self/cmdline"])?;
    let pod = output
        .split_ascii_whitespace()
        .find(|word| word.starts_with("node-debugger-"))
        .context("find the name of the debug pod")?;
    fixture.expect_output(&format!("delete pod {pod} --now"), "deleted").map(drop)
}
