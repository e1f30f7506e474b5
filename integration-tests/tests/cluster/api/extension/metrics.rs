//! `kubectl top` through an aggregated API server like metrics-server. The server authenticates callers by front proxy
//! headers or a token, delegates authorization to the masters, and serves the nodes' measurements. An autoscaler scales
//! on an external metric that only this server provides.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, KUBECTL, OLD_KUBECTL};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::rest::{self, Credentials, RestClient};
use xebec_integration_tests::wait;

use super::Extension;

const MANIFESTS: &str = include_str!("../../testdata/extension/metrics.yaml");
const NODES: &str = "/apis/metrics.k8s.io/v1beta1/nodes";
const PODS: &str = "/apis/metrics.k8s.io/v1beta1/namespaces/harbour/pods";
/// Nodes sample every ten seconds and need two samples for a value.
const METRICS_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let binaries = [clients::ensure(KUBECTL)?, clients::ensure(OLD_KUBECTL)?];
    let extension = Extension::deploy(cluster)?;
    extension.apply(MANIFESTS)?;
    extension.run("wait apiservice v1beta1.metrics.k8s.io --for=condition=Available --timeout=30s")?;
    extension.run("wait pod ballast -n harbour --for=condition=Ready --timeout=60s")?;
    check_access_control(cluster, &extension)?;
    check_usage(&extension)?;
    for binary in binaries {
        let kubectl = Client::new(&binary, cluster.client().kubeconfig());
        wait::until("metrics for all nodes and pods", METRICS_TIMEOUT, || top(&kubectl))
            .context(binary.display().to_string())?;
    }
    let identity = rest::identity(cluster.client().kubeconfig())?;
    for master in &cluster.masters {
        let rest = RestClient::new(master.api_address(), &identity)?;
        wait::until("the master to proxy the request", METRICS_TIMEOUT, || expect_status(&rest, NODES, 200))?;
    }
    wait::until("the autoscaler to scale to three replicas for a queue of six", METRICS_TIMEOUT, || {
        let ready_replicas = extension.run("get deployment crane -n harbour -o jsonpath={.status.readyReplicas}")?;
        ensure!(
            ready_replicas == "3",
            "ready replicas: {ready_replicas:?}: {}",
            extension.run("describe hpa crane -n harbour")?
        );
        Ok(())
    })?;
    extension.run("delete apiservice v1beta1.metrics.k8s.io v1beta1.external.metrics.k8s.io")?;
    extension.remove()
}

/// Sends a GET and checks the status code.
fn expect_status(rest: &RestClient, path: &str, code: u16) -> Result<()> {
    let reply = rest.send("GET", path, "application/json", "")?;
    ensure!(reply.code == code, "{path}: got {}, expected {code}: {}", reply.code, reply.text);
    Ok(())
}

/// Checks that unauthenticated and unauthorized clients are rejected, both through the masters and directly.
fn check_access_control(cluster: &Cluster, extension: &Extension) -> Result<()> {
    let rejected = extension.kubectl.try_run(&["top", "nodes", "--as=jane"])?;
    ensure!(rejected.code != 0 && rejected.errors.contains("Forbidden"), "jane can read node metrics: {rejected:?}");
    let forged = [("X-Remote-User", "kubernetes-admin"), ("X-Remote-Group", "system:masters")];
    let unauthenticated =
        extension.direct_client(cluster, Credentials::Nothing)?.send_with("GET", NODES, &forged, "")?;
    ensure!(
        unauthenticated.code == 401,
        "identity headers were trusted without a client certificate: {}",
        unauthenticated.text
    );
    let admin = rest::identity(cluster.client().kubeconfig())?.own;
    let other_ca = extension.direct_client(cluster, admin)?.send_with("GET", NODES, &forged, "");
    ensure!(other_ca.is_err(), "a certificate from another CA was trusted: {other_ca:?}");
    expect_status(&extension.direct_client(cluster, Credentials::Token("none".to_owned()))?, NODES, 401)?;
    let token = extension.run("create token clerk -n harbour")?;
    let token_client = extension.direct_client(cluster, Credentials::Token(token.trim().to_owned()))?;
    expect_status(&token_client, PODS, 403)?;
    extension.run("create rolebinding clerk -n harbour --clusterrole=view --serviceaccount=harbour:clerk")?;
    wait::until("the service account to be allowed to read pod metrics", Duration::from_secs(10), || {
        expect_status(&token_client, PODS, 200)
    })?;
    expect_status(&token_client, NODES, 403)
}

/// Checks the reported usage: one container is busy and has 200m CPU, the other is idle and holds 48 MiB.
fn check_usage(extension: &Extension) -> Result<()> {
    wait::until("the metrics of the ballast pod", METRICS_TIMEOUT, || {
        let output = extension.run("top pod ballast -n harbour --containers --no-headers")?;
        let (busy, heavy) = (row(&output, "busy")?, row(&output, "heavy")?);
        ensure!((50..=250).contains(&busy.0) && busy.1 < 16, "busy: {output}");
        ensure!(heavy.0 < 50 && (48..=64).contains(&heavy.1), "heavy: {output}");
        Ok(())
    })
}

/// Parses a container's CPU (millicores) and memory (MiB) from `kubectl top` output.
fn row(output: &str, container: &str) -> Result<(u64, u64)> {
    let mut rows = output.lines().map(|line| line.split_ascii_whitespace().collect::<Vec<_>>());
    let row = rows.find(|row| row.get(1) == Some(&container)).with_context(|| format!("no {container}: {output}"))?;
    let number = |index: usize, unit: &str| {
        let value = row.get(index).and_then(|word| word.strip_suffix(unit)?.parse().ok());
        value.with_context(|| format!("no value in {unit}: {output}"))
    };
    Ok((number(2, "m")?, number(3, "Mi")?))
}

fn top(kubectl: &Client) -> Result<()> {
    let nodes = kubectl.run(&["top", "nodes", "--no-headers"])?;
    ensure!(nodes.lines().filter(|line| line.contains("Mi") && line.contains('%')).count() == 2, "{nodes}");
    let pods = kubectl.run(&["top", "pods", "-A", "--no-headers", "-l", "app=till"])?;
    ensure!(
        pods.lines().count() == xebec_integration_tests::shop::REPLICAS,
        "expected metrics for every shop pod:\n{pods}"
    );
    Ok(())
}
