//! Batch workloads and autoscaling: each index of a Job runs once, a CronJob runs on schedule, and an autoscaler adds a
//! second replica when one is not enough.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::wait;

const MANIFESTS: &str = include_str!("../testdata/work.yaml");
/// The Jobs take seconds. The rest is margin for a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Pod metrics are sampled every ten seconds, and count only from 30 seconds after a pod is ready.
const SCALE_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["apply", "-f", "-"], MANIFESTS)?;
    let done = wait::until("the indexed Job to finish", WAIT_TIMEOUT, || check_indexed_job(&client))
        .and_then(|()| {
            wait::until("the Job with a success policy to succeed", WAIT_TIMEOUT, || check_success_policy(&client))
        })
        .and_then(|()| wait::until("the CronJob to run", WAIT_TIMEOUT, || check_cron_job(&client)))
        .and_then(|()| {
            wait::until("the autoscaler to add a second replica", SCALE_TIMEOUT, || check_autoscaler(&client))
        });
    client.run_with_input(&["delete", "-f", "-"], MANIFESTS)?;
    done?;
    wait::until("the pods to be deleted", WAIT_TIMEOUT, || {
        let remaining = client.list(&["pods", "-n", "default", "-l", "job-name"])?;
        ensure!(remaining.is_empty(), "{} pods remain", remaining.len());
        Ok(())
    })
}

fn check_indexed_job(client: &Client) -> Result<()> {
    let status = client.get(&["job", "unload", "-n", "default"])?["status"].take();
    let counts = json!([status["completedIndexes"], status["failedIndexes"], status["succeeded"], status["failed"]]);
    ensure!(counts == json!(["0-2", "3", 3, 1]), "{status}");
    ensure!(has_true_condition(&status, "Failed") && status["uncountedTerminatedPods"].is_null(), "{status}");
    let output =
        client.run(&["logs", "-n", "default", "-l", "job-name=unload,batch.kubernetes.io/job-completion-index=1"])?;
    ensure!(output.contains("unload-1 does part 1"), "{output}");
    Ok(())
}

fn check_success_policy(client: &Client) -> Result<()> {
    let status = client.get(&["job", "search", "-n", "default"])?["status"].take();
    let has_succeeded = has_true_condition(&status, "SuccessCriteriaMet") && has_true_condition(&status, "Complete");
    ensure!(has_succeeded && status["completedIndexes"] == "0", "{status}");
    Ok(())
}

fn check_cron_job(client: &Client) -> Result<()> {
    let status = client.get(&["cronjob", "watch", "-n", "default"])?["status"].take();
    ensure!(status["lastScheduleTime"].is_string() && status["lastSuccessfulTime"].is_string(), "{status}");
    Ok(())
}

fn check_autoscaler(client: &Client) -> Result<()> {
    let status = client.get(&["hpa", "pumps", "-n", "default"])?["status"].take();
    ensure!(status["currentReplicas"] == 2 && has_true_condition(&status, "ScalingActive"), "{status}");
    Ok(())
}

fn has_true_condition(status: &Value, condition: &str) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|entry| entry["type"] == condition && entry["status"] == "True")
}
