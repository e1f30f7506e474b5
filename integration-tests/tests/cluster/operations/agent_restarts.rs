//! A pod that logs every request does not notice that its agent restarts, is frozen, or stays down.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::artifacts::BINARY_VARIABLE;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::inside;
use xebec_integration_tests::{containers, images, shop, wait};

const RESTARTS: usize = 20;
const TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_BYTES: usize = 1000;
/// More than the pipes between a container and its log hold.
const REQUESTS_PER_OUTAGE: usize = 3000;
/// Five files of 10 MiB.
const MAX_LOG_BYTES: u64 = 50 << 20;

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let [a, b, c] = cluster.plan.subnet;
    let address = SocketAddr::from((Ipv4Addr::new(a, b, c, 201), 7000));
    let objects = objects(&cluster.workers[0].host.name, address);
    client.run_with_input(&["create", "-f", "-"], &objects)?;
    let result = restarts(cluster, &client, address).and_then(|()| outages(cluster, &client));
    result.and(client.run_with_input(&["delete", "-f", "-"], &objects).map(drop))?;
    if !is_release_check() {
        return shop::wait_until_ready(&client, TIMEOUT * 2);
    }
    // The outage is long enough for stand-ins, and for the eviction of the shop's bare pod.
    wait::until("the shop", TIMEOUT * 2, || {
        shop::deploy(&client).and_then(|_| shop::wait_until_ready(&client, TIMEOUT / 6))
    })
}

fn is_release_check() -> bool {
    std::env::var_os(BINARY_VARIABLE).is_some()
}

/// Returns an echo server on `node`, and a load balancer address that this node announces.
fn objects(node: &str, address: SocketAddr) -> String {
    let container = json!({"name": "echo", "image": images::BUSYBOX,
        "command": ["nc", "-ll", "-p", "7000", "-e", "tee", "/proc/1/fd/1"]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "echo", "labels": {"app": "echo"}},
        "spec": {"nodeName": node, "terminationGracePeriodSeconds": 1, "tolerations": [{"operator": "Exists"}],
            "containers": [container]}});
    let pool = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"load-balancer-addresses": address.ip()},
        "metadata": {"name": "xebec-network", "namespace": "kube-system"}});
    let service = json!({"apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "echo", "annotations": {"xebec.dev/announced-by": node}},
        "spec": {"type": "LoadBalancer", "selector": {"app": "echo"}, "ports": [{"port": address.port()}]}});
    json!({"apiVersion": "v1", "kind": "List", "items": [pool, pod, service]}).to_string()
}

fn restarts(cluster: &mut Cluster, client: &Client, address: SocketAddr) -> Result<()> {
    let node = cluster.workers[0].host.name.clone();
    let connect =
        |_| wait::until("the load balancer", TIMEOUT, || Ok(TcpStream::connect_timeout(&address, TIMEOUT / 60)?));
    let connections: Vec<TcpStream> = (0..6).map(connect).collect::<Result<_>>()?;
    // The version of the list, because that of a Node can be older than the history of a restarted master.
    let nodes = format!("/api/v1/nodes?fieldSelector=metadata.name={node}");
    let before: Value = serde_json::from_str(&client.run(&["get", "--raw", &nodes])?)?;
    let mut sent = 0;
    for restart in 0..RESTARTS {
        let mut request_on_each = || {
            connections
                .iter()
                .try_for_each(|connection| request(connection, &mut sent))
                .context(format!("restart {restart}"))
        };
        cluster.workers[0].stop(TIMEOUT)?;
        request_on_each()?;
        cluster.restart_worker(0)?;
        wait::until("the new agent", TIMEOUT, || client.run(&["exec", "echo", "--", "true"]))?;
        request_on_each()?;
    }
    let version = before["metadata"]["resourceVersion"].as_str().context("the list has no resourceVersion")?;
    let history =
        client.run(&["get", "--raw", &format!("{nodes}&watch=1&timeoutSeconds=1&resourceVersion={version}")])?;
    ensure!(!history.contains("\"ERROR\""), "the watch failed: {history}");
    ensure!(!history.contains("\"taints\""), "the node was tainted: {history}");
    eprintln!("  {RESTARTS} restarts: no taint, and {} connections stayed open", connections.len());
    Ok(())
}

fn outages(cluster: &mut Cluster, client: &Client) -> Result<()> {
    // The masters remove a silent node's pods from Services, so this connects inside the pod.
    let pod = shop::ready_pod(client, &["echo"], TIMEOUT)?;
    let pid = containers::pids(&pod, "nc")?.pop_first().context("the pod has no process")?;
    let connection = inside(Path::new(&format!("/proc/{pid}/ns/net")), || Ok(TcpStream::connect("127.0.0.1:7000")?))?;
    let mut sent = 0;
    let mut load = |duration: Duration| -> Result<()> {
        let started = Instant::now();
        let minimum = sent + REQUESTS_PER_OUTAGE;
        while sent < minimum || started.elapsed() < duration {
            request(&connection, &mut sent)?;
            std::thread::sleep(Duration::from_micros(500));
        }
        Ok(())
    };
    cluster.workers[0].process()?.freeze()?;
    let frozen = load(Duration::ZERO).context("with a frozen agent");
    cluster.workers[0].kill()?;
    let downtime = Duration::from_secs(if is_release_check() { 300 } else { 1 });
    let down = frozen.and_then(|()| load(downtime).context("without an agent"));
    cluster.restart_worker(0)?;
    down.and_then(|()| load(Duration::ZERO).context("while the agent starts"))?;

    let lines = 2 * REQUESTS_PER_OUTAGE;
    wait::until("the last requests to be in the log, in order", TIMEOUT, || {
        let log = client.run(&["logs", "echo", &format!("--tail={lines}")])?;
        ensure!(log == (sent - lines..sent).map(line).collect::<String>(), "the log differs");
        Ok(())
    })?;
    let uid = pod["metadata"]["uid"].as_str().context("the pod has no UID")?;
    let files = std::fs::read_dir(cluster.workers[0].directory().join(format!("logs/default_echo_{uid}/echo")))?;
    let size: u64 = files.map(|file| Ok(file?.metadata()?.len())).sum::<Result<_>>()?;
    eprintln!("  {sent} requests of {REQUEST_BYTES} bytes, {downtime:?} without an agent; the log has {size} bytes");
    ensure!(size <= MAX_LOG_BYTES, "the log was not rotated");
    Ok(())
}

fn line(number: usize) -> String {
    format!("{number:0width$}\n", width = REQUEST_BYTES - 1)
}

fn request(mut connection: &TcpStream, sent: &mut usize) -> Result<()> {
    connection.set_read_timeout(Some(TIMEOUT / 3))?;
    connection.write_all(line(*sent).as_bytes())?;
    connection.read_exact(&mut [0; REQUEST_BYTES]).with_context(|| format!("no response to request {sent}"))?;
    *sent += 1;
    Ok(())
}
