//! A running cluster gets an `--api-host`, and a worker that can reach nothing else joins through it.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use anyhow::{Result, ensure};
use xebec_integration_tests::cluster::{Cluster, Master, START_TIMEOUT};
use xebec_integration_tests::command::run_line;
use xebec_integration_tests::{hosts, wait};

use super::masters::wait_until_whole;
use super::{STOP_TIMEOUT, run_pod, start_worker};

pub(super) fn join_through(cluster: &mut Cluster) -> Result<()> {
    let host = cluster.plan.worker(1);
    let listener = hosts::inside(&host.namespace_path(), || Ok(TcpListener::bind((host.address, 8443))?))?;
    let address = listener.local_addr()?;
    let masters: Vec<SocketAddr> = cluster.masters.iter().map(Master::api_address).collect();
    let stopper = listener.try_clone()?;
    std::thread::spawn(move || round_robin(&listener, &masters));
    let result = check(cluster, address);
    // Shutting a listener down ends its `accept`.
    TcpStream::from(std::os::fd::OwnedFd::from(stopper)).shutdown(Shutdown::Both)?;
    result
}

fn check(cluster: &mut Cluster, balancer: SocketAddr) -> Result<()> {
    let url = format!("https://{balancer}");
    cluster.masters[2].stop(STOP_TIMEOUT)?;
    cluster.masters[2].set_flag("--api-host", Some(&balancer.to_string()));
    cluster.restart_master(2)?;
    wait::until("another master's kubeconfig to name the load balancer", START_TIMEOUT, || {
        ensure!(std::fs::read_to_string(cluster.kubeconfig())?.contains(&format!("server: {url}")));
        Ok(())
    })?;
    let namespace = cluster.plan.worker(3).namespace;
    for address in cluster.masters.iter().map(|master| master.host.address).chain([cluster.plan.api_address()]) {
        // Packets to this hardware address vanish, as at a firewall.
        run_line(&format!("ip -n {namespace} neighbour replace {address} lladdr 02:00:00:00:00:01 dev eth0"))?;
    }
    cluster.workers.push(start_worker(cluster, 3, url, &cluster.token("agent")?)?);
    wait_until_whole(cluster)?;
    run_pod(cluster, "w3")?;
    for master in &cluster.masters {
        cluster.client().run(&[
            "--server",
            &master.api(),
            "exec",
            "w3",
            "--",
            "nc",
            "-w",
            "5",
            "10.43.0.1",
            "443",
            "-e",
            "true",
        ])?;
    }
    cluster.client().run(&["certificate", "renew", "w3/node"]).map(drop)
}

fn round_robin(listener: &TcpListener, masters: &[SocketAddr]) {
    for (client, master) in listener.incoming().map_while(Result::ok).zip(masters.iter().cycle()) {
        let Ok(master) = TcpStream::connect(master) else { continue };
        for (from, to) in [(&client, &master), (&master, &client)] {
            let (Ok(mut from), Ok(mut to)) = (from.try_clone(), to.try_clone()) else { continue };
            std::thread::spawn(move || {
                to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to)).ok();
                to.shutdown(Shutdown::Both).ok();
            });
        }
    }
}
