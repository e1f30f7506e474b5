//! Kills the leader with SIGKILL during writes. Writes resume within two seconds, no acknowledged write is lost, and no
//! request to the shop (the sample application) fails.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{shop, wait};

/// The longest allowed gap between acknowledged writes.
const MAX_WRITE_GAP: Duration = Duration::from_secs(2);
const WRITES_BEFORE: usize = 10;
const WRITES_AFTER: usize = 10;
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The object name and time of each acknowledged write.
type Acknowledged = Arc<std::sync::Mutex<Vec<(String, Instant)>>>;

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let leader = cluster.leader()?;
    let survivor = cluster.client_of(
        u8::try_from((leader + 1) % cluster.masters.len() + 1).context("the master number does not fit in a u8")?,
    );
    let stop = Arc::new(AtomicBool::new(false));
    let acknowledged = Acknowledged::default();
    let writer = spawn_writer(survivor.clone(), Arc::clone(&acknowledged), Arc::clone(&stop));
    let http_client = spawn_http_client(cluster.workers[0].host.address, Arc::clone(&stop));
    let result = kill_leader_during_writes(cluster, leader, &acknowledged);
    stop.store(true, Ordering::Relaxed);
    let failures = http_client.join().map_err(|_| anyhow!("the HTTP client thread panicked"))?;
    writer.join().map_err(|_| anyhow!("the writer panicked"))?;
    result?;
    ensure!(failures.is_empty(), "{} requests failed; the first error: {}", failures.len(), failures[0]);
    check(&survivor, &acknowledged)?;
    cluster.restart_master(leader)?;
    cluster.wait_until_all_masters_serve()
}

fn kill_leader_during_writes(cluster: &mut Cluster, leader: usize, acknowledged: &Acknowledged) -> Result<()> {
    wait_for(acknowledged, WRITES_BEFORE)?;
    cluster.masters[leader].kill()?;
    let so_far = count(acknowledged)?;
    wait_for(acknowledged, so_far + WRITES_AFTER)
}

fn count(acknowledged: &Acknowledged) -> Result<usize> {
    acknowledged.lock().map(|writes| writes.len()).map_err(|_| anyhow!("the writer panicked"))
}

fn wait_for(acknowledged: &Acknowledged, wanted: usize) -> Result<()> {
    wait::until("writes to be acknowledged", WAIT_TIMEOUT, || {
        let so_far = count(acknowledged)?;
        ensure!(so_far >= wanted, "{so_far} of {wanted}");
        Ok(())
    })
}

/// Creates small objects sequentially, as fast as they are acknowledged. A failed request does not count as
/// acknowledged.
fn spawn_writer(client: Client, acknowledged: Acknowledged, stop: Arc<AtomicBool>) -> JoinHandle<()> {
    std::thread::spawn(move || {
        let mut number = 0;
        while !stop.load(Ordering::Relaxed) {
            number += 1;
            let name = format!("write-{number}");
            let manifest = format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, namespace: shop, labels: {{of: leader-test}}}}\n"
            );
            let response = client.try_run_with_input(&["create", "-f", "-", "--request-timeout", "1s"], &manifest);
            if response.is_ok_and(|response| response.code == 0)
                && let Ok(mut writes) = acknowledged.lock()
            {
                writes.push((name, Instant::now()));
            }
        }
    })
}

/// Fetches the shop's page repeatedly and returns the errors.
pub(crate) fn spawn_http_client(node_address: IpAddr, stop: Arc<AtomicBool>) -> JoinHandle<Vec<String>> {
    std::thread::spawn(move || {
        let mut failures = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            failures.extend(shop::get_via_node_port(node_address).err().map(|error| format!("{error:#}")));
            std::thread::park_timeout(Duration::from_millis(20));
        }
        failures
    })
}

fn check(client: &Client, acknowledged: &Acknowledged) -> Result<()> {
    let writes = acknowledged.lock().map_err(|_| anyhow!("the writer panicked"))?;
    let longest = writes.windows(2).map(|pair| pair[1].1 - pair[0].1).max().unwrap_or_default();
    let stored = client.list(&["configmaps", "-n", shop::NAMESPACE, "-l", "of=leader-test"])?;
    let is_stored = |name: &str| stored.iter().any(|object| object["metadata"]["name"] == name);
    let lost: Vec<_> = writes.iter().filter(|(name, _)| !is_stored(name)).map(|(name, _)| name).collect();
    ensure!(lost.is_empty(), "acknowledged writes were lost: {lost:?}");
    ensure!(longest <= MAX_WRITE_GAP, "{longest:?} passed without a write");
    eprintln!("  {} writes, none lost; longest gap between writes: {longest:?}", writes.len());
    client.run(&["delete", "configmaps", "-n", shop::NAMESPACE, "-l", "of=leader-test"]).map(drop)
}
