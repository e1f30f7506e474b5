//! Rolls a broken image and a broken configuration out to the shop under load. No request may fail.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::images::BUSYBOX;
use xebec_integration_tests::load::shop_traffic::ShopTraffic;
use xebec_integration_tests::{shop, wait};

const TIMEOUT: Duration = Duration::from_secs(90);
const WORKLOADS: [&str; 3] = ["deployment/till", "statefulset/ledger", "daemonset/guard"];

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    for (kind, name) in [("StatefulSet", "ledger"), ("DaemonSet", "guard")] {
        client.run_with_input(&["apply", "-n", shop::NAMESPACE, "-f", "-"], &manifest(kind, name, BUSYBOX))?;
    }
    wait_for_rollouts(&client)?;
    xebec(
        &client,
        &format!("annotate {} xebec.dev/safe-rollout=true xebec.dev/safe-rollout-timeout=5s", WORKLOADS.join(" ")),
    )?;
    let mut load = ShopTraffic::start(cluster)?;
    let result = load.during("a broken image is rolled out", |_| break_image(&client));
    let result =
        result.and_then(|()| load.during("a broken configuration is rolled out", |_| break_configuration(&client)));
    let (table, failures) = load.finish()?;
    eprint!("{table}");
    xebec(&client, "annotate deployment/till xebec.dev/safe-rollout-")?;
    xebec(&client, "delete statefulset/ledger daemonset/guard")?;
    result?;
    ensure!(failures.is_empty(), "{} requests failed: {:#?}", failures.len(), &failures[..failures.len().min(20)]);
    shop::wait_until_ready(&client, TIMEOUT)
}

fn break_image(client: &Client) -> Result<()> {
    xebec(client, &format!("set image {} *=localhost/absent:1", WORKLOADS.join(" ")))?;
    for workload in WORKLOADS {
        line_with(client, &format!("events --for {workload}"), "RolledBack")?;
        line_with(client, &format!("why {workload}"), "was rolled back")?;
    }
    xebec(client, &format!("annotate {} xebec.dev/rolled-back-", WORKLOADS.join(" ")))?;
    wait_for_rollouts(client)?;
    // The apply that would bring the fix does not conflict with the rollback.
    let fixed = manifest("StatefulSet", "ledger", "localhost/fixed:1");
    client
        .run_with_input(&["apply", "--server-side", "--dry-run=server", "-n", shop::NAMESPACE, "-f", "-"], &fixed)
        .map(drop)
}

fn break_configuration(client: &Client) -> Result<()> {
    // Pods' start times are in whole seconds, and `why` blames only a later change.
    std::thread::sleep(Duration::from_secs(1));
    xebec(client, r#"patch configmap till -p {"data":{"greeting":null}}"#)?;
    let mut undo = String::new();
    for workload in WORKLOADS {
        let event = line_with(client, &format!("events --for {workload}"), "RolloutStopped")?;
        event.rsplit_once("xebec ").context("the event names no undo")?.1.clone_into(&mut undo);
        let why = line_with(client, &format!("why {workload}"), "after ConfigMap till lost the key greeting")?;
        ensure!(why.contains(&undo), "{why}");
    }
    line_with(client, "history pod/ledger-1", "crashed: container app exited with code 3")?;
    xebec(client, &format!("annotate {} xebec.dev/safe-rollout-timeout-", WORKLOADS.join(" ")))?;
    xebec(client, &format!("{undo} --yes"))?;
    for workload in WORKLOADS {
        line_with(client, &format!("get {workload} -o yaml"), "xebec.dev/config-revision")?;
    }
    wait_for_rollouts(client)
}

/// Its pods crash without the shop's greeting.
fn manifest(kind: &str, name: &str, image: &str) -> String {
    let command = ["sh", "-c", r#"test -n "$greeting" || exit 3; exec httpd -f -p 8080"#];
    let probe = json!({"tcpSocket": {"port": 8080}, "periodSeconds": 1});
    let container = json!({"name": "app", "image": image, "command": command, "envFrom": [{"configMapRef": {"name": "till"}}], "readinessProbe": probe});
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]}});
    let mut spec = json!({"selector": {"matchLabels": {"app": name}}, "template": template});
    if kind == "StatefulSet" {
        spec["replicas"] = 2.into();
    }
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}).to_string()
}

fn wait_for_rollouts(client: &Client) -> Result<()> {
    WORKLOADS
        .iter()
        .try_for_each(|workload| xebec(client, &format!("rollout status {workload} --timeout=90s")).map(drop))
}

fn line_with(client: &Client, command: &str, text: &str) -> Result<String> {
    wait::until(text, TIMEOUT, || {
        let output = xebec(client, command)?;
        let line =
            output.lines().rfind(|line| line.contains(text)).with_context(|| format!("xebec {command}: {output}"))?;
        eprintln!("{line}");
        Ok(line.trim().to_owned())
    })
}

fn xebec(client: &Client, line: &str) -> Result<String> {
    client.run(&line.split(' ').chain(["-n", shop::NAMESPACE]).collect::<Vec<_>>())
}
