//! `xebec dev` runs the objects of a manifest and exposes their ports on localhost. When it exits, everything stops
//! unless `--keep` is given. The next start restores the pods with the data in their volumes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cluster::dev_cluster;
use xebec_integration_tests::cluster::{Cluster, without_registries};
use xebec_integration_tests::command;
use xebec_integration_tests::hosts::process::Process;
use xebec_integration_tests::hosts::{self, ClusterPlan, Host};
use xebec_integration_tests::{cleanup, images, plans, shop, wait};

/// Includes the time to create the cluster.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);
/// Some pods exit only on SIGKILL.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let plan = plans::dev();
    cleanup::remove_everything(&plan)?;
    // Stored with the logs that are saved after a failure.
    let log = cluster.plan.directory().join("dev.log");
    let result = start_stop_and_restart(&plan, cluster.binary(), &log);
    result.and(cleanup::remove_everything(&plan))
}

fn start_stop_and_restart(plan: &ClusterPlan, binary: &Path, log: &Path) -> Result<()> {
    hosts::build(plan)?;
    let host = plan.worker(1);
    let arguments = dev_cluster::arguments(plan, &host, &objects())?;
    let environment = without_registries(&plan.directory().join(&host.name))?;
    let before = network(&host)?;

    let with_logs = [&arguments[..], &["--logs".to_owned()]].concat();
    let mut dev = Process::start(&host, binary, &with_logs, &environment, log)?;
    wait_for_page(&mut dev, &host, 1)?;
    for expected in [
        "localhost:30080 is port 80 of service/visits",
        "All objects are ready.",
        "/visits] The page is open",
        "/visits] The API answers",
        "/#code=",
    ] {
        wait::until(expected, STARTUP_TIMEOUT, || expect_in_log(log, expected))?;
    }
    sign_in_to_console(&host, log)?;
    let api = format!("https://{}:6443/version", host.address);
    let from_outside = command::run("curl", &["--silent", "--insecure", "--max-time", "5", "--noproxy", "*", &api]);
    ensure!(from_outside.is_err(), "the API is reachable from another machine: {from_outside:?}");
    dev.stop(SHUTDOWN_TIMEOUT)?;
    expect_in_log(log, "All pods are stopped.")?;
    let leftovers = cleanup::leftovers(plan)?;
    ensure!(leftovers.is_empty(), "left behind: {leftovers:?}");
    ensure!(network(&host)? == before, "network configuration left behind: {:?}", network(&host)?);

    let keep = [&arguments[..], &["--keep".to_owned()]].concat();
    let mut dev = Process::start(&host, binary, &keep, &environment, log)?;
    wait_for_page(&mut dev, &host, 2)?;
    let from_outside = || shop::get_via_node_port(host.address).map(drop);
    wait::until("the node port to forward to the pod", STARTUP_TIMEOUT, from_outside)?;
    dev.stop(SHUTDOWN_TIMEOUT)?;
    from_outside().context("pods must keep running with --keep")
}

/// A web server whose page gains a line on each start, behind the node port that the shop uses in other scenarios.
fn objects() -> Value {
    // A TLS server responds to plain text with an alert.
    let probe_api =
        "until echo plain text | nc -w 2 10.43.0.1 443 | wc -c | grep -qv '^0'; do sleep 1; done; echo The API answers";
    let script = format!(
        "echo visit >> /data/index.html; echo The page is open; ({probe_api}) & exec httpd -f -p 8080 -h /data"
    );
    let container = json!({"name": "visits", "image": images::BUSYBOX, "command": ["sh", "-c", script],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "visits"}}]);
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "visits"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}}});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "visits"},
        "spec": {"selector": {"matchLabels": {"app": "visits"}},
            "template": {"metadata": {"labels": {"app": "visits"}}, "spec": {"containers": [container], "volumes": volumes}}}});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "visits"},
        "spec": {"type": "NodePort", "selector": {"app": "visits"},
            "ports": [{"port": 80, "targetPort": 8080, "nodePort": shop::NODE_PORT}]}});
    json!({"apiVersion": "v1", "kind": "List", "items": [claim, deployment, service]})
}

/// Requests the page on localhost, as a local user would, until it has at least `min_lines` lines.
fn wait_for_page(dev: &mut Process, host: &Host, min_lines: usize) -> Result<()> {
    let url = format!("http://localhost:{}/", shop::NODE_PORT);
    wait::until("the page", STARTUP_TIMEOUT, || {
        dev.check_running()?;
        let page = curl_on(host, &[&url])?;
        ensure!(page.lines().count() >= min_lines, "the page contains {page:?}");
        Ok(())
    })
}

fn sign_in_to_console(host: &Host, log: &Path) -> Result<()> {
    let text = std::fs::read_to_string(log)?;
    let (origin, code) = text.split_whitespace().find_map(|word| word.split_once("/#code=")).context("no link")?;
    let body = json!({"code": code}).to_string();
    let url = format!("{origin}/console/sign-in");
    let answer = curl_on(host, &["--header", &format!("Origin: {origin}"), "--data", &body, &url])?;
    ensure!(serde_json::from_str::<Value>(&answer)?["token"].is_string(), "the console answered {answer}");
    Ok(())
}

fn curl_on(host: &Host, arguments: &[&str]) -> Result<String> {
    let fixed = ["curl", "--silent", "--show-error", "--fail", "--max-time", "5", "--noproxy", "*"];
    command::run("nsenter", &[&[nsenter_net_flag(host).as_str()][..], &fixed, arguments].concat())
}

/// Returns the host's network interfaces, nftables rules and unreachable routes.
fn network(host: &Host) -> Result<(Vec<String>, String, String)> {
    let links = command::run_line(&format!("ip -n {} -o link", host.namespace))?;
    let names = links.lines().filter_map(|line| line.split(' ').nth(1)).map(str::to_owned).collect();
    let rules = command::run("nsenter", &[nsenter_net_flag(host).as_str(), "nft", "list", "ruleset"])?;
    Ok((names, rules, command::run_line(&format!("ip -n {} route list type unreachable", host.namespace))?))
}

fn nsenter_net_flag(host: &Host) -> String {
    format!("--net={}", host.namespace_path().display())
}

fn expect_in_log(log: &Path, expected: &str) -> Result<()> {
    let text = std::fs::read_to_string(log).with_context(|| format!("read {}", log.display()))?;
    ensure!(text.contains(expected), "{} does not contain {expected:?}", log.display());
    Ok(())
}
