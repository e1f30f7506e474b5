//! Services and DNS work on a node whose pods are connected by third-party CNI plugins: Debian's `ptp` and
//! `host-local`.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, plans, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The first address that the plugin allocates. The built-in network would start with a different one.
const FIRST_POD_IP: &str = "10.42.0.100";
const SCRIPT: &str = "mkdir /www; echo ahoy > /www/index.html; exec httpd -f -p 8080 -h /www";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let mut cni_cluster = cluster.prepare_another(plans::cni_plugins())?;
    let result = start_cluster(&mut cni_cluster).and_then(|()| check_connectivity(&cni_cluster));
    cni_cluster.finish(result, &|message| eprintln!("  {message}"))
}

fn start_cluster(cluster: &mut Cluster) -> Result<()> {
    let directory = cluster.plan.directory().join("net.d");
    let ipam = json!({"type": "host-local", "dataDir": cluster.plan.directory().join("addresses"),
        "ranges": [[{"subnet": "10.42.0.0/24", "rangeStart": FIRST_POD_IP}]], "routes": [{"dst": "0.0.0.0/0"}]});
    let network = json!({"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": ipam}]});
    std::fs::create_dir_all(&directory)?;
    std::fs::write(directory.join("10-pods.conflist"), network.to_string())?;
    cluster.add_master()?;
    cluster.add_worker_with(&[
        ("XEBEC_NETWORK", "cni".to_owned()),
        ("XEBEC_CNI_CONF_DIR", directory.display().to_string()),
        ("XEBEC_CNI_BIN_DIR", "/usr/lib/cni".to_owned()),
    ])?;
    cluster.wait_until_nodes_are_ready(WAIT_TIMEOUT)
}

fn check_connectivity(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    let run_pod = |name: &str, extra_flags: &[&str]| {
        let image = format!("--image={}", images::BUSYBOX);
        let arguments =
            [&["run", name, &image, "--image-pull-policy=IfNotPresent"], extra_flags, &["--", "sh", "-c", SCRIPT]];
        client.run(&arguments.concat())?;
        client.run(&["wait", "--for=condition=Ready", "--timeout=60s", "pod", name])
    };
    run_pod("page", &["--port=8080", "--expose", "--command"])?;
    let address = client.get(&["pod", "page"])?["status"]["podIP"].take();
    ensure!(address == FIRST_POD_IP, "the pod has the address {address}");
    run_pod("reader", &["--command"])?;
    wait::until("one pod to fetch the other's page by its Service name", WAIT_TIMEOUT, || {
        let page = client.run(&["exec", "reader", "--", "timeout", "3", "wget", "-qO-", "http://page:8080"])?;
        ensure!(page.trim() == "ahoy", "the request returned {page:?}");
        Ok(())
    })
}
