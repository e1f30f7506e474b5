//! Definitions of kinds in the modules that programs are built of, beside those that recipes install. Masters must take each of them: these
//! projects write rules, defaults and columns that no test of our own would think of.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::build::Built;
use super::stage::Stage;
use super::{KUBERNETES, text};

/// A program, a module that it is built of or one with its version, and a folder there.
type DefinitionSource = (&'static str, &'static str, &'static str);

/// Those of the Gateway API come in three releases.
const GATEWAYS: &str = "sigs.k8s.io/gateway-api";
static PLACES: [DefinitionSource; 10] = [
    ("cert-manager", GATEWAYS, "config/crd/experimental"),
    ("coredns", "sigs.k8s.io/mcs-api", "config/crd"),
    ("csi", GATEWAYS, "config/crd/experimental"),
    ("csi", GATEWAYS, "config/crd/standard"),
    // With versions that its bundle lacks.
    (
        "prometheus-operator",
        "github.com/prometheus-operator/prometheus-operator",
        "example/prometheus-operator-crd-full",
    ),
    ("shop", KUBERNETES, "cluster/addons/calico-policy-controller"),
    ("traefik", GATEWAYS, "config/crd/experimental"),
    ("traefik", "knative.dev/networking", "config"),
    // Of these nothing is built. Their rules are dear, or lie in lists within lists.
    ("watcher", "github.com/external-secrets/external-secrets@v1.3.2", "config/crds/bases"),
    ("watcher", "sigs.k8s.io/karpenter@v1.8.0", "pkg/apis/crds"),
];

/// Shows masters all that are in the modules of this program; they keep none. The error names each file that they refuse, and why.
pub(super) fn check(stage: &Stage, program: &str, built: &Built) -> Result<()> {
    let mut refusals = Vec::new();
    for (_, module, folder) in PLACES.iter().filter(|(of, ..)| *of == program) {
        refusals.extend(refused(stage, &definitions(&built.source_of(module)?.join(folder))?));
    }
    ensure!(refusals.is_empty(), "{} definitions are refused:\n{}", refusals.len(), refusals.join("\n"));
    Ok(())
}

/// What is said of those that are refused. A command for all of them is quicker than one for each, which alone names the file.
fn refused(stage: &Stage, files: &[String]) -> Vec<String> {
    let create = |files: &[String]| {
        let files = files.iter().flat_map(|file| ["-f", file.as_str()]);
        stage.kubectl.run(&["create", "--dry-run=server"].into_iter().chain(files).collect::<Vec<&str>>())
    };
    if create(files).is_ok() {
        return Vec::new();
    }
    let alone = files.iter().filter_map(|file| create(std::slice::from_ref(file)).err());
    alone.map(|error| format!("{error:#}")).collect()
}

/// The files of a folder that are definitions, in order.
fn definitions(folder: &Path) -> Result<Vec<String>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).with_context(|| format!("read {}", folder.display()))? {
        let path = entry?.path();
        if path.extension().is_some_and(|kind| kind == "yaml") {
            let manifest = std::fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
            files.extend(is_definition(&manifest).then(|| text(&path)));
        }
    }
    ensure!(!files.is_empty(), "there are no definitions in {}", folder.display());
    files.sort();
    Ok(files)
}

fn is_definition(manifest: &str) -> bool {
    manifest.lines().any(|line| line == "kind: CustomResourceDefinition")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::names;

    #[test]
    fn every_place_is_of_a_program() {
        let unknown = PLACES.iter().find(|(program, ..)| !names().any(|name| name == *program));
        assert_eq!(unknown, None);
    }

    #[test]
    fn what_is_about_definitions_is_none() {
        assert!(is_definition("# a licence\napiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n"));
        assert!(!is_definition("kind: Kustomization\npatches:\n- target:\n    kind: CustomResourceDefinition\n"));
    }
}
