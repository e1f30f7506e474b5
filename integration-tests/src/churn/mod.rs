//! Pod churn under load: no request may fail, on any access path.
//!
//! ```text
//!  exposure ─► clients: each access path, new and keep-alive connections ──► table: requests and failures
//!  disruptions: rolling updates, drains, scale-downs, proxy restarts ───────┘
//! ```

mod clients;
mod disruptions;
mod exposure;
mod table;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clients::LoadClients;
use exposure::AccessPathSetup;
pub use table::Table;

use crate::artifacts::Artifacts;
use crate::cluster::Cluster;
use crate::load::cpu_load::CpuLoad;
use crate::{plans, shop};

/// Time for all server pods to become ready.
const SHOP_READY_TIMEOUT: Duration = Duration::from_secs(120);

/// The number of disruptions of each kind, and the load.
#[derive(Clone, Copy, Debug)]
pub struct ChurnConfig {
    /// The number of rolling updates.
    pub updates: usize,
    /// The number of node drains.
    pub drains: usize,
    /// The number of times that most pods are removed by scaling down.
    pub scale_downs: usize,
    /// The number of Ingress proxy restarts.
    pub proxies: usize,
    /// Requests per second, over all access paths.
    pub rate: u32,
    /// Busy processes per core, as background CPU load.
    pub busy: usize,
}

/// Runs the churn test against the sample shop, which must be deployed, and restores the shop afterwards. Reports
/// progress through `log`.
pub fn run(cluster: &mut Cluster, config: &ChurnConfig, log: &dyn Fn(&str)) -> Result<Table> {
    let exposure = AccessPathSetup::new(cluster)?;
    let result = run_under_load(cluster, config, &exposure, log);
    let cleanup = exposure.close().and_then(|()| shop::wait_until_ready(&cluster.client(), SHOP_READY_TIMEOUT));
    result?.with_cleanup_result(cleanup)
}

fn run_under_load(
    cluster: &mut Cluster,
    config: &ChurnConfig,
    exposure: &AccessPathSetup,
    log: &dyn Fn(&str),
) -> Result<Table> {
    let addresses = exposure.open()?;
    let cpu_load = CpuLoad::start(config.busy)?;
    let clients = LoadClients::start(&addresses, config.rate);
    let (history, error) = disruptions::run_all(cluster, config, &clients, log);
    let results = clients.stop()?;
    drop(cpu_load);
    Ok(Table::new(&results, &history, error))
}

/// Runs the churn test on a new cluster of these binaries.
pub fn run_on_new_cluster(
    xebec: PathBuf,
    server_binary: PathBuf,
    config: &ChurnConfig,
    log: &dyn Fn(&str),
) -> Result<()> {
    let mut cluster = Cluster::prepare(plans::churn(), Artifacts { xebec, till: Some(server_binary) })?;
    let exposure = start_cluster_and_deploy_shop(&mut cluster, log).and_then(|()| AccessPathSetup::new(&cluster));
    let result = exposure.and_then(|exposure| run_under_load(&mut cluster, config, &exposure, log));
    cluster.save_logs_and_stop(log);
    let table = result?;
    log(&format!("client results:\n{table}"));
    table.verdict()
}

fn start_cluster_and_deploy_shop(cluster: &mut Cluster, log: &dyn Fn(&str)) -> Result<()> {
    log("starting three masters and two workers");
    cluster.add_all()?;
    let client = cluster.client();
    shop::deploy(&client)?;
    shop::wait_until_ready(&client, SHOP_READY_TIMEOUT)
}
