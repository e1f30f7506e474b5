//! `xebec install` makes a master and a worker of two machines that systemd starts. Pods go on while the worker's service restarts and while
//! its program is upgraded; `xebec uninstall` leaves nothing. Then the master's machine is a worker too, for as long as it is told to be.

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
    let bare_worker = traces(worker)?;
    join(worker, master)?;

    let (pod, processes) = start_pod(&client, POD)?;
    worker.run(&["systemctl", "restart", "xebec-agent"])?;
    goes_on(&client, &pod, &processes).context("after a restart of the service")?;
    upgrade(master, "server")?;
    upgrade(worker, "agent")?;
    goes_on(&client, &pod, &processes).context("after an upgrade")?;

    uninstall(worker, &[], &bare_worker)?;
    client.run(&["delete", "node", &worker.host.name])?;
    work_beside_the_master(master, &client)?;
    uninstall(master, &[], &bare_master)
}

/// It needs neither an address nor a token, and leaves nothing but the master.
fn work_beside_the_master(master: &Machine, client: &Client) -> Result<()> {
    let before = traces(master)?;
    images::busybox()?.save(&master.at("/var/lib/xebec/agent/images"))?;
    master.run(&["xebec", "install", "agent", "--eviction-hard", ROOM])?;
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
