//! Tests Traefik, which routes requests according to custom resources. The CRDs and the role come from its module.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "traefik",
    module: "github.com/traefik/traefik/v3",
    commands: &[("cmd/traefik", "docker.io/library/traefik")],
    install_and_verify,
};

/// Traefik, a backend pod, and the route between them. `VERSION` is a placeholder for the image tag.
const MANIFESTS: &str = include_str!("../../programs/traefik/manifests.yaml");
const CRDS: &str = "kubernetes-crd-definition-v1.yml";
const ROLE: &str = "kubernetes-crd-rbac.yml";
/// Time for Traefik to receive routes and endpoints through its watches.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    let published = built.source.join("docs/content/reference/dynamic-configuration");
    for file in [CRDS, ROLE] {
        admin.kubectl.run(&["apply", "-f", &path_string(&published.join(file))])?;
    }
    admin.run_kubectl(
        "wait customresourcedefinitions ingressroutes.traefik.io --for=condition=Established --timeout=30s",
    )?;
    admin.run_kubectl(
        "wait customresourcedefinitions middlewares.traefik.io --for=condition=Established --timeout=30s",
    )?;
    admin.apply(&built.with_tags(MANIFESTS))?;
    admin.run_kubectl("rollout status deployment traefik -n default --timeout=180s")?;
    admin.run_kubectl("wait pod pier -n default --for=condition=Ready --timeout=60s")?;
    let wget = ["exec", "pier", "-n", "default", "--", "timeout", "10", "wget", "-qO-"];
    let target = ["--header", "Host: harbour.example.com", "http://traefik/pier/hello"];
    wait::until("the route to reach the pod", SYNC_TIMEOUT, || {
        let response = admin.kubectl.run(&[&wget[..], &target[..]].concat())?;
        ensure!(response == "ahoy\n", "unexpected response: {response:?}");
        Ok(())
    })
}
