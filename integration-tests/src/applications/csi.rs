//! Tests the CSI sidecars and the snapshot controller: volumes are provisioned, attached, expanded and snapshotted.
//!
//! Go's module proxy rejects the modules of Kubernetes' test and NFS drivers. The test therefore uses our own driver
//! (`integration-tests/programs/csi/driver/`), which registers itself with its node.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};
use crate::wait;

const ATTACHER: &str = "github.com/kubernetes-csi/external-attacher/v4";
const RESIZER: &str = "github.com/kubernetes-csi/external-resizer/v2";
const SNAPSHOTTER: &str = "github.com/kubernetes-csi/external-snapshotter/v8";
/// The module that contains the snapshot CRDs.
const SNAPSHOTS: &str = "github.com/kubernetes-csi/external-snapshotter/client/v8";

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "csi",
    module: "github.com/kubernetes-csi/external-provisioner/v6",
    commands: &[
        ("cmd/csi-provisioner", "registry.k8s.io/sig-storage/csi-provisioner"),
        ("github.com/kubernetes-csi/external-attacher/v4/cmd/csi-attacher", "registry.k8s.io/sig-storage/csi-attacher"),
        ("github.com/kubernetes-csi/external-resizer/v2/cmd/csi-resizer", "registry.k8s.io/sig-storage/csi-resizer"),
        (
            "github.com/kubernetes-csi/external-snapshotter/v8/cmd/csi-snapshotter",
            "registry.k8s.io/sig-storage/csi-snapshotter",
        ),
        (
            "github.com/kubernetes-csi/external-snapshotter/v8/cmd/snapshot-controller",
            // The manifests of a release reference the image of the previous release.
            "registry.k8s.io/sig-storage/snapshot-controller:v8.5.0",
        ),
        ("./driver", "localhost/directories:1"),
    ],
    install_and_verify,
};

/// The sidecars' published ClusterRoles.
const ROLES: [&str; 4] = [
    "external-provisioner-runner",
    "external-attacher-runner",
    "external-resizer-runner",
    "external-snapshotter-runner",
];
const DRIVER: &str = include_str!("../../programs/csi/driver.yaml");
/// A PVC and a pod that writes to its volume.
const LEDGER: &str = include_str!("../../programs/csi/ledger.yaml");
const SNAPSHOT: &str = include_str!("../../programs/csi/snapshot.yaml");
/// A PVC restored from the snapshot, and a pod that reads it.
const RESTORED: &str = include_str!("../../programs/csi/restored.yaml");
const EXPAND_PATCH: &str = r#"{"spec":{"resources":{"requests":{"storage":"2Gi"}}}}"#;
/// Time for the provisioner and the driver to clean up after the PVCs are deleted.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    install(admin, built)?;
    admin.apply(LEDGER)?;
    admin.run_kubectl("wait pod clerk -n ledgers --for=condition=Ready --timeout=120s")?;
    write(admin, "salt")?;
    admin.run_kubectl(&format!("patch persistentvolumeclaim ledger -n ledgers -p {EXPAND_PATCH}"))?;
    let size = "--for=jsonpath={.status.capacity.storage}=2Gi";
    admin.run_kubectl(&format!("wait persistentvolumeclaim ledger -n ledgers {size} --timeout=120s"))?;

    admin.apply(SNAPSHOT)?;
    let ready = "--for=jsonpath={.status.readyToUse}=true";
    admin.run_kubectl(&format!(
        "wait volumesnapshots.snapshot.storage.k8s.io monday -n ledgers {ready} --timeout=120s"
    ))?;
    write(admin, "rum")?;
    admin.apply(RESTORED)?;
    admin.run_kubectl("wait pod auditor -n ledgers --for=condition=Ready --timeout=120s")?;
    let (restored, written) = (read(admin, "auditor")?, read(admin, "clerk")?);
    ensure!(
        (restored.as_str(), written.as_str()) == ("salt\n", "salt\nrum\n"),
        "unexpected contents: restored volume {restored:?}, original volume {written:?}"
    );
    verify_cleanup(admin)
}

fn install(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    admin.kubectl.run(&["apply", "-k", &path_string(&built.source_of(SNAPSHOTS)?.join("config/crd"))])?;
    admin.run_kubectl("wait customresourcedefinitions --all --for=condition=Established --timeout=30s")?;
    let snapshots = built.source_of(SNAPSHOTTER)?.join("deploy/kubernetes");
    admin.kubectl.run(&["apply", "-k", &path_string(&snapshots.join("snapshot-controller"))])?;
    let roles = [built.source.clone(), built.source_of(ATTACHER)?, built.source_of(RESIZER)?];
    let roles = roles.map(|source| source.join("deploy/kubernetes/rbac.yaml"));
    for file in roles.iter().chain([&snapshots.join("csi-snapshotter/rbac-csi-snapshotter.yaml")]) {
        admin.kubectl.run(&["apply", "-f", &path_string(file)])?;
    }
    for role in ROLES {
        let subject = "--serviceaccount=default:directories";
        admin.run_kubectl(&format!("create clusterrolebinding directories-{role} --clusterrole={role} {subject}"))?;
    }
    admin.apply(&admin.on_node(&built.with_tags(DRIVER)))?;
    admin.run_kubectl("rollout status deployment directories -n default --timeout=180s").map(drop)
}

fn write(admin: &AdminContext, line: &str) -> Result<()> {
    let append = format!("echo {line} >> /ledger/goods");
    admin.kubectl.run(&["exec", "clerk", "-n", "ledgers", "--", "sh", "-c", &append]).map(drop)
}

fn read(admin: &AdminContext, pod: &str) -> Result<String> {
    admin.run_kubectl(&format!("exec {pod} -n ledgers -- cat /ledger/goods"))
}

/// Checks that deleting the PVCs removes the volumes and their files.
fn verify_cleanup(admin: &AdminContext) -> Result<()> {
    admin.run_kubectl("delete pod clerk auditor -n ledgers")?;
    admin.run_kubectl("delete volumesnapshots.snapshot.storage.k8s.io monday -n ledgers")?;
    admin.run_kubectl("delete persistentvolumeclaim ledger restored -n ledgers")?;
    let files = admin.kubelet.join("plugins/directories.example.com");
    wait::until("volumes and snapshots to be deleted", CLEANUP_TIMEOUT, || {
        let volumes = admin.kubectl.list(&["persistentvolumes"])?;
        let remaining = volumes.iter().filter(|volume| volume["spec"]["storageClassName"] == "directories").count();
        ensure!(remaining == 0, "{remaining} volumes remain");
        for dir in ["volumes", "snapshots"].map(|kind| files.join(kind)) {
            let mut entries = std::fs::read_dir(&dir).with_context(|| format!("read {}", dir.display()))?;
            ensure!(entries.next().is_none(), "files remain in {}", dir.display());
        }
        Ok(())
    })
}
