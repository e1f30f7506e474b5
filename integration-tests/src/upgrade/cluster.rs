//! Upgrades a cluster to another version, and optionally rolls it back.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};

use super::order::{UpgradeOrder, order};
use super::roll::{UpgradeStep, roll};
use crate::artifacts::Artifacts;
use crate::binaries::releases::Release;
use crate::cluster::Cluster;
use crate::{plans, shop};

/// Time for all server pods to become ready.
const SHOP_READY_TIMEOUT: Duration = Duration::from_secs(120);

/// The versions and the order of an upgrade test.
#[derive(Clone, Debug)]
pub struct UpgradePlan {
    /// The initial version.
    pub from: Release,
    /// The target version.
    pub to: Release,
    /// Whether masters or agents are replaced first.
    pub order: UpgradeOrder,
    /// Whether to roll back afterwards, in reverse order.
    pub back: bool,
}

impl UpgradePlan {
    fn steps(&self, masters: usize, workers: usize) -> Vec<UpgradeStep> {
        let processes = order(self.order, masters, workers);
        let step = |process, release: &Release| UpgradeStep {
            part: process,
            becomes: release.name.clone(),
            program: release.program.clone(),
        };
        let forward = processes.iter().map(|process| step(*process, &self.to));
        let rollback = processes.iter().rev().filter(|_| self.back).map(|process| step(*process, &self.from));
        forward.chain(rollback).collect()
    }
}

/// Starts a cluster with the sample shop, runs the upgrade, and stops the cluster. Reports progress through `log`. A
/// violated invariant is an error.
pub fn run_on_new_cluster(upgrade: &UpgradePlan, server_binary: PathBuf, log: &dyn Fn(&str)) -> Result<()> {
    let artifacts = Artifacts { xebec: upgrade.from.program.clone(), till: Some(server_binary) };
    let mut cluster = Cluster::prepare(plans::upgrade(), artifacts)?;
    let result = run_upgrade(&mut cluster, upgrade, log);
    cluster.save_logs_and_stop(log);
    result
}

fn run_upgrade(cluster: &mut Cluster, upgrade: &UpgradePlan, log: &dyn Fn(&str)) -> Result<()> {
    log(&format!("starting three masters and two workers at version {}", upgrade.from.name));
    cluster.add_all()?;
    let client = cluster.client();
    shop::deploy(&client)?;
    shop::wait_until_ready(&client, SHOP_READY_TIMEOUT)?;
    let steps = upgrade.steps(cluster.masters.len(), cluster.workers.len());
    let table = roll(cluster, &steps, log)?;
    log(&format!("client results:\n{table}"));
    table.verdict()?;
    log("deleting the server pods that earlier agents started, and waiting for replacements");
    let delete_pods = ["delete", "pods", "-n", shop::NAMESPACE, "-l", "app=till"];
    client.run(&delete_pods).context("stop containers that an earlier agent started")?;
    shop::wait_until_ready(&client, SHOP_READY_TIMEOUT).context("replace containers that an earlier agent started")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollback_reverses_upgrade_order() {
        let release = |name: &str| Release { name: name.to_owned(), program: PathBuf::from(name) };
        let mut upgrade =
            UpgradePlan { from: release("old"), to: release("new"), order: UpgradeOrder::MastersFirst, back: true };
        let describe = |upgrade: &UpgradePlan| -> Vec<String> {
            upgrade.steps(1, 1).iter().map(|step| format!("{} {}", step.part, step.program.display())).collect()
        };
        assert_eq!(describe(&upgrade), ["m1 new", "w1 new", "w1 old", "m1 old"]);
        upgrade.back = false;
        assert_eq!(describe(&upgrade), ["m1 new", "w1 new"]);
    }
}
