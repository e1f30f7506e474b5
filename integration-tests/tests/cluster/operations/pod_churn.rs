//! No request fails while pods are replaced by a rolling update, a drain and a scale-down, or while the ingress proxy
//! is replaced. `cargo xtask churn` runs this for longer and with more clients.

use anyhow::Result;
use xebec_integration_tests::churn::{self, ChurnConfig};
use xebec_integration_tests::cluster::Cluster;

const CHURN: ChurnConfig = ChurnConfig { updates: 2, drains: 1, scale_downs: 1, proxies: 1, rate: 100, busy: 0 };

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let table = churn::run(cluster, &CHURN, &|_| ())?;
    eprint!("{table}");
    table.verdict()
}
