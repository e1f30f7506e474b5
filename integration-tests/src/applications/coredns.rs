//! Tests CoreDNS with its kubernetes plugin, as a second DNS server next to the nodes' built-in one. Its module has no
//! manifests, so we supply our own.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::AppRecipe;
use super::admin::AdminContext;
use super::build::BuiltApp;
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "coredns",
    module: "github.com/coredns/coredns",
    commands: &[("", "registry.k8s.io/coredns/coredns")],
    install_and_verify,
};

/// `VERSION` is a placeholder for the image tag.
const MANIFESTS: &str = include_str!("../../programs/coredns/manifests.yaml");
/// Time for CoreDNS to receive the Services through its watches.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    admin.apply(&built.with_tags(MANIFESTS))?;
    admin.run_kubectl("rollout status deployment coredns -n names --timeout=180s")?;
    admin.run_kubectl("wait pod asker -n names --for=condition=Ready --timeout=60s")?;
    let address = |name: &str, namespace: &str| {
        let service = admin.kubectl.get(&["service", name, "-n", namespace])?;
        service["spec"]["clusterIP"].as_str().map(str::to_owned).context("the Service has no cluster IP")
    };
    let (server, api) = (address("coredns", "names")?, address("kubernetes", "default")?);
    wait::until("CoreDNS to resolve a Service", SYNC_TIMEOUT, || {
        let lookup = "exec asker -n names -- timeout 10 nslookup -type=a kubernetes.default.svc.cluster.local";
        let output = admin.run_kubectl(&format!("{lookup} {server}"))?;
        ensure!(output.contains(&api), "{api} is not in the DNS response: {output}");
        Ok(())
    })
}
