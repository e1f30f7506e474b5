//! Tests kube-state-metrics, which lists and watches nearly every kind and exports their state as Prometheus metrics.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "kube-state-metrics",
    module: "k8s.io/kube-state-metrics/v2",
    commands: &[("", "registry.k8s.io/kube-state-metrics/kube-state-metrics")],
    install_and_verify,
};

const METRICS_PATH: &str = "/api/v1/namespaces/kube-system/services/kube-state-metrics:http-metrics/proxy/metrics";
/// Time for the initial list of every kind.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    admin.kubectl.run(&["apply", "-k", &path_string(&built.source.join("examples/standard"))])?;
    admin.run_kubectl("rollout status deployment kube-state-metrics -n kube-system --timeout=180s")?;
    let nodes = admin.kubectl.list(&["nodes"])?;
    let names = nodes.iter().map(|node| node["metadata"]["name"].as_str().context("the node has no name"));
    let names = names.collect::<Result<Vec<&str>>>()?;
    wait::until("metrics for all nodes and for its own Deployment", SYNC_TIMEOUT, || {
        let metrics = admin.kubectl.run(&["get", "--raw", METRICS_PATH])?;
        let has_series =
            |family: &str, label: &str| metrics.lines().any(|line| line.starts_with(family) && line.contains(label));
        let missing = names.iter().find(|name| !has_series("kube_node_info{", &format!("node=\"{name}\"")));
        ensure!(missing.is_none(), "no metrics for node {missing:?}");
        let has_own_deployment =
            has_series("kube_deployment_status_replicas_ready{", "deployment=\"kube-state-metrics\"");
        ensure!(has_own_deployment, "no metrics for the kube-state-metrics Deployment");
        Ok(())
    })
}
