//! The prediction of `xebec plan` matches the result of `xebec up`: pods that fit become ready, and pods that do not
//! fit are reported with the same reason.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::{Client, CommandOutput};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::images;

/// A CPU request that no machine can satisfy.
const OVERSIZED_CPU: &str = "1000";
const REASON: &str = "with insufficient cpu";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let result = check_plan_matches_up(&client);
    client.run_with_input(&["delete", "--ignore-not-found", "-f", "-"], &objects("100m"))?;
    result
}

fn check_plan_matches_up(client: &Client) -> Result<()> {
    let plan = run_with_objects(client, &["plan"], "100m")?;
    ensure!(plan.code == 1 && plan.output.contains("There is room for 2 new pods"), "{plan:?}");
    let up = run_with_objects(client, &["up"], "100m")?;
    ensure!(up.code == 0 && up.errors.ends_with("All objects are ready.\n"), "{up:?}");
    let job = client.get(&["job", "task"])?;
    ensure!(job["status"]["succeeded"] == 1, "`xebec up` did not wait for the Job: {job}");
    let plan = run_with_objects(client, &["plan"], "100m")?;
    ensure!(plan.code == 0 && plan.output == "2 unchanged.\n", "{plan:?}");

    let plan = run_with_objects(client, &["plan"], OVERSIZED_CPU)?;
    let expected = format!("could not be scheduled while the old pods are running: 0 of 2 nodes fit: 2 {REASON}");
    ensure!(plan.code == 1 && plan.output.contains(&expected), "{plan:?}");
    let up = run_with_objects(client, &["up", "--timeout", "20s"], OVERSIZED_CPU)?;
    ensure!(up.code == 1 && up.errors.contains("Some objects are not ready:") && up.errors.contains(REASON), "{up:?}");
    check_scheduler_profiles(client)
}

/// Checks that the plan honors scheduler profiles: an oversized pod fits if its profile disables `NodeResourcesFit`.
/// Nothing is stored.
fn check_scheduler_profiles(client: &Client) -> Result<()> {
    let spec = json!({"schedulerName": "foretold", "containers": [{"name": "c", "image": images::BUSYBOX,
        "resources": {"requests": {"cpu": OVERSIZED_CPU}}}]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "careless"}, "spec": spec});
    let document = json!({"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration",
        "profiles": [{"schedulerName": "foretold", "plugins": {"filter": {"disabled": [{"name": "NodeResourcesFit"}]}}}]});
    let profiles = json!({"apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "xebec-scheduler", "namespace": "kube-system"}, "data": {"config.yaml": document.to_string()}});
    for (items, expected) in [
        (json!([pod]), "Left to another scheduler: 1 new pod of pod/careless."),
        (json!([pod, profiles]), "There is room for 1 new pod with"),
    ] {
        let files = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
        let plan = client.try_run_with_input(&["plan", "-f", "-"], &files)?;
        ensure!(plan.code == 1 && plan.output.contains(expected), "{plan:?}");
    }
    Ok(())
}

fn run_with_objects(client: &Client, args: &[&str], cpu: &str) -> Result<CommandOutput> {
    client.try_run_with_input(&[args, &["-f", "-"]].concat(), &objects(cpu))
}

/// Returns a Deployment that requests `cpu`, and a short Job.
fn objects(cpu: &str) -> String {
    let pod = |command: Value, cpu: &str| {
        let container =
            json!({"name": "c", "image": images::BUSYBOX, "command": command, "resources": {"requests": {"cpu": cpu}}});
        json!({"containers": [container], "terminationGracePeriodSeconds": 0})
    };
    let labels = json!({"app": "stall"});
    let template = json!({"metadata": {"labels": labels}, "spec": pod(json!(["sleep", "3600"]), cpu)});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "stall"},
        "spec": {"selector": {"matchLabels": labels}, "template": template}});
    let mut job_spec = pod(json!(["sleep", "2"]), "100m");
    job_spec["restartPolicy"] = json!("Never");
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "task"}, "spec": {"template": {"spec": job_spec}}});
    json!({"apiVersion": "v1", "kind": "List", "items": [deployment, job]}).to_string()
}
