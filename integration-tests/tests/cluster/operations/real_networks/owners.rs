//! The steps in which the cluster or its address could get a second owner, or none.

use std::fs;

use anyhow::{Result, ensure};
use xebec_integration_tests::cluster::{Cluster, Master, START_TIMEOUT};
use xebec_integration_tests::command::run_line;
use xebec_integration_tests::wait;

use super::masters::wait_until_whole;
use super::{api_url, expect_refusal, log};

/// It is told of no API address, and its link comes up late.
pub(super) fn reinstall_first_master(cluster: &mut Cluster) -> Result<()> {
    cluster.masters[0].kill()?;
    let mut reinstalled = Master::new(&cluster.plan, 1);
    let directory = reinstalled.directory().to_owned();
    fs::rename(&directory, directory.with_extension("kept"))?;
    reinstalled.cable.unplug()?;
    reinstalled.start(cluster.binary(), None, None)?;
    wait::until("a warning with the remedy", START_TIMEOUT, || {
        ensure!(log(&reinstalled)?.contains("--force-cluster-init"));
        Ok(())
    })?;
    reinstalled.cable.plug()?;
    expect_refusal(&mut reinstalled, "dials this one's Raft port")?;
    // This fails unless the refused start has left nothing.
    fs::rename(directory.with_extension("kept"), &directory)?;
    cluster.restart_master(0)?;
    wait_until_whole(cluster)
}

pub(super) fn contest_api_address(cluster: &mut Cluster) -> Result<()> {
    let stranger = cluster.plan.worker(3);
    cluster.masters[1].kill()?;
    cluster.masters[1].set_flag("--api-address", Some(&stranger.address.to_string()));
    cluster.restart_master(1)?;
    cluster.masters[1].set_flag("--api-address", None);
    wait_for_event(cluster, &format!("ignores its --api-address {}", stranger.address))?;
    let address = cluster.plan.api_address();
    run_line(&format!("ip -n {} address add {address}/32 dev eth0", stranger.namespace))?;
    wait_for_event(cluster, &format!("also answers for --api-address {address}"))?;
    run_line(&format!("ip -n {} address delete {address}/32 dev eth0", stranger.namespace))?;
    wait_until_whole(cluster)
}

pub(super) fn hand_over_address(cluster: &mut Cluster) -> Result<()> {
    let listen = format!("{}:6443", cluster.masters[2].host.address);
    restart_third(cluster, &listen)?;
    wait::until("m3 to make way", START_TIMEOUT, || {
        // The command fails if m3 is quicker than its answer.
        cluster.client().run(&["cluster", "transfer-leader", "m3"]).ok();
        ensure!(log(&cluster.masters[2])?.contains("transferring leadership to a master that can hold"));
        Ok(())
    })?;
    wait::until("another master to hold the address", START_TIMEOUT, || {
        ensure!(cluster.leader()? != 2);
        cluster.client().run(&["--server", &api_url(cluster), "get", "nodes"])
    })?;
    restart_third(cluster, "0.0.0.0:6443")
}

fn restart_third(cluster: &mut Cluster, listen: &str) -> Result<()> {
    cluster.masters[2].kill()?;
    cluster.masters[2].set_flag("--listen", Some(listen));
    cluster.restart_master(2)?;
    wait_until_whole(cluster)
}

fn wait_for_event(cluster: &Cluster, text: &str) -> Result<()> {
    wait::until(text, START_TIMEOUT, || {
        let events = cluster.client().run(&["--server", &cluster.masters[0].api(), "get", "events", "-A"])?;
        ensure!(events.contains(text), "{events}");
        Ok(())
    })
}
