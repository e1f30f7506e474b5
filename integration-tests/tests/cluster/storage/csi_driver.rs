//! A CSI driver in a pod mounts a volume for another pod and unmounts it again, even if the node's agent was killed in
//! between.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{artifacts, images, wait};

use super::local_volumes::{self, NAMESPACE, wait_for_ledger};

/// Must match the name in `node-agent/examples/storage_driver.rs`.
const DRIVER: &str = "directories.example.com";
const IMAGE: &str = "localhost/driver:1";
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the driver's pod on `node`, and the ledger Deployment with a volume from that driver.
fn objects(node: &str, kubelet: &Path) -> Value {
    let driver = json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": DRIVER},
        "spec": {"attachRequired": false}});
    let container = json!({"name": "driver", "image": IMAGE, "imagePullPolicy": "IfNotPresent", "args": [kubelet],
        "securityContext": {"privileged": true},
        "volumeMounts": [{"name": "kubelet", "mountPath": kubelet, "mountPropagation": "Bidirectional"}]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "driver"},
        "spec": {"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [container],
            "volumes": [{"name": "kubelet", "hostPath": {"path": kubelet}}]}});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "ledger"},
        "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "10Mi"},
            "csi": {"driver": DRIVER, "volumeHandle": "ledger"}}});
    let [mut claim, mut deployment] = local_volumes::objects();
    claim["spec"]["storageClassName"] = json!("");
    claim["spec"]["volumeName"] = json!("ledger");
    deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": node});
    json!({"apiVersion": "v1", "kind": "List", "items": [driver, pod, volume, claim, deployment]})
}

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let (client, worker) = (cluster.client(), &cluster.workers[0]);
    let (node, kubelet) = (worker.host.name.clone(), worker.directory().join("kubelet"));
    images::from_binary(IMAGE, &artifacts::driver("storage_driver")?)?.save(&worker.images())?;
    client.run_with_input(&["create", "-n", NAMESPACE, "-f", "-"], &objects(&node, &kubelet).to_string())?;
    let first = wait_for_ledger(&client, 1)?;
    cluster.workers[0].kill()?;
    cluster.restart_worker(0)?;
    client.run(&["delete", "pod", &first, "-n", NAMESPACE])?;
    wait_for_ledger(&client, 2)?;
    let disk = kubelet.join("plugins").join(DRIVER).join("ledger/ledger");
    let ledger = std::fs::read_to_string(&disk).with_context(|| format!("read {}", disk.display()))?;
    ensure!(ledger.lines().count() == 2, "the driver's volume contains {ledger:?}");

    client.run(&["delete", "deployment", "ledger", "-n", NAMESPACE])?;
    let pods_dir = format!("{}/pods/", kubelet.display());
    wait::until("the driver to unmount the volume", UNMOUNT_TIMEOUT, || {
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").context("read the mount table")?;
        let is_csi_mount = |line: &str| line.contains(&pods_dir) && line.contains("/kubernetes.io~csi/");
        ensure!(!mounts.lines().any(is_csi_mount), "a volume of the driver is mounted below {pods_dir}");
        Ok(())
    })?;
    client.run(&["delete", "persistentvolumeclaim", "ledger", "-n", NAMESPACE])?;
    client.run(&["delete", "persistentvolume", "ledger"])?;
    client.run(&["delete", "csidriver", DRIVER])?;
    client.run(&["delete", "pod", "driver", "-n", NAMESPACE]).map(drop)
}
