//! The steps that concern the masters and their shared address.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, KUBECTL};
use xebec_integration_tests::cluster::{Cluster, Master, START_TIMEOUT};
use xebec_integration_tests::command::run_line;
use xebec_integration_tests::wait;

use super::{api_url, expect_refusal, run_pod, start_worker};

const MAX_OUTAGE: Duration = Duration::from_secs(5);

/// The first master starts last, and no machine reads what another prints.
pub(super) fn bootstrap_unattended(cluster: &mut Cluster) -> Result<()> {
    let tokens: Value = serde_json::from_str(&cluster.client().run(&["token", "generate", "-o", "json"])?)?;
    let token = |name: &str| tokens[name].as_str().context("a token is missing");
    cluster.workers.push(start_worker(cluster, 1, api_url(cluster), token("agent")?)?);
    let [mut first, mut second, mut third] = [1, 2, 3].map(|index| Master::new(&cluster.plan, index));
    second.start(cluster.binary(), Some(first.api()), Some(token("server")?))?;
    third.start(cluster.binary(), Some(api_url(cluster)), Some(token("agent")?))?;
    first.set_variable("XEBEC_TOKEN", token("init")?);
    first.set_variable("XEBEC_API_ADDRESS", &cluster.plan.api_address().to_string());
    first.start(cluster.binary(), None, None)?;
    expect_refusal(&mut third, "this join token is for role agent")?;
    third.start(cluster.binary(), Some(api_url(cluster)), Some(token("server")?))?;
    cluster.masters = vec![first, second, third];
    wait_until_whole(cluster)?;
    run_pod(cluster, "w1")
}

/// Waits until all masters vote and hear every worker.
pub(super) fn wait_until_whole(cluster: &mut Cluster) -> Result<()> {
    wait::until("three voters with a session to each node", START_TIMEOUT, || {
        cluster.check_running()?;
        let status = cluster.status()?;
        let list = |field: &str| status[field].as_array().into_iter().flatten();
        ensure!(
            list("members").filter(|member| member["voter"] == true && member["reachable"] == true).count() == 3,
            "{status}"
        );
        ensure!(list("heardNodes").filter(|master| master["heard"] == cluster.workers.len()).count() == 3, "{status}");
        Ok(())
    })?;
    cluster.wait_until_nodes_are_ready(START_TIMEOUT)
}

pub(super) fn fail_over(cluster: &mut Cluster) -> Result<()> {
    let kubeconfig = cluster.plan.directory().join("unchanged.kubeconfig");
    std::fs::copy(cluster.client_of(2).kubeconfig(), &kubeconfig)?;
    let kubectl = Client::new(&clients::ensure(KUBECTL)?, &kubeconfig);
    let request = ["get", "--raw=/api/v1/namespaces", "--request-timeout=1s"];
    for is_isolated in [false, true] {
        wait::until("kubectl to work", START_TIMEOUT, || kubectl.run(&request))?;
        let leader = cluster.leader()?;
        let started = Instant::now();
        if is_isolated {
            cluster.masters[leader].cable.unplug()?
        } else {
            cluster.masters[leader].kill()?
        }
        wait::until("kubectl to work again", START_TIMEOUT, || kubectl.run(&request))?;
        let outage = started.elapsed();
        eprintln!(
            "  kubectl worked {outage:.1?} after the leader was {}",
            if is_isolated { "isolated" } else { "killed" }
        );
        ensure!(outage < MAX_OUTAGE, "kubectl failed for {outage:?}");
        wait::until("the old leader to lose the address", MAX_OUTAGE, || {
            let addresses = run_line(&format!("ip -n {} address", cluster.masters[leader].host.namespace))?;
            ensure!(!addresses.contains(&format!("{}/32", cluster.plan.api_address())), "{addresses}");
            Ok(())
        })?;
        if is_isolated {
            cluster.masters[leader].cable.plug()?
        } else {
            cluster.restart_master(leader)?
        }
        wait_until_whole(cluster)?;
    }
    cluster.client().run(&["cluster", "transfer-leader"])?;
    wait_until_whole(cluster)
}

/// Follows the guide "Change addresses". The worker finds the masters through its `--server`, without a restart.
pub(super) fn renumber(cluster: &mut Cluster) -> Result<()> {
    cluster.masters[1].kill()?;
    cluster.masters[2].kill()?;
    wait::until("the status to report the loss, although no master holds the address", START_TIMEOUT, || {
        let status = cluster.client_of(1).run(&["cluster", "status"])?;
        ensure!(status.contains("quorum is lost"), "{status}");
        Ok(())
    })?;
    cluster.masters[0].kill()?;
    let [a, b, c] = cluster.plan.subnet;
    for (master, last_byte) in cluster.masters.iter_mut().zip(21..) {
        let new = IpAddr::from([a, b, c, last_byte]);
        run_line(&format!("ip -n {} address flush dev eth0", master.host.namespace))?;
        run_line(&format!("ip -n {} address add {new}/24 dev eth0", master.host.namespace))?;
        master.host.address = new;
        master.set_flag("--advertise-address", Some(&new.to_string()));
        master.set_flag("--token", None);
    }
    // The second master has no --api-address of its own.
    let recovered = &mut cluster.masters[1];
    let flags = [
        format!("--data-dir={}", recovered.directory().display()),
        format!("--advertise-address={}", recovered.host.address),
    ];
    let url = recovered.api();
    recovered.set_flag("--advertise-address", None);
    cluster.client().run(&["cluster", "recover", &flags[0], &flags[1]])?;
    for index in [1, 0, 2] {
        cluster.masters[index].set_flag("--server", Some(&url));
        cluster.restart_master(index)?;
    }
    wait_until_whole(cluster)?;
    cluster.client().run(&["--server", &api_url(cluster), "exec", "w1", "--", "true"]).map(drop)
}
