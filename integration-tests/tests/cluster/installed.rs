//! `xebec install` makes a master and a worker of two machines that systemd starts. Pods go on while the worker's service restarts and while
//! its program is upgraded; `xebec uninstall` leaves nothing. Then the master's machine is a worker too, for as long as it is told to be.
//! On the way the worker is given a wrong port, loses a program that pods need, and is shut down and rebooted.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::{Cluster, ROOM};
use xebec_integration_tests::command::run;
use xebec_integration_tests::hosts::{self, Host, Plan};
use xebec_integration_tests::systemd::Machine;
use xebec_integration_tests::{cleanup, containers, images, plans, shop, wait};

const PATIENCE: Duration = Duration::from_secs(120);
/// Where the program is before it is installed, and where its next release is.
const PROGRAM: &str = "/opt/xebec";
const NEXT: &str = "/opt/next";
const TOKEN: &str = "/opt/token";
const POD: &str = "sailor";
/// Runs beside the master.
const MATE: &str = "mate";
/// What the pod runs.
const WORK: &str = "sleep";
/// Needs a moment to stop, as a database does.
const DATABASE: &str = "database";
/// Stops all services as a shutdown does, but leaves systemd running.
const SHUTDOWN: &str = "[Unit]\nDefaultDependencies=no\nRequires=shutdown.target\nAfter=shutdown.target\n";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// What an operator writes beside Xebec's own files.
const OPERATOR_FILES: [&str; 2] =
    ["/etc/xebec/registries.yaml", "/etc/systemd/system/xebec-agent.service.d/proxy.conf"];

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let plan = plans::installed();
    cleanup::remove_everything(&plan)?;
    let played = come_and_go(&plan, cluster.program(), &cluster.plan.directory());
    played.and(cleanup::remove_everything(&plan))
}

/// What lies in `logs` is saved after a failure.
fn come_and_go(plan: &Plan, program: &Path, logs: &Path) -> Result<()> {
    hosts::build(plan)?;
    let boot = |host: Host| {
        let log = logs.join(format!("{}.log", host.namespace));
        Machine::boot(plan, host, &log)
    };
    let (master, worker) = (boot(plan.master(1))?, boot(plan.worker(1))?);
    let lived = live(&master, &worker, program, &plan.directory());
    let journals = [&master, &worker].into_iter().try_for_each(|machine| {
        let journal = machine.run(&["journalctl", "--no-pager"])?;
        fs::write(logs.join(format!("{}-journal.log", machine.host.namespace)), journal).context("keep a journal")
    });
    lived.and(journals)
}

fn live(master: &Machine, worker: &Machine, program: &Path, folder: &Path) -> Result<()> {
    bring_programs(&[master, worker], program, folder)?;
    let bare_master = traces(master)?;
    master.run(&[PROGRAM, "install", "server", "--cluster-init"])?;
    let home = folder.display().to_string();
    // As root's kubectl finds it. Without a home, no masters are remembered.
    master.run(&["sh", "-c", "HOME=/dev/null xebec get nodes --kubeconfig ~root/.kube/config"])?;
    let client = Client::new(program, &master.at("/etc/xebec/admin.kubeconfig")).with("HOME", &home);
    fs::write(worker.at(TOKEN), client.run(&["token", "create", "--role", "agent"])?).context("write the token")?;
    for file in OPERATOR_FILES {
        worker.run(&["install", "-D", "-m", "644", "/dev/null", file])?;
    }
    worker.run(&["mkdir", "-p", "/run/mount"])?; // `mount`, which this scenario runs, would leave it.
    let bare_worker = traces(worker)?;
    mistype_the_port(worker, master)?;
    join(worker, master)?;
    lose_the_runtime(worker, &client)?;

    let (pod, processes) = start_pod(&client, POD)?;
    worker.run(&["systemctl", "restart", "xebec-agent"])?;
    goes_on(&client, &pod, &processes).context("after a restart of the service")?;
    upgrade(master, "server")?;
    upgrade(worker, "agent")?;
    goes_on(&client, &pod, &processes).context("after an upgrade")?;

    client.run(&["delete", "pod", POD, "--now"])?;
    reboot(worker, &client)?;

    uninstall(worker, &[], &bare_worker)?;
    ensure!(OPERATOR_FILES.iter().all(|file| worker.at(file).exists()), "the operator's files are gone");
    client.run(&["delete", "node", &worker.host.name])?;
    work_beside_the_master(master, &client)?;
    uninstall(master, &[], &bare_master)
}

/// It needs neither an address nor a token, and leaves nothing but the master.
fn work_beside_the_master(master: &Machine, client: &Client) -> Result<()> {
    let before = traces(master)?;
    images::busybox()?.save(&master.at("/var/lib/xebec/agent/images"))?;
    master.run(&["xebec", "install", "agent", "--eviction-hard", ROOM])?;
    let with_role = client.list(&["nodes", "-l", "node-role.kubernetes.io/control-plane"])?;
    ensure!(with_role.len() == 1, "{} nodes have the role of a master", with_role.len());
    start_pod(client, MATE)?;
    uninstall(master, &["agent"], &before)?;
    client.run(&["get", "pod", MATE]).context("the master goes on").map(drop)
}

fn join(worker: &Machine, master: &Machine) -> Result<()> {
    images::busybox()?.save(&worker.at("/var/lib/xebec/agent/images"))?;
    let server = format!("https://{}:6443", master.host.address);
    let flags = ["--server", &server, "--token-file", TOKEN, "--eviction-hard", ROOM];
    worker.run(&[&[PROGRAM, "install", "agent"], &flags[..]].concat()).map(drop)
}

/// The installer prints the connection's error while it waits, and the journal has it as a warning.
fn mistype_the_port(worker: &Machine, master: &Machine) -> Result<()> {
    let install = format!("{PROGRAM} install agent --server https://{}:6433 --token-file {TOKEN}", master.host.address);
    let warnings = "journalctl --identifier xebec-agent --priority warning --output cat";
    let until_warned =
        format!("until {warnings} | grep -q '^ WARN cannot join yet'; do kill -0 $! || break; sleep 0.2; done");
    let script =
        format!("{install} >/tmp/said 2>&1 & {until_warned}; kill $!; cat /tmp/said; rm /tmp/said; {warnings}");
    let said = worker.run(&["sh", "-c", &script])?;
    let has_error = said.lines().any(|line| line.starts_with("warning") && line.contains(":6433: Connection refused"));
    ensure!(has_error && said.contains(" WARN cannot join yet") && !said.contains(" INFO "), "the worker said: {said}");
    Ok(())
}

/// The node is not Ready without runc, says why, and recovers by itself.
fn lose_the_runtime(worker: &Machine, client: &Client) -> Result<()> {
    let ready = |expected: &str| {
        let fields = r#"-o=jsonpath={range .status.conditions[?(@.type=="Ready")]}{.status} {.message}{end}"#;
        wait::until("the node's condition", PATIENCE, || {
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
    ensure!(worker.run(&["xebec", "install", "agent"]).is_err(), "`xebec install` goes on without runc");
    worker.run(&["umount", runc.trim()])?;
    ready("True")
}

/// Without logind and D-Bus, a pod has its grace period, and the same pod runs again after the boot.
fn reboot(worker: &Machine, client: &Client) -> Result<()> {
    let image = format!("--image={}", images::BUSYBOX);
    let script = "trap 'sleep 3; exit 7' TERM; touch /trapped; sleep 3600 & wait";
    client.run(&["run", DATABASE, &image, "--image-pull-policy=Never", "--command", "--", "sh", "-c", script])?;
    wait::until("the pod's handler", PATIENCE, || client.run(&["exec", DATABASE, "--", "ls", "/trapped"]))?;
    let has = |fields: &str, expected: &str| {
        wait::until("the pod's status", PATIENCE, || {
            let fields = format!("-o=jsonpath={{range .status.containerStatuses[*]}}{fields}{{end}}");
            let status = client.run(&["get", "pod", DATABASE, &fields])?;
            ensure!(status.trim() == expected, "it is {status}");
            Ok(())
        })
    };
    let unit = "mkdir -p /run/systemd/system && printf %s \"$0\" >/run/systemd/system/down.target";
    worker.run(&["sh", "-c", unit, SHUTDOWN])?;
    worker.run(&["systemctl", "start", "down.target"])?;
    has("{.state.terminated.reason} {.state.terminated.exitCode}", "NodeShutdown 7")?;

    worker.run(&["sh", "-c", "cat /proc/sys/kernel/random/uuid >/run/systemd/boot_id"])?;
    worker.run(&["mount", "--bind", "/run/systemd/boot_id", BOOT_ID])?;
    worker.run(&["systemctl", "start", "multi-user.target"])?;
    has("{.ready} {.restartCount} {.lastState.terminated.reason}", "true 1 NodeShutdown")?;
    worker.run(&["umount", BOOT_ID])?;
    wait::until("the event", PATIENCE, || {
        let reasons = client.run(&["get", "events", "-A", "-o=jsonpath={.items[*].reason}"])?;
        ensure!(reasons.contains("Rebooted") && !reasons.contains("BackOff"), "the events are {reasons}");
        Ok(())
    })
}

/// Installs the next release over the one that runs.
fn upgrade(machine: &Machine, role: &str) -> Result<()> {
    machine.run(&[NEXT, "install", role])?;
    let is_next = format!("cmp {NEXT} /proc/$(systemctl show --property MainPID --value xebec-{role})/exe");
    machine.run(&["sh", "-c", &is_next]).context("the service runs the next release").map(drop)
}

/// Nothing is there then that was not there when the machine was `bare`. A master that stays goes on writing files.
fn uninstall(machine: &Machine, role: &[&str], bare: &BTreeSet<String>) -> Result<()> {
    machine.run(&[&["xebec", "uninstall", "--yes"], role].concat())?;
    let is_masters = |trace: &&String| !role.is_empty() && trace.contains("/var/lib/xebec/server/");
    wait::until("nothing to be left", PATIENCE, || {
        let now = machine.traces()?;
        let left: Vec<&String> = now.difference(bare).filter(|trace| !is_masters(trace)).collect();
        ensure!(left.is_empty(), "on {} stay {left:#?}", machine.host.name);
        Ok(())
    })
}

/// The next release is the same program with another byte at its end.
fn bring_programs(machines: &[&Machine], program: &Path, folder: &Path) -> Result<()> {
    let (now, next) = (folder.join("now"), folder.join("next"));
    // Without what only debuggers need, it is a quarter as large.
    run("strip", &[Path::new("-o"), &now, program])?;
    fs::copy(&now, &next).context("copy the program")?;
    File::options()
        .append(true)
        .open(&next)
        .and_then(|mut file| file.write_all(b"\n"))
        .context("change the program")?;
    for machine in machines {
        fs::hard_link(&now, machine.at(PROGRAM)).context("bring the program")?;
        fs::hard_link(&next, machine.at(NEXT)).context("bring the next release")?;
    }
    Ok(())
}

/// Processes that end meanwhile cannot be listed.
fn traces(machine: &Machine) -> Result<BTreeSet<String>> {
    wait::until("a list of what is there", PATIENCE, || machine.traces())
}

/// A pod that runs, and its processes.
fn start_pod(client: &Client, name: &str) -> Result<(Value, BTreeSet<i32>)> {
    let image = format!("--image={}", images::BUSYBOX);
    client.run(&["run", name, &image, "--image-pull-policy=Never", "--command", "--", WORK, "3600"])?;
    let pod = shop::ready_pod(client, &[name], PATIENCE)?;
    let processes = containers::pids(&pod, WORK)?;
    ensure!(!processes.is_empty(), "the pod has no process");
    Ok((pod, processes))
}

/// The agent has the pod in hand, whose processes are the same.
fn goes_on(client: &Client, pod: &Value, processes: &BTreeSet<i32>) -> Result<()> {
    wait::until("a command in the pod", PATIENCE, || client.run(&["exec", POD, "--", "true"]))?;
    let now = containers::pids(pod, WORK)?;
    ensure!(now == *processes, "the pod's processes were {processes:?} and are {now:?}");
    Ok(())
}
