//! Tests service mesh sidecar injection: every pod in a namespace gets a proxy container, or is not created at all.
//!
//! Real mesh proxies are not written in Go and cannot be built like the other applications, so agnhost stands in for
//! both injector and proxy.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AGNHOST, AppRecipe, KUBERNETES, path_string};
use crate::command::run;
use crate::images::read;
use crate::wait;

pub(super) const RECIPE: AppRecipe =
    AppRecipe { name: "mesh", module: KUBERNETES, commands: &[AGNHOST], install_and_verify };

/// `CERTIFICATE` is a placeholder for the webhook's CA bundle.
const INJECTOR: &str = include_str!("../../programs/mesh/injector.yaml");
/// Pods in the mesh, and one that opts out.
const LIGHTHOUSE: &str = include_str!("../../programs/mesh/lighthouse.yaml");
const HOST: &str = "injector.mesh.svc";
/// The name of the container that agnhost injects.
const PROXY: &str = "webhook-added-sidecar";
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    install(admin, built)?;
    admin.apply(&built.with_tags(LIGHTHOUSE))?;
    admin.run_kubectl("rollout status deployment lighthouse -n coast --timeout=180s")?;
    admin.run_kubectl("wait pod ship -n coast --for=condition=Ready --timeout=60s")?;
    mesh_pods(admin)?.iter().try_for_each(verify_proxy)?;
    let ship = admin.kubectl.get(&["pod", "ship", "-n", "coast"])?;
    ensure!(proxy(&ship).is_none(), "a pod that has opted out has a proxy: {}", ship["spec"]);
    wait::until("pod ship to reach Service lighthouse", PROPAGATION_TIMEOUT, || {
        let response = admin.run_kubectl("exec ship -n coast -- timeout 5 wget -qO- http://lighthouse/hostname")?;
        ensure!(response.starts_with("lighthouse-"), "unexpected response: {response:?}");
        Ok(())
    })?;
    verify_injector_outage(admin)
}

fn install(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    let (certificate, key) = certificate(&built.dir)?;
    admin.run_kubectl("create namespace mesh")?;
    let pair = [format!("--cert={}", path_string(&certificate)), format!("--key={}", path_string(&key))];
    admin.kubectl.run(&["create", "secret", "tls", "injector", "-n", "mesh", &pair[0], &pair[1]])?;
    admin.apply(&built.with_tags(INJECTOR).replace("CERTIFICATE", &STANDARD.encode(read(&certificate)?)))?;
    admin.run_kubectl("rollout status deployment injector -n mesh --timeout=120s").map(drop)
}

/// Generates a self-signed certificate, as many installers do, and its key.
fn certificate(dir: &Path) -> Result<(PathBuf, PathBuf)> {
    let (certificate, key) = (dir.join("injector.crt"), dir.join("injector.key"));
    let (name, names) = (format!("/CN={HOST}"), format!("subjectAltName=DNS:{HOST}"));
    let request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", "-subj", &name, "-addext", &names];
    run("openssl", &[&request[..], &["-out", &path_string(&certificate), "-keyout", &path_string(&key)]].concat())?;
    Ok((certificate, key))
}

fn mesh_pods(admin: &AdminContext) -> Result<Vec<Value>> {
    admin.kubectl.list(&["pods", "-n", "coast", "-l", "app=lighthouse"])
}

fn proxy(pod: &Value) -> Option<&Value> {
    pod["spec"]["containers"].as_array()?.iter().find(|container| container["name"] == PROXY)
}

/// Checks that the pod has a proxy with the ServiceAccount token mounted. A proxy authenticates to its mesh with that
/// token, and injectors rely on the cluster to mount it.
fn verify_proxy(pod: &Value) -> Result<()> {
    let mount = proxy(pod).and_then(|proxy| proxy["volumeMounts"][0]["mountPath"].as_str());
    let has_token = mount == Some("/var/run/secrets/kubernetes.io/serviceaccount");
    ensure!(has_token, "a pod has no proxy, or one without a token: {}", pod["spec"]);
    Ok(())
}

/// Checks that no pod is created while the injector is down, and that the missing pods are created once it is back.
fn verify_injector_outage(admin: &AdminContext) -> Result<()> {
    admin.run_kubectl("scale deployment injector -n mesh --replicas=0")?;
    admin.run_kubectl("wait pod -n mesh -l app=injector --for=delete --timeout=60s")?;
    admin.run_kubectl("scale deployment lighthouse -n coast --replicas=3")?;
    wait::until("pod creation to be rejected", PROPAGATION_TIMEOUT, || {
        let events = admin.kubectl.list(&["events", "-n", "coast", "--field-selector=reason=FailedCreate"])?;
        ensure!(!events.is_empty(), "no FailedCreate event was recorded");
        Ok(())
    })?;
    let count = mesh_pods(admin)?.len();
    ensure!(count == 2, "expected 2 pods while the injector is down, found {count}");
    admin.run_kubectl("scale deployment injector -n mesh --replicas=1")?;
    admin.run_kubectl("rollout status deployment lighthouse -n coast --timeout=180s")?;
    mesh_pods(admin)?.iter().try_for_each(verify_proxy)
}
