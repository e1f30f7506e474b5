//! Dynamic resource allocation: a DRA driver in a pod prepares a device for a pod that claims it. The container sees
//! the device, also after the agent and then the container restart, and the driver unprepares it when the pod is
//! deleted.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{artifacts, images, wait};

use crate::storage::local_volumes::NAMESPACE;

/// Must match the name in `node-agent/examples/device_driver.rs`.
const DRIVER: &str = "lamps.example.com";
const IMAGE: &str = "localhost/lamps:1";
/// The directory of Container Device Interface (CDI) specs.
const CDI_DIR: &str = "/var/run/cdi";
const DEVICE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the driver's pod on `node` and its RBAC objects.
fn driver(node: &str, kubelet: &Path) -> [Value; 4] {
    let metadata = json!({"name": "lamps"});
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata});
    let rule = |resource: &str, verb: &str| json!({"apiGroups": ["resource.k8s.io"], "resources": [resource], "verbs": [verb]});
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": metadata,
        "rules": [rule("resourceslices", "create"), rule("resourceclaims", "get")]});
    let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": metadata,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "lamps"},
        "subjects": [{"kind": "ServiceAccount", "name": "lamps", "namespace": NAMESPACE}]});
    let container = json!({"name": "driver", "image": IMAGE, "imagePullPolicy": "IfNotPresent", "args": [kubelet],
        "env": [{"name": "NODE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        "volumeMounts": [{"name": "kubelet", "mountPath": kubelet}, {"name": "cdi", "mountPath": CDI_DIR}]});
    let volumes = json!([{"name": "kubelet", "hostPath": {"path": kubelet}},
        {"name": "cdi", "hostPath": {"path": CDI_DIR, "type": "DirectoryOrCreate"}}]);
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata,
        "spec": {"nodeName": node, "serviceAccountName": "lamps", "terminationGracePeriodSeconds": 1,
            "containers": [container], "volumes": volumes}});
    [account, role, binding, pod]
}

/// Returns a DeviceClass, a claim template and a pod that claims one device (a "lamp").
fn consumer() -> [Value; 3] {
    let class = json!({"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": DRIVER},
        "spec": {"selectors": [{"cel": {"expression": format!("device.driver == '{DRIVER}'")}}]}});
    let request = json!({"name": "lamp", "exactly": {"deviceClassName": DRIVER}});
    let template = json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate",
        "metadata": {"name": "lamp"}, "spec": {"spec": {"devices": {"requests": [request]}}}});
    let container = json!({"name": "reader", "image": images::BUSYBOX, "resources": {"claims": [{"name": "light"}]},
        "command": ["sh", "-c", "trap 'exit 1' TERM; while true; do sleep 0.1; done"]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "reader"},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 5,
            "resourceClaims": [{"name": "light", "resourceClaimTemplateName": "lamp"}]}});
    [class, template, pod]
}

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let (client, worker) = (cluster.client(), &cluster.workers[0]);
    let (node, kubelet) = (worker.host.name.clone(), worker.directory().join("kubelet"));
    // A failed run may have left specs behind.
    cdi_specs()?.iter().try_for_each(|leftover| std::fs::remove_file(Path::new(CDI_DIR).join(leftover)))?;
    images::from_binary(IMAGE, &artifacts::driver("device_driver")?)?.save(&worker.images())?;
    let items: Vec<Value> = driver(&node, &kubelet).into_iter().chain(consumer()).collect();
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": items});
    client.run_with_input(&["create", "-n", NAMESPACE, "-f", "-"], &objects.to_string())?;
    wait_for_device(&client, 0)?;
    ensure!(cdi_specs()?.len() == 1, "expected exactly one CDI spec from the driver");

    cluster.workers[0].kill()?;
    cluster.restart_worker(0)?;
    wait_for_device(&client, 0)?;
    // Ignore the exit code: the container may exit before the command does.
    client.try_run(&["exec", "reader", "-n", NAMESPACE, "--", "kill", "1"])?;
    wait_for_device(&client, 1)?;

    client.run(&["delete", "pod", "reader", "-n", NAMESPACE])?;
    wait::until("the driver to unprepare the device", DEVICE_TIMEOUT, || {
        let leftover = cdi_specs()?;
        ensure!(leftover.is_empty(), "CDI specs still exist: {leftover:?}");
        Ok(())
    })?;
    client.run(&["delete", "resourceslice", &format!("{node}-{DRIVER}")])?;
    let leftover = ["delete", "-n", NAMESPACE, "--ignore-not-found", "-f", "-"];
    client.run_with_input(&leftover, &objects.to_string()).map(drop)
}

/// Waits until the container has the given restart count and sees the device.
fn wait_for_device(client: &Client, restarts: u64) -> Result<()> {
    wait::until("the container to see its device", DEVICE_TIMEOUT, || {
        let pod = client.get(&["pod", "reader", "-n", NAMESPACE])?;
        let status = &pod["status"]["containerStatuses"][0];
        ensure!(status["restartCount"] == restarts, "{}", pod["status"]);
        let args = ["exec", "reader", "-n", NAMESPACE, "--", "sh", "-c", "echo $LAMP; cat /etc/lamp"];
        let seen = client.run(&args)?;
        ensure!(seen == "lamp-0\nlamp-0", "the container sees {seen:?}");
        Ok(())
    })
}

/// Returns the file names of the driver's CDI specs.
fn cdi_specs() -> Result<Vec<String>> {
    std::fs::create_dir_all(CDI_DIR).with_context(|| format!("create {CDI_DIR}"))?;
    let entries = std::fs::read_dir(CDI_DIR).with_context(|| format!("read {CDI_DIR}"))?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let names: Vec<String> = names.collect::<std::io::Result<_>>()?;
    Ok(names.into_iter().filter(|name| name.starts_with(DRIVER)).collect())
}
