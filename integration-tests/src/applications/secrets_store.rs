//! Tests the Secrets Store CSI driver: a provider's secrets are mounted as files in a pod, and synced to a Secret while
//! the pod exists.
//!
//! Its chart includes the registrar and liveness probe sidecars that most CSI drivers use. The provider is the test
//! provider from its module.

use anyhow::{Result, ensure};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "secrets-store",
    module: "sigs.k8s.io/secrets-store-csi-driver",
    commands: &[
        ("cmd/secrets-store-csi-driver", "registry.k8s.io/csi-secrets-store/driver"),
        // The chart references older releases of these two images. Go's module proxy has only later ones.
        (
            "github.com/kubernetes-csi/node-driver-registrar/cmd/csi-node-driver-registrar",
            "registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.13.0",
        ),
        (
            "github.com/kubernetes-csi/livenessprobe/cmd/livenessprobe",
            "registry.k8s.io/sig-storage/livenessprobe:v2.15.0",
        ),
        ("./provider", "localhost/provider:1"),
    ],
    install_and_verify,
};

const VALUES: &str = include_str!("../../programs/secrets-store/values.yaml");
/// A provider and a pod that reads its secret.
const MANIFESTS: &str = include_str!("../../programs/secrets-store/cellar.yaml");
/// The value that the provider returns.
const SECRET: &str = "under the third cask";
const READ_COMMAND: [&str; 3] = ["sh", "-c", "echo $(cat /keys/rum); echo $RUM"];

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    let chart = path_string(&built.source.join("charts/secrets-store-csi-driver"));
    let options = ["--namespace", "kube-system", "--values", "-", "--wait", "--timeout", "4m"];
    let install = [&["install", "csi-secrets-store", &chart], &options[..]].concat();
    admin.helm.run_with_input(&install, &admin.on_node(VALUES))?;

    admin.apply(&admin.on_node(MANIFESTS))?;
    // The container waits for the Secret, which the driver creates once the volume is mounted.
    admin.run_kubectl("wait pod cooper -n cellar --for=condition=Ready --timeout=180s")?;
    let output = admin.kubectl.run(&[&["exec", "cooper", "-n", "cellar", "--"], &READ_COMMAND[..]].concat())?;
    ensure!(output.lines().eq([SECRET; 2]), "the pod read {output:?}");
    verify_cleanup(admin)
}

/// Checks that the volume is removed with the pod, and then the Secret.
fn verify_cleanup(admin: &AdminContext) -> Result<()> {
    // The Secret can be garbage collected only after it has an owner reference.
    let owned = "--for=jsonpath={.metadata.ownerReferences[0].kind}=SecretProviderClassPodStatus";
    admin.run_kubectl(&format!("wait secret keys -n cellar {owned} --timeout=60s"))?;
    let uid = admin.run_kubectl("get pod cooper -n cellar -o jsonpath={.metadata.uid}")?;
    let volumes = admin.kubelet.join("pods").join(uid);
    ensure!(volumes.is_dir(), "the pod's volume directory {} does not exist", path_string(&volumes));
    admin.run_kubectl("delete pod cooper -n cellar")?;
    ensure!(!volumes.exists(), "the driver did not clean up {}", path_string(&volumes));
    admin.run_kubectl("wait secret keys -n cellar --for=delete --timeout=60s").map(drop)
}
