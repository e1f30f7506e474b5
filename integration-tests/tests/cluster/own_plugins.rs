//! A node whose pods are connected by CNI plugins of somebody's own: Debian's `ptp` and `host-local`. Services and names work on it.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, plans, wait};

const SOON: Duration = Duration::from_secs(60);
/// The first that the plugin gives; the node's own network would begin with another.
const FIRST: &str = "10.42.0.100";
const SCRIPT: &str = "mkdir /www; echo ahoy > /www/index.html; exec httpd -f -p 8080 -h /www";

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let mut other = cluster.beside(plans::plugins())?;
    let played = join(&mut other).and_then(|()| speak(&other));
    other.end(played, &|said| eprintln!("  {said}"))
}

fn join(cluster: &mut Cluster) -> Result<()> {
    let directory = cluster.plan.directory().join("net.d");
    let ipam = json!({"type": "host-local", "dataDir": cluster.plan.directory().join("addresses"),
        "ranges": [[{"subnet": "10.42.0.0/24", "rangeStart": FIRST}]], "routes": [{"dst": "0.0.0.0/0"}]});
    let network = json!({"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": ipam}]});
    std::fs::create_dir_all(&directory)?;
    std::fs::write(directory.join("10-pods.conflist"), network.to_string())?;
    cluster.add_master()?;
    cluster.add_worker_with(&[
        ("XEBEC_NETWORK", "cni".to_owned()),
        ("XEBEC_CNI_CONF_DIR", directory.display().to_string()),
        ("XEBEC_CNI_BIN_DIR", "/usr/lib/cni".to_owned()),
    ])?;
    cluster.wait_until_nodes_are_ready(SOON)
}

fn speak(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    let run = |name: &str, more: &[&str]| {
        let image = format!("--image={}", images::BUSYBOX);
        let words = [&["run", name, &image, "--image-pull-policy=IfNotPresent"], more, &["--", "sh", "-c", SCRIPT]];
        client.run(&words.concat())?;
        client.run(&["wait", "--for=condition=Ready", "--timeout=60s", "pod", name])
    };
    run("page", &["--port=8080", "--expose", "--command"])?;
    let address = client.get(&["pod", "page"])?["status"]["podIP"].take();
    ensure!(address == FIRST, "the pod has the address {address}");
    run("reader", &["--command"])?;
    wait::until("one pod to read the other's page by its Service's name", SOON, || {
        let page = client.run(&["exec", "reader", "--", "timeout", "3", "wget", "-qO-", "http://page:8080"])?;
        ensure!(page.trim() == "ahoy", "it reads {page:?}");
        Ok(())
    })
}
