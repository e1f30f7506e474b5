//! Takes kubectl and helm from conda-forge.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};

use super::ClientProgram;
use crate::conda;
use crate::skip::Missing;

const HELM: &str = "kubernetes-helm=3.20";

/// Returns the path of a client, and installs its package if necessary.
pub fn ensure(client: ClientProgram) -> Result<PathBuf, Missing> {
    static INSTALLING: Mutex<()> = Mutex::new(());
    let _guard = INSTALLING.lock().unwrap_or_else(PoisonError::into_inner);
    if client.find().is_none() {
        conda::install(client.package(), &client.prefix());
    }
    client.find().ok_or_else(|| Missing::new(client.missing()))
}

/// Installs helm as `destination`. Returns false if it must be compiled.
pub(super) fn helm(destination: &Path) -> Result<bool> {
    install(HELM, "helm", destination)
}

/// Installs the kubectl of a release such as `v1.35.1` as `destination`. Returns false if it must be compiled.
pub(super) fn kubectl(release: &str, destination: &Path) -> Result<bool> {
    let (minor, _) = release.trim_start_matches('v').rsplit_once('.').context("a release has a patch number")?;
    install(&format!("kubernetes-client={minor}"), "kubectl", destination)
}

fn install(package: &str, program: &str, destination: &Path) -> Result<bool> {
    let prefix = super::dir().join("packages").join(package.replace('=', "-"));
    let binary = prefix.join("bin").join(program);
    // A client that was compiled is not looked up again: that would delay every scenario.
    let was_compiled = destination.is_file() && !destination.is_symlink();
    if was_compiled {
        return Ok(false);
    }
    if binary.exists() && fs::read_link(destination).is_ok_and(|target| target == binary) {
        return Ok(true);
    }
    if destination.is_symlink() {
        fs::remove_file(destination).with_context(|| format!("remove {}", destination.display()))?;
    }
    if !conda::install(package, &prefix) {
        return Ok(false);
    }
    std::os::unix::fs::symlink(&binary, destination).with_context(|| format!("create {}", destination.display()))?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packaged_helm_has_the_pinned_minor_version() {
        let (_, minor) = HELM.split_once('=').unwrap();
        let module = fs::read_to_string(crate::clients::go::module().join("go.mod")).unwrap();
        assert!(module.contains(&format!("helm.sh/helm/v3 v{minor}.")), "go.mod does not pin helm {minor}");
    }
}
