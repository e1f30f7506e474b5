//! Tests metrics-server, which scrapes every node on the kubelet port and serves `kubectl top` through an aggregated
//! API.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "metrics-server",
    module: "sigs.k8s.io/metrics-server",
    commands: &[("cmd/metrics-server", "registry.k8s.io/metrics-server/metrics-server")],
    install_and_verify,
};

/// Node serving certificates are not signed by a CA, as with kubelets by default.
const INSECURE_TLS_PATCH: &str =
    r#"[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--kubelet-insecure-tls"}]"#;
/// metrics-server scrapes nodes four times a minute and needs two scrapes for its first value.
const METRICS_TIMEOUT: Duration = Duration::from_secs(90);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    admin.kubectl.run(&["apply", "-k", &path_string(&built.source.join("manifests/overlays/release"))])?;
    let server = ["deployment", "metrics-server", "-n", "kube-system"];
    admin.kubectl.run(&[&["patch"], &server[..], &["--type=json", "-p", INSECURE_TLS_PATCH]].concat())?;
    admin.run_kubectl("rollout status deployment metrics-server -n kube-system --timeout=240s")?;
    admin.run_kubectl("wait apiservice v1beta1.metrics.k8s.io --for=condition=Available --timeout=60s")?;
    let nodes = admin.kubectl.list(&["nodes"])?.len();
    wait::until("metrics for all nodes and for the metrics-server pod", METRICS_TIMEOUT, || {
        let top_nodes = admin.run_kubectl("top nodes --no-headers")?;
        let with_metrics = top_nodes.lines().filter(|line| line.contains("Mi") && !line.contains("unknown")).count();
        ensure!(with_metrics == nodes, "{with_metrics} of {nodes} nodes have metrics:\n{top_nodes}");
        let top_pods = admin.run_kubectl("top pods -n kube-system -l k8s-app=metrics-server --no-headers")?;
        ensure!(top_pods.contains("Mi"), "the metrics-server pod has no metrics: {top_pods}");
        Ok(())
    })
}
