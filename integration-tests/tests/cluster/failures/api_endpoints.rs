//! The Service `default/kubernetes` leads only to masters that serve: no connection fails during a graceful restart, and
//! none later than 5 s after a master's death.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use xebec_integration_tests::cluster::{Cluster, START_TIMEOUT};
use xebec_integration_tests::{hosts, wait};

const SERVICE: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::new(10, 43, 0, 1), 443));
const MAX_OUTAGE: Duration = Duration::from_secs(5);
/// How long a dead master stays dead.
const OBSERVATION: Duration = Duration::from_secs(7);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const CONNECT_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let binary = cluster.binary().to_owned();
    wait_until_all_are_ready(cluster)?;
    for (role, offset) in [("leader", 0), ("follower", 1)] {
        let index = (cluster.leader()? + offset) % cluster.masters.len();
        let failure = last_failure_during(cluster, |cluster| {
            cluster.replace_master_binary(index, &binary)?;
            wait_until_all_are_ready(cluster)
        })?;
        ensure!(failure.is_none(), "a connection failed {failure:?} into the restart of a {role}");
        power_off(cluster, (cluster.leader()? + offset) % cluster.masters.len(), role)?;
    }
    Ok(())
}

fn power_off(cluster: &mut Cluster, index: usize, role: &str) -> Result<()> {
    let failure = last_failure_during(cluster, |cluster| {
        cluster.masters[index].cable.unplug()?;
        cluster.masters[index].kill()?;
        std::thread::sleep(OBSERVATION);
        Ok(())
    });
    cluster.masters[index].cable.plug()?;
    cluster.restart_master(index)?;
    wait_until_all_are_ready(cluster)?;
    let outage = failure?.unwrap_or_default();
    eprintln!("  the last connection failed {outage:.1?} after the death of a {role}");
    ensure!(outage < MAX_OUTAGE, "a connection failed {outage:?} after the death of a {role}");
    Ok(())
}

fn wait_until_all_are_ready(cluster: &mut Cluster) -> Result<()> {
    cluster.wait_until_all_masters_serve()?;
    wait::until("all masters to be ready endpoints", START_TIMEOUT, || {
        let subset = cluster.client().get(&["endpoints", "kubernetes"])?["subsets"][0].take();
        ensure!(subset["addresses"].as_array().map(Vec::len) == Some(cluster.masters.len()), "{subset}");
        Ok(())
    })
}

/// Connects from every worker while `fault` runs. Returns when the last failed connection was started.
fn last_failure_during(
    cluster: &mut Cluster,
    fault: impl FnOnce(&mut Cluster) -> Result<()>,
) -> Result<Option<Duration>> {
    let workers: Vec<PathBuf> = cluster.workers.iter().map(|worker| worker.host.namespace_path()).collect();
    let is_done = AtomicBool::new(false);
    let started = Instant::now();
    let connect = || Ok(connect_until(&is_done, started));
    std::thread::scope(|scope| {
        let clients: Vec<_> =
            workers.iter().map(|worker| scope.spawn(move || hosts::inside(worker, connect))).collect();
        let result = fault(cluster);
        is_done.store(true, Ordering::Relaxed);
        let mut last = None;
        for client in clients {
            last = last.max(client.join().map_err(|_| anyhow!("a client panicked"))??);
        }
        result.map(|()| last)
    })
}

fn connect_until(is_done: &AtomicBool, started: Instant) -> Option<Duration> {
    let mut last_failure = None;
    while !is_done.load(Ordering::Relaxed) {
        let at = started.elapsed();
        if TcpStream::connect_timeout(&SERVICE, CONNECT_TIMEOUT).is_err() {
            last_failure = Some(at);
        }
        std::thread::sleep(CONNECT_INTERVAL);
    }
    last_failure
}
