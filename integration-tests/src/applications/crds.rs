//! Validates the CRDs in the applications' modules, in addition to those that the recipes install. The control plane
//! must accept all of them: these projects use validation rules, defaults and printer columns that our own tests would
//! not think of.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{KUBERNETES, path_string};

/// An application name, one of its dependencies or a `MODULE@VERSION`, and a directory in that module.
type CrdSource = (&'static str, &'static str, &'static str);

/// The Gateway API CRDs are checked in three releases.
const GATEWAY_API: &str = "sigs.k8s.io/gateway-api";
static CRD_SOURCES: [CrdSource; 10] = [
    ("cert-manager", GATEWAY_API, "config/crd/experimental"),
    ("coredns", "sigs.k8s.io/mcs-api", "config/crd"),
    ("csi", GATEWAY_API, "config/crd/experimental"),
    ("csi", GATEWAY_API, "config/crd/standard"),
    // Includes API versions that its bundle lacks.
    (
        "prometheus-operator",
        "github.com/prometheus-operator/prometheus-operator",
        "example/prometheus-operator-crd-full",
    ),
    ("shop", KUBERNETES, "cluster/addons/calico-policy-controller"),
    ("traefik", GATEWAY_API, "config/crd/experimental"),
    ("traefik", "knative.dev/networking", "config"),
    // Nothing is built from these modules. Their validation rules are expensive or are inside nested lists.
    ("watcher", "github.com/external-secrets/external-secrets@v1.3.2", "config/crds/bases"),
    ("watcher", "sigs.k8s.io/karpenter@v1.8.0", "pkg/apis/crds"),
];

/// Submits all CRDs in the application's modules as a server-side dry run. The error names each rejected file and the
/// reason.
pub(super) fn check(admin: &AdminContext, app: &str, built: &BuiltApp) -> Result<()> {
    let mut errors = Vec::new();
    for (_, module, dir) in CRD_SOURCES.iter().filter(|(owner, ..)| *owner == app) {
        errors.extend(dry_run_errors(admin, &crd_files(&built.source_of(module)?.join(dir))?));
    }
    ensure!(errors.is_empty(), "{} CRDs were rejected:\n{}", errors.len(), errors.join("\n"));
    Ok(())
}

/// Returns the errors for rejected files. Tries all files in one command first, which is faster, and then one by one,
/// which identifies the file.
fn dry_run_errors(admin: &AdminContext, files: &[String]) -> Vec<String> {
    let create = |files: &[String]| {
        let files = files.iter().flat_map(|file| ["-f", file.as_str()]);
        admin.kubectl.run(&["create", "--dry-run=server"].into_iter().chain(files).collect::<Vec<&str>>())
    };
    if create(files).is_ok() {
        return Vec::new();
    }
    let errors = files.iter().filter_map(|file| create(std::slice::from_ref(file)).err());
    errors.map(|error| format!("{error:#}")).collect()
}

/// Returns the CRD files in a directory, sorted.
fn crd_files(dir: &Path) -> Result<Vec<String>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).with_context(|| format!("read {}", dir.display()))? {
        let path = entry?.path();
        if path.extension().is_some_and(|kind| kind == "yaml") {
            let manifest = std::fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
            files.extend(is_crd(&manifest).then(|| path_string(&path)));
        }
    }
    ensure!(!files.is_empty(), "no CRDs found in {}", dir.display());
    files.sort();
    Ok(files)
}

fn is_crd(manifest: &str) -> bool {
    manifest.lines().any(|line| line == "kind: CustomResourceDefinition")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::applications::names;

    #[test]
    fn every_crd_source_belongs_to_an_application() {
        let unknown = CRD_SOURCES.iter().find(|(app, ..)| !names().any(|name| name == *app));
        assert_eq!(unknown, None);
    }

    #[test]
    fn manifest_that_only_mentions_crds_is_not_a_crd() {
        assert!(is_crd("# a licence\napiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n"));
        assert!(!is_crd("kind: Kustomization\npatches:\n- target:\n    kind: CustomResourceDefinition\n"));
    }
}
