//! `xebec install` sets up a master and a worker on two systemd machines. Pods keep running while the worker's service
//! restarts and while its binary is upgraded, and `xebec uninstall` leaves nothing behind. An agent is then installed
//! next to the master and uninstalled again. Along the way the worker is given a wrong port, loses runc, and is shut
//! down and rebooted.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::{Cluster, EVICTION_THRESHOLDS};
use xebec_integration_tests::command;
use xebec_integration_tests::hosts::{self, ClusterPlan, Host};
use xebec_integration_tests::systemd::Machine;
use xebec_integration_tests::{cleanup, containers, images, plans, shop, wait};

const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// The path of the binary before it is installed. `NEXT_BINARY` is the path of the next release.
const BINARY: &str = "/opt/xebec";
const NEXT_BINARY: &str = "/opt/next";
const TOKEN_FILE: &str = "/opt/token";
const POD: &str = "sailor";
/// The pod that runs on the master's machine.
const MASTER_POD: &str = "mate";
/// The command that the pod runs.
const POD_COMMAND: &str = "sleep";
/// A pod that needs a few seconds to stop, like a database.
const SLOW_STOPPING_POD: &str = "database";
/// A systemd target that stops all services as a shutdown does, but leaves systemd running.
const SHUTDOWN_TARGET: &str = "[Unit]\nDefaultDependencies=no\nRequires=shutdown.target\nAfter=shutdown.target\n";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// Files that an operator adds next to Xebec's own.
const OPERATOR_FILES: [&str; 2] =
    ["/etc/xebec/registries.yaml", "/etc/systemd/system/xebec-agent.service.d/proxy.conf"];

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let plan = plans::installed();
    cleanup::remove_everything(&plan)?;
    let result = boot_and_run(&plan, cluster.binary(), &cluster.plan.directory());
    result.and(cleanup::remove_everything(&plan))
}

/// Files in `logs` are preserved after a failure.
fn boot_and_run(plan: &ClusterPlan, binary: &Path, logs: &Path) -> Result<()> {
    hosts::build(plan)?;
    let boot = |host: Host| {
        let log = logs.join(format!("{}.log", host.namespace));
        Machine::boot(plan, host, &log)
    };
    let (master, worker) = (boot(plan.master(1))?, boot(plan.worker(1))?);
    let result = run_lifecycle(&master, &worker, binary, &plan.directory());
    let journals = [&master, &worker].into_iter().try_for_each(|machine| {
        let journal = machine.run(&["journalctl", "--no-pager"])?;
        fs::write(logs.join(format!("{}-journal.log", machine.host.namespace)), journal).context("save the journal")
    });
    result.and(journals)
}

fn run_lifecycle(master: &Machine, worker: &Machine, binary: &Path, dir: &Path) -> Result<()> {
    copy_binaries(&[master, worker], binary, dir)?;
    let master_baseline = snapshot(master)?;
    master.run(&[BINARY, "install", "server", "--cluster-init"])?;
    let home = dir.display().to_string();
    // Use the kubeconfig that root's kubectl finds. Without a home directory, the CLI caches no master addresses.
    master.run(&["sh", "-c", "HOME=/dev/null xebec get nodes --kubeconfig ~root/.kube/config"])?;
    let client = Client::new(binary, &master.host_path("/etc/xebec/admin.kubeconfig")).with_env("HOME", &home);
    fs::write(worker.host_path(TOKEN_FILE), client.run(&["token", "create", "--role", "agent"])?)
        .context("write the token")?;
    for file in OPERATOR_FILES {
        worker.run(&["install", "-D", "-m", "644", "/dev/null", file])?;
    }
    worker.run(&["mkdir", "-p", "/run/mount"])?; // The scenario runs `mount`, which would create this directory.
    let worker_baseline = snapshot(worker)?;
    check_wrong_port(worker, master)?;
    join(worker, master)?;
    check_missing_runtime(worker, &client)?;

    let (pod, processes) = start_pod(&client, POD)?;
    worker.run(&["systemctl", "restart", "xebec-agent"])?;
    check_pod_undisturbed(&client, &pod, &processes).context("after a restart of the service")?;
    upgrade(master, "server")?;
    upgrade(worker, "agent")?;
    check_pod_undisturbed(&client, &pod, &processes).context("after an upgrade")?;

    client.run(&["delete", "pod", POD, "--now"])?;
    check_reboot(worker, &client)?;

    uninstall(worker, &[], &worker_baseline)?;
    ensure!(
        OPERATOR_FILES.iter().all(|file| worker.host_path(file).exists()),
        "uninstall removed the operator's files"
    );
    client.run(&["delete", "node", &worker.host.name])?;
    check_agent_on_master(master, &client)?;
    uninstall(master, &[], &master_baseline)
}

/// Checks that an agent on the master's machine needs no address or token, and that uninstalling it leaves only the
/// master.
fn check_agent_on_master(master: &Machine, client: &Client) -> Result<()> {
    let before = snapshot(master)?;
    images::busybox()?.save(&master.host_path("/var/lib/xebec/agent/images"))?;
    master.run(&["xebec", "install", "agent", "--eviction-hard", EVICTION_THRESHOLDS])?;
    let with_role = client.list(&["nodes", "-l", "node-role.kubernetes.io/control-plane"])?;
    ensure!(with_role.len() == 1, "{} nodes have the control-plane role", with_role.len());
    start_pod(client, MASTER_POD)?;
    uninstall(master, &["agent"], &before)?;
    client.run(&["get", "pod", MASTER_POD]).context("query the master after uninstalling the agent").map(drop)
}

fn join(worker: &Machine, master: &Machine) -> Result<()> {
    images::busybox()?.save(&worker.host_path("/var/lib/xebec/agent/images"))?;
    let server = format!("https://{}:6443", master.host.address);
    let flags = ["--server", &server, "--token-file", TOKEN_FILE, "--eviction-hard", EVICTION_THRESHOLDS];
    worker.run(&[&[BINARY, "install", "agent"], &flags[..]].concat()).map(drop)
}

/// Checks that the installer prints the connection error while it waits, and that the journal has it as a warning.
fn check_wrong_port(worker: &Machine, master: &Machine) -> Result<()> {
    let install =
        format!("{BINARY} install agent --server https://{}:6433 --token-file {TOKEN_FILE}", master.host.address);
    let warnings = "journalctl --identifier xebec-agent --priority warning --output cat";
    let until_warned =
        format!("until {warnings} | grep -q '^ WARN cannot join yet'; do kill -0 $! || break; sleep 0.2; done");
    let script =
        format!("{install} >/tmp/output 2>&1 & {until_warned}; kill $!; cat /tmp/output; rm /tmp/output; {warnings}");
    let output = worker.run(&["sh", "-c", &script])?;
    let has_error =
        output.lines().any(|line| line.starts_with("warning") && line.contains(":6433: Connection refused"));
    ensure!(
        has_error && output.contains(" WARN cannot join yet") && !output.contains(" INFO "),
        "unexpected output from the worker: {output}"
    );
    Ok(())
}

/// Checks that the node is NotReady without runc, reports the reason, and recovers by itself.
fn check_missing_runtime(worker: &Machine, client: &Client) -> Result<()> {
    let ready = |expected: &str| {
        let fields = r#"-o=jsonpath={range .status.conditions[?(@.type=="Ready")]}{.status} {.message}{end}"#;
        wait::until("the node's condition", STEP_TIMEOUT, || {
            let condition = client.run(&["get", "node", &worker.host.name, fields])?;
            ensure!(condition.starts_with(expected), "Ready is {condition}");
            Ok(())
        })
    };
    ready("True")?;
    worker.run(&["xebec", "check"])?;
    let runc = worker.run(&["sh", "-c", "command -v runc"])?;
    worker.run(&["mount", "--bind", "/dev/null", runc.trim()])?;
    ready("False programs: not found: runc")?;
    ensure!(worker.run(&["xebec", "check"]).is_err(), "`xebec check` passes without runc");
    ensure!(worker.run(&["xebec", "install", "agent"]).is_err(), "`xebec install` succeeds without runc");
    worker.run(&["umount", runc.trim()])?;
    ready("True")
}

/// Checks that, without logind or D-Bus, a pod gets its grace period on shutdown and the same pod runs again after the
/// boot.
fn check_reboot(worker: &Machine, client: &Client) -> Result<()> {
    let image = format!("--image={}", images::BUSYBOX);
    let script = "trap 'sleep 3; exit 7' TERM; touch /trapped; sleep 3600 & wait";
    client.run(&[
        "run",
        SLOW_STOPPING_POD,
        &image,
        "--image-pull-policy=Never",
        "--command",
        "--",
        "sh",
        "-c",
        script,
    ])?;
    wait::until("the pod to install its signal handler", STEP_TIMEOUT, || {
        client.run(&["exec", SLOW_STOPPING_POD, "--", "ls", "/trapped"])
    })?;
    let wait_for_status = |fields: &str, expected: &str| {
        wait::until("the pod's status", STEP_TIMEOUT, || {
            let fields = format!("-o=jsonpath={{range .status.containerStatuses[*]}}{fields}{{end}}");
            let status = client.run(&["get", "pod", SLOW_STOPPING_POD, &fields])?;
            ensure!(status.trim() == expected, "the container status is {status}");
            Ok(())
        })
    };
    let unit = "mkdir -p /run/systemd/system && printf %s \"$0\" >/run/systemd/system/down.target";
    worker.run(&["sh", "-c", unit, SHUTDOWN_TARGET])?;
    worker.run(&["systemctl", "start", "down.target"])?;
    wait_for_status("{.state.terminated.reason} {.state.terminated.exitCode}", "NodeShutdown 7")?;

    worker.run(&["sh", "-c", "cat /proc/sys/kernel/random/uuid >/run/systemd/boot_id"])?;
    worker.run(&["mount", "--bind", "/run/systemd/boot_id", BOOT_ID])?;
    worker.run(&["systemctl", "start", "multi-user.target"])?;
    wait_for_status("{.ready} {.restartCount} {.lastState.terminated.reason}", "true 1 NodeShutdown")?;
    worker.run(&["umount", BOOT_ID])?;
    wait::until("the Rebooted event", STEP_TIMEOUT, || {
        let reasons = client.run(&["get", "events", "-A", "-o=jsonpath={.items[*].reason}"])?;
        ensure!(reasons.contains("Rebooted") && !reasons.contains("BackOff"), "the events are {reasons}");
        Ok(())
    })
}

/// Installs the next release over the running one.
fn upgrade(machine: &Machine, role: &str) -> Result<()> {
    machine.run(&[NEXT_BINARY, "install", role])?;
    let is_next = format!("cmp {NEXT_BINARY} /proc/$(systemctl show --property MainPID --value xebec-{role})/exe");
    machine.run(&["sh", "-c", &is_next]).context("the service does not run the next release").map(drop)
}

/// Uninstalls and checks that nothing remains that is not in `baseline`. Files of a master that stays installed
/// are ignored, because it keeps writing them.
fn uninstall(machine: &Machine, role: &[&str], baseline: &BTreeSet<String>) -> Result<()> {
    machine.run(&[&["xebec", "uninstall", "--yes"], role].concat())?;
    let belongs_to_master = |resource: &&String| !role.is_empty() && resource.contains("/var/lib/xebec/server/");
    wait::until("all installed files and processes to be removed", STEP_TIMEOUT, || {
        let now = machine.resources()?;
        let leftovers: Vec<&String> =
            now.difference(baseline).filter(|resource| !belongs_to_master(resource)).collect();
        ensure!(leftovers.is_empty(), "left over on {}: {leftovers:#?}", machine.host.name);
        Ok(())
    })
}

/// Puts the current and the next release on the machines. The next release is the same binary with one byte appended.
fn copy_binaries(machines: &[&Machine], binary: &Path, dir: &Path) -> Result<()> {
    let (current, next) = (dir.join("now"), dir.join("next"));
    // Stripping debug information reduces the size to a quarter.
    command::run("strip", &[Path::new("-o"), &current, binary])?;
    fs::copy(&current, &next).context("copy the binary")?;
    File::options().append(true).open(&next).and_then(|mut file| file.write_all(b"\n")).context("modify the binary")?;
    for machine in machines {
        fs::hard_link(&current, machine.host_path(BINARY)).context("link the binary into the machine")?;
        fs::hard_link(&next, machine.host_path(NEXT_BINARY)).context("link the next release into the machine")?;
    }
    Ok(())
}

/// Retries, because listing fails if a process exits meanwhile.
fn snapshot(machine: &Machine) -> Result<BTreeSet<String>> {
    wait::until("a listing of the machine's state", STEP_TIMEOUT, || machine.resources())
}

/// Starts a pod and returns it with its process IDs.
fn start_pod(client: &Client, name: &str) -> Result<(Value, BTreeSet<i32>)> {
    let image = format!("--image={}", images::BUSYBOX);
    client.run(&["run", name, &image, "--image-pull-policy=Never", "--command", "--", POD_COMMAND, "3600"])?;
    let pod = shop::ready_pod(client, &[name], STEP_TIMEOUT)?;
    let processes = containers::pids(&pod, POD_COMMAND)?;
    ensure!(!processes.is_empty(), "the pod has no process");
    Ok((pod, processes))
}

/// Checks that the agent manages the pod and that its processes are unchanged.
fn check_pod_undisturbed(client: &Client, pod: &Value, processes: &BTreeSet<i32>) -> Result<()> {
    wait::until("exec into the pod to succeed", STEP_TIMEOUT, || client.run(&["exec", POD, "--", "true"]))?;
    let now = containers::pids(pod, POD_COMMAND)?;
    ensure!(now == *processes, "the pod's processes were {processes:?} and are {now:?}");
    Ok(())
}
