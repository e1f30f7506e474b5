//! `xebec dev` brings up what a file names, with its ports at localhost. At its end nothing goes on, unless it is told to keep the pods.
//! The next start has them again, with the files of their volumes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cluster::{Cluster, without_registries};
use xebec_integration_tests::command::{run, words};
use xebec_integration_tests::hosts::{self, Host, Plan};
use xebec_integration_tests::process::Process;
use xebec_integration_tests::{cleanup, images, one_machine, plans, shop, wait};

/// It makes a cluster first.
const PATIENCE: Duration = Duration::from_secs(120);
/// Some pods end only when they are killed.
const END: Duration = Duration::from_secs(60);

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let plan = plans::dev();
    cleanup::remove_everything(&plan)?;
    // With the logs that are saved after a failure.
    let log = cluster.plan.directory().join("dev.log");
    let played = come_and_go(&plan, cluster.program(), &log);
    played.and(cleanup::remove_everything(&plan))
}

fn come_and_go(plan: &Plan, program: &Path, log: &Path) -> Result<()> {
    hosts::build(plan)?;
    let host = plan.worker(1);
    let arguments = one_machine::arguments(plan, &host, &objects())?;
    let environment = without_registries(&plan.directory().join(&host.name))?;
    let before = network(&host)?;

    let with_logs = [&arguments[..], &["--logs".to_owned()]].concat();
    let mut dev = Process::start(&host, program, &with_logs, &environment, log)?;
    wait_for_visits(&mut dev, &host, 1)?;
    for said in [
        "localhost:30080 is port 80 of service/visits",
        "All is ready.",
        "/visits] The page is open",
        "/visits] The API answers",
    ] {
        wait::until(said, PATIENCE, || told(log, said))?;
    }
    let api = format!("https://{}:6443/version", host.address);
    let from_outside = run("curl", &["--silent", "--insecure", "--max-time", "5", "--noproxy", "*", &api]);
    ensure!(from_outside.is_err(), "another machine reaches the API: {from_outside:?}");
    dev.end(END)?;
    told(log, "Nothing runs any more.")?;
    let left = cleanup::left(plan)?;
    ensure!(left.is_empty(), "{left:?} stay");
    ensure!(network(&host)? == before, "of the network stays {:?}", network(&host)?);

    let keep = [&arguments[..], &["--keep".to_owned()]].concat();
    let mut dev = Process::start(&host, program, &keep, &environment, log)?;
    wait_for_visits(&mut dev, &host, 2)?;
    let from_outside = || shop::visit_node(host.address).map(drop);
    wait::until("the node leads to the pod", PATIENCE, from_outside)?;
    dev.end(END)?;
    from_outside().context("pods that are kept go on")
}

/// A page with a line for each start of its server, and the door that the shop has elsewhere.
fn objects() -> Value {
    // What speaks TLS answers plain text with an alert.
    let ask =
        "until echo plain text | nc -w 2 10.43.0.1 443 | wc -c | grep -qv '^0'; do sleep 1; done; echo The API answers";
    let script =
        format!("echo visit >> /data/index.html; echo The page is open; ({ask}) & exec httpd -f -p 8080 -h /data");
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

/// Asks at localhost, as who sits at the machine does.
fn wait_for_visits(dev: &mut Process, host: &Host, least: usize) -> Result<()> {
    let (namespace, url) = (entered(host), format!("http://localhost:{}/", shop::NODE_PORT));
    let fixed = ["curl", "--silent", "--show-error", "--fail", "--max-time", "5", "--noproxy", "*"];
    let ask = [&[namespace.as_str()][..], &fixed, &[url.as_str()]].concat();
    wait::until("the page", PATIENCE, || {
        dev.check_running()?;
        let page = run("nsenter", &ask)?;
        ensure!(page.lines().count() >= least, "it says {page:?}");
        Ok(())
    })
}

/// The host's devices and rules, and where it says that nothing is.
fn network(host: &Host) -> Result<(Vec<String>, String, String)> {
    let links = words(&format!("ip -n {} -o link", host.namespace))?;
    let names = links.lines().filter_map(|line| line.split(' ').nth(1)).map(str::to_owned).collect();
    let rules = run("nsenter", &[entered(host).as_str(), "nft", "list", "ruleset"])?;
    Ok((names, rules, words(&format!("ip -n {} route list type unreachable", host.namespace))?))
}

fn entered(host: &Host) -> String {
    format!("--net={}", host.namespace_path().display())
}

fn told(log: &Path, words: &str) -> Result<()> {
    let text = std::fs::read_to_string(log).with_context(|| format!("read {}", log.display()))?;
    ensure!(text.contains(words), "{} does not say {words:?}", log.display());
    Ok(())
}
