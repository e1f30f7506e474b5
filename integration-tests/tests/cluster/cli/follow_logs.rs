//! `logs --follow` on a Deployment streams the logs of its pods and, during a rollout, of each new pod from its first
//! line.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::RunningCommand;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::images;

const PODS: usize = 2;
const DEPLOYMENT: &str = "deployment/crier";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["create", "-f", "-"], &deployment().to_string())?;
    client.run(&["rollout", "status", DEPLOYMENT, "--timeout=60s"])?;
    let mut log = client.follow(&["logs", "--follow", "--prefix", DEPLOYMENT])?;
    let old = pods_that_logged(&mut log, "first goes on")?;
    client.run(&["set", "env", DEPLOYMENT, "EDITION=second"])?;
    let new = pods_that_logged(&mut log, "second begins")?;
    ensure!(old.is_disjoint(&new), "the old pods {old:?} logged the line expected from the new pods {new:?}");
    drop(log);
    client.run(&["delete", DEPLOYMENT]).map(drop)
}

fn deployment() -> Value {
    let script = "trap 'exit 0' TERM; echo $EDITION begins; while true; do echo $EDITION goes on; sleep 0.2; done";
    let container = json!({"name": "main", "image": images::BUSYBOX, "command": ["sh", "-c", script],
        "env": [{"name": "EDITION", "value": "first"}]});
    let template = json!({"metadata": {"labels": {"app": "crier"}}, "spec": {"containers": [container]}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "crier"},
        "spec": {"replicas": PODS, "selector": {"matchLabels": {"app": "crier"}}, "template": template}})
}

/// Waits until `PODS` different pods have logged `text`, and returns their prefixes.
fn pods_that_logged(log: &mut RunningCommand, text: &str) -> Result<BTreeSet<String>> {
    let mut pods = BTreeSet::new();
    while pods.len() < PODS {
        let line = log.line_with(text).with_context(|| format!("only {pods:?} logged {text:?}"))?;
        let (pod, _) = line.split_once(' ').context("the log line has no pod prefix")?;
        pods.insert(pod.to_owned());
    }
    Ok(pods)
}
