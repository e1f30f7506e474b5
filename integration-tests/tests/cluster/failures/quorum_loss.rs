//! Kills two of three masters. The third still serves stale reads and promptly rejects all other requests. After the
//! two restart, all three have the same data.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{shop, wait};

/// The time within which a consistent read must be rejected, including CLI startup.
const MAX_REJECTION_TIME: Duration = Duration::from_secs(5);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let survivor = cluster.leader()?;
    let client = cluster.client_of(u8::try_from(survivor + 1).context("the master number does not fit in a u8")?);
    let others: Vec<usize> = (0..cluster.masters.len()).filter(|index| *index != survivor).collect();
    for index in &others {
        cluster.masters[*index].kill()?;
    }
    let result = read_without_quorum(&client);
    for index in others {
        cluster.restart_master(index)?;
    }
    cluster.wait_until_all_masters_serve()?;
    result?;
    wait_for_equal_hashes(&client)
}

fn read_without_quorum(client: &Client) -> Result<()> {
    let start = Instant::now();
    let rejected = client.try_run(&["get", "pods", "-n", shop::NAMESPACE, "--request-timeout=3s"])?;
    ensure!(rejected.code != 0, "a consistent read succeeded without a quorum: {}", rejected.output);
    ensure!(rejected.errors.contains("no majority"), "the error does not state the cause: {}", rejected.errors);
    ensure!(start.elapsed() < MAX_REJECTION_TIME, "the read was rejected only after {:?}", start.elapsed());
    let stale = client.run(&["get", "pods", "-n", shop::NAMESPACE, "--stale"])?;
    ensure!(stale.contains("till"), "the pods are not shown: {stale}");
    let hash_check = client.try_run(&["cluster", "hash-check"])?;
    ensure!(hash_check.code != 0, "hash-check succeeded without a quorum: {}", hash_check.output);
    Ok(())
}

/// Masters that have just started may lag briefly.
fn wait_for_equal_hashes(client: &Client) -> Result<()> {
    wait::until("all masters to be compared", CATCH_UP_TIMEOUT, || {
        let compared = client.run(&["cluster", "hash-check"])?;
        ensure!(compared.matches("equal").count() == 3, "{compared}");
        Ok(())
    })
}
