//! Work that ends: each part of a Job is done once, a CronJob's hour comes, and an autoscaler mans a second pump when the first is not
//! enough.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::wait;

const MANIFESTS: &str = include_str!("testdata/work.yaml");
/// It takes seconds; the rest is for a busy machine.
const SOON: Duration = Duration::from_secs(60);
/// Pods are measured every ten seconds, and count from half a minute after they are ready.
const MEASURED: Duration = Duration::from_secs(120);

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["apply", "-f", "-"], MANIFESTS)?;
    let done = wait::until("the Job to end", SOON, || unloaded(&client))
        .and_then(|()| wait::until("the search to succeed", SOON, || found(&client)))
        .and_then(|()| wait::until("the watch to be called", SOON, || called(&client)))
        .and_then(|()| wait::until("a second pump", MEASURED, || manned(&client)));
    client.run_with_input(&["delete", "-f", "-"], MANIFESTS)?;
    done?;
    wait::until("the pods to go", SOON, || {
        let left = client.list(&["pods", "-n", "default", "-l", "job-name"])?;
        ensure!(left.is_empty(), "{} pods are left", left.len());
        Ok(())
    })
}

fn unloaded(client: &Client) -> Result<()> {
    let status = client.get(&["job", "unload", "-n", "default"])?["status"].take();
    let ended = json!([status["completedIndexes"], status["failedIndexes"], status["succeeded"], status["failed"]]);
    ensure!(ended == json!(["0-2", "3", 3, 1]), "{status}");
    ensure!(holds(&status, "Failed") && status["uncountedTerminatedPods"].is_null(), "{status}");
    let said =
        client.run(&["logs", "-n", "default", "-l", "job-name=unload,batch.kubernetes.io/job-completion-index=1"])?;
    ensure!(said.contains("unload-1 does part 1"), "{said}");
    Ok(())
}

fn found(client: &Client) -> Result<()> {
    let status = client.get(&["job", "search", "-n", "default"])?["status"].take();
    let has_succeeded = holds(&status, "SuccessCriteriaMet") && holds(&status, "Complete");
    ensure!(has_succeeded && status["completedIndexes"] == "0", "{status}");
    Ok(())
}

fn called(client: &Client) -> Result<()> {
    let status = client.get(&["cronjob", "watch", "-n", "default"])?["status"].take();
    ensure!(status["lastScheduleTime"].is_string() && status["lastSuccessfulTime"].is_string(), "{status}");
    Ok(())
}

fn manned(client: &Client) -> Result<()> {
    let status = client.get(&["hpa", "pumps", "-n", "default"])?["status"].take();
    ensure!(status["currentReplicas"] == 2 && holds(&status, "ScalingActive"), "{status}");
    Ok(())
}

fn holds(status: &Value, condition: &str) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|one| one["type"] == condition && one["status"] == "True")
}
