//! A service mesh's injector: every pod of a namespace gets a proxy beside its containers, or does not come at all.
//!
//! The proxies of meshes are not written in Go, and so cannot be built like the other programs: agnhost stands for injector and proxy.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::build::Built;
use super::stage::Stage;
use super::{AGNHOST, KUBERNETES, Recipe, text};
use crate::command::run;
use crate::images::read;
use crate::wait;

pub(super) const RECIPE: Recipe = Recipe { name: "mesh", module: KUBERNETES, commands: &[AGNHOST], play };

/// `CERTIFICATE` stands for whom the masters are to believe.
const INJECTOR: &str = include_str!("../../programs/mesh/injector.yaml");
/// Pods in the mesh, and one beside it.
const LIGHTHOUSE: &str = include_str!("../../programs/mesh/lighthouse.yaml");
const HOST: &str = "injector.mesh.svc";
/// As agnhost calls what it adds.
const PROXY: &str = "webhook-added-sidecar";
const HEARD: Duration = Duration::from_secs(30);

fn play(stage: &Stage, built: &Built) -> Result<()> {
    install(stage, built)?;
    stage.apply(&built.with_tags(LIGHTHOUSE))?;
    stage.says("rollout status deployment lighthouse -n coast --timeout=180s")?;
    stage.says("wait pod ship -n coast --for=condition=Ready --timeout=60s")?;
    lighthouses(stage)?.iter().try_for_each(has_proxy)?;
    let ship = stage.kubectl.get(&["pod", "ship", "-n", "coast"])?;
    ensure!(proxy(&ship).is_none(), "a pod that has opted out has a proxy: {}", ship["spec"]);
    wait::until("the lighthouse to be seen from the ship", HEARD, || {
        let seen = stage.says("exec ship -n coast -- timeout 5 wget -qO- http://lighthouse/hostname")?;
        ensure!(seen.starts_with("lighthouse-"), "the answer is {seen:?}");
        Ok(())
    })?;
    waits_for_the_injector(stage)
}

fn install(stage: &Stage, built: &Built) -> Result<()> {
    let (certificate, key) = certificate(&built.folder)?;
    stage.says("create namespace mesh")?;
    let pair = [format!("--cert={}", text(&certificate)), format!("--key={}", text(&key))];
    stage.kubectl.run(&["create", "secret", "tls", "injector", "-n", "mesh", &pair[0], &pair[1]])?;
    stage.apply(&built.with_tags(INJECTOR).replace("CERTIFICATE", &STANDARD.encode(read(&certificate)?)))?;
    stage.says("rollout status deployment injector -n mesh --timeout=120s").map(drop)
}

/// One that has signed itself, as many installers make it, and its key.
fn certificate(folder: &Path) -> Result<(PathBuf, PathBuf)> {
    let (certificate, key) = (folder.join("injector.crt"), folder.join("injector.key"));
    let (name, names) = (format!("/CN={HOST}"), format!("subjectAltName=DNS:{HOST}"));
    let request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", "-subj", &name, "-addext", &names];
    run("openssl", &[&request[..], &["-out", &text(&certificate), "-keyout", &text(&key)]].concat())?;
    Ok((certificate, key))
}

fn lighthouses(stage: &Stage) -> Result<Vec<Value>> {
    stage.kubectl.list(&["pods", "-n", "coast", "-l", "app=lighthouse"])
}

fn proxy(pod: &Value) -> Option<&Value> {
    pod["spec"]["containers"].as_array()?.iter().find(|container| container["name"] == PROXY)
}

/// A proxy shows its mesh who it is by the token of the pod's account, which whoever adds it leaves to the cluster.
fn has_proxy(pod: &Value) -> Result<()> {
    let mount = proxy(pod).and_then(|proxy| proxy["volumeMounts"][0]["mountPath"].as_str());
    let has_token = mount == Some("/var/run/secrets/kubernetes.io/serviceaccount");
    ensure!(has_token, "a pod has no proxy, or one without a token: {}", pod["spec"]);
    Ok(())
}

/// While it is away no pod comes without a proxy, and afterwards those come that were missing.
fn waits_for_the_injector(stage: &Stage) -> Result<()> {
    stage.says("scale deployment injector -n mesh --replicas=0")?;
    stage.says("wait pod -n mesh -l app=injector --for=delete --timeout=60s")?;
    stage.says("scale deployment lighthouse -n coast --replicas=3")?;
    wait::until("a pod to be refused", HEARD, || {
        let told = stage.kubectl.list(&["events", "-n", "coast", "--field-selector=reason=FailedCreate"])?;
        ensure!(!told.is_empty(), "nothing is told of it");
        Ok(())
    })?;
    let count = lighthouses(stage)?.len();
    ensure!(count == 2, "there are {count} pods without an injector");
    stage.says("scale deployment injector -n mesh --replicas=1")?;
    stage.says("rollout status deployment lighthouse -n coast --timeout=180s")?;
    lighthouses(stage)?.iter().try_for_each(has_proxy)
}
