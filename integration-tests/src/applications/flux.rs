//! Tests GitOps with Flux: it applies a repository's contents server-side, reverts manual changes, and prunes objects
//! that were removed from the repository.
//!
//! Flux's source controller would need a real repository, so the test writes the status that it would write.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};
use crate::artifacts::workspace;
use crate::command::run;
use crate::images::Blob;
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "flux",
    module: "github.com/fluxcd/kustomize-controller",
    commands: &[("", "docker.io/fluxcd/kustomize-controller")],
    install_and_verify,
};

/// A CRD template for each source kind, because Flux watches all of them.
const SOURCE: &str = include_str!("../../programs/flux/source.yaml");
const SOURCES: [(&str, &str, &str); 3] = [
    ("GitRepository", "gitrepositories", "gitrepository"),
    ("OCIRepository", "ocirepositories", "ocirepository"),
    ("Bucket", "buckets", "bucket"),
];
/// The server from which Flux fetches archives.
const REPOSITORY: &str = include_str!("../../programs/flux/repository.yaml");
/// The Kustomization to reconcile.
const KUSTOMIZATION_MANIFEST: &str = include_str!("../../programs/flux/harbour.yaml");
const KUSTOMIZATION: &str = "kustomizations.kustomize.toolkit.fluxcd.io harbour -n flux-system";
const REVERT_TIMEOUT: Duration = Duration::from_secs(60);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    install(admin, built)?;
    let (monday, tuesday) = (archive(&built.dir, "monday")?, archive(&built.dir, "tuesday")?);
    let files = [&monday, &tuesday].map(|archive| format!("--from-file={}", path_string(archive)));
    admin.kubectl.run(&["create", "configmap", "repository", "-n", "flux-system", &files[0], &files[1]])?;
    admin.apply(REPOSITORY)?;
    admin.run_kubectl("wait pod repository -n flux-system --for=condition=Ready --timeout=60s")?;

    publish(admin, "monday", &monday)?;
    admin.apply(KUSTOMIZATION_MANIFEST)?;
    wait_until_applied(admin, "monday")?;
    ensure!(config_value(admin)? == "1", "the ConfigMap does not match revision monday");
    admin.run_kubectl("get deployment crane -n quay")?;

    admin.run_kubectl(r#"patch configmap tariff -n quay -p {"data":{"salt":"9"}}"#)?;
    admin.run_kubectl(&format!("annotate {KUSTOMIZATION} reconcile.fluxcd.io/requestedAt=now"))?;
    wait::until("the manual change to be reverted", REVERT_TIMEOUT, || {
        let salt = config_value(admin)?;
        ensure!(salt == "1", "data.salt of the ConfigMap is {salt}");
        Ok(())
    })?;

    publish(admin, "tuesday", &tuesday)?;
    wait_until_applied(admin, "tuesday")?;
    ensure!(config_value(admin)? == "2", "the ConfigMap does not match revision tuesday");
    admin.run_kubectl("wait deployment crane -n quay --for=delete --timeout=60s").map(drop)
}

fn install(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    admin.run_kubectl("create namespace flux-system")?;
    for (kind, plural, singular) in SOURCES {
        admin.apply(&SOURCE.replace("KIND", kind).replace("PLURAL", plural).replace("SINGULAR", singular))?;
    }
    for part in ["crd", "rbac", "manager"] {
        let manifests = admin.kubectl.run(&["kustomize", &path_string(&built.source.join("config").join(part))])?;
        let manifests = manifests.replace("namespace: system", "namespace: flux-system");
        admin.kubectl.run_with_input(&["apply", "-n", "flux-system", "-f", "-"], &manifests)?;
    }
    admin.run_kubectl("rollout status deployment kustomize-controller -n flux-system --timeout=180s").map(drop)
}

/// Archives the repository contents at a revision, which is a directory in `integration-tests/programs/flux/`.
fn archive(dir: &Path, revision: &str) -> Result<PathBuf> {
    let from = workspace().join("integration-tests/programs/flux").join(revision);
    let archive = dir.join(format!("{revision}.tar.gz"));
    run("tar", &["-czf", &path_string(&archive), "-C", &path_string(&from), "."])?;
    Ok(archive)
}

/// Patches the GitRepository status as the source controller would for a new revision.
fn publish(admin: &AdminContext, revision: &str, archive: &Path) -> Result<()> {
    let content = std::fs::read(archive).with_context(|| format!("read {}", archive.display()))?;
    let file = format!("{revision}.tar.gz");
    let url = format!("http://repository.flux-system.svc/{file}");
    let artifact = json!({"path": file, "url": url, "revision": revision, "digest": Blob::new(content).digest(),
        "lastUpdateTime": "2030-01-01T00:00:00Z"});
    let patch = json!({"status": {"artifact": artifact}}).to_string();
    let source = ["gitrepositories.source.toolkit.fluxcd.io", "harbour", "-n", "flux-system"];
    let flags = ["--subresource=status", "--type=merge", "-p", &patch];
    admin.kubectl.run(&[&["patch"], &source[..], &flags[..]].concat()).map(drop)
}

/// Waits until the revision is applied and the Kustomization is Ready.
fn wait_until_applied(admin: &AdminContext, revision: &str) -> Result<()> {
    let applied = format!("--for=jsonpath={{.status.lastAppliedRevision}}={revision}");
    admin.run_kubectl(&format!("wait {KUSTOMIZATION} {applied} --timeout=180s"))?;
    admin.run_kubectl(&format!("wait {KUSTOMIZATION} --for=condition=Ready --timeout=180s")).map(drop)
}

fn config_value(admin: &AdminContext) -> Result<String> {
    let config_value = admin.kubectl.get(&["configmap", "tariff", "-n", "quay"])?;
    config_value["data"]["salt"].as_str().map(str::to_owned).context("the ConfigMap has no key salt")
}
