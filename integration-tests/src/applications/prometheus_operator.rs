//! Tests the Prometheus operator: CRDs of nearly a megabyte each, and a Prometheus that discovers its targets through
//! custom resources.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "prometheus-operator",
    module: "github.com/prometheus-operator/prometheus-operator",
    commands: &[
        ("cmd/operator", "quay.io/prometheus-operator/prometheus-operator"),
        ("cmd/prometheus-config-reloader", "quay.io/prometheus-operator/prometheus-config-reloader"),
        ("github.com/prometheus/prometheus/cmd/prometheus", "quay.io/prometheus/prometheus"),
    ],
    install_and_verify,
};

/// The RBAC manifests for Prometheus, from the operator's examples.
const RBAC_FILES: [&str; 3] =
    ["prometheus-service-account.yaml", "prometheus-cluster-role.yaml", "prometheus-cluster-role-binding.yaml"];
/// A Prometheus and its targets: the operator, and four endpoints on each node.
const MANIFESTS: &str = include_str!("../../programs/prometheus-operator/manifests.yaml");
const TARGETS_PER_NODE: usize = 4;
const UP_QUERY: &str = "/api/v1/namespaces/default/services/prometheus-operated:web/proxy/api/v1/query?query=up";
/// Time for the operator to create a StatefulSet and for its pod to start with the configuration.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(180);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    // CRDs of this size do not fit into the last-applied annotation of client-side apply.
    admin.kubectl.run(&["apply", "--server-side", "-f", &path_string(&built.source.join("bundle.yaml"))])?;
    admin.run_kubectl("wait customresourcedefinitions --all --for=condition=Established --timeout=60s")?;
    let explained = admin.run_kubectl("explain prometheuses.spec.scrapeInterval")?;
    ensure!(
        explained.contains("scrapeInterval"),
        "kubectl explain does not describe the custom resource's field: {explained}"
    );
    admin.run_kubectl("rollout status deployment prometheus-operator -n default --timeout=180s")?;
    for file in RBAC_FILES {
        let file = built.source.join("example/rbac/prometheus").join(file);
        admin.kubectl.run(&["apply", "-n", "default", "-f", &path_string(&file)])?;
    }
    admin.apply(&built.with_tags(MANIFESTS))?;
    let nodes = admin.kubectl.list(&["nodes"])?.len();
    wait::until("the operator and all nodes to be scraped", SCRAPE_TIMEOUT, || {
        let response = admin.kubectl.run(&["get", "--raw", UP_QUERY])?;
        let response: Value = serde_json::from_str(&response).context("parse the Prometheus response as JSON")?;
        let counts = ["prometheus-operator", "kubelet"].map(|job| targets_up(&response, job));
        ensure!(counts == [1, nodes * TARGETS_PER_NODE], "unexpected scrape targets: {response}");
        Ok(())
    })
}

/// Returns the number of targets of a job that are up.
fn targets_up(response: &Value, job: &str) -> usize {
    let series = response["data"]["result"].as_array().into_iter().flatten();
    series.filter(|target| target["metric"]["job"] == job && target["value"][1] == "1").count()
}
