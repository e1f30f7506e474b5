//! Takes kubectl and helm from conda-forge, if it has the minor version that the Go modules pin.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use crate::conda;

const HELM: &str = "kubernetes-helm=3.20";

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
