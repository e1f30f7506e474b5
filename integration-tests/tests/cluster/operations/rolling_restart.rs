//! Restarts each process in turn, as in an upgrade but with the same version. `cargo xtask upgrade` does this with a
//! different version.

use anyhow::Result;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::shop;
use xebec_integration_tests::upgrade::{LABEL, UpgradeOrder, UpgradeStep, order, roll};

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let binary = cluster.binary().to_owned();
    let step = |part| UpgradeStep { part, becomes: "the same version".to_owned(), program: binary.clone() };
    let parts = order(UpgradeOrder::MastersFirst, cluster.masters.len(), cluster.workers.len());
    let steps: Vec<UpgradeStep> = parts.into_iter().map(step).collect();
    let table = roll(cluster, &steps, &|_| ())?;
    eprint!("{table}");
    table.verdict()?;
    cluster.client().run(&["delete", "configmaps", "-n", shop::NAMESPACE, "-l", LABEL]).map(drop)
}
