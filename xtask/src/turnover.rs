//! `cargo xtask turnover`: pods are replaced while people visit them by every way there is, and no request may fail.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Args;
use xebec_integration_tests::artifacts;
use xebec_integration_tests::turnover::{self, Turnover};

use crate::setup;
use crate::up::progress::Progress;
use crate::up::signals::Signals;

#[derive(Args)]
pub(crate) struct Options {
    /// Rolling updates
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    updates: usize,
    /// Nodes that are drained
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    drains: usize,
    /// Times that most pods go
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    scale_downs: usize,
    /// Times that the proxy for Ingresses is replaced
    #[arg(long, value_name = "COUNT", default_value_t = 5)]
    proxies: usize,
    /// Requests a second
    #[arg(long, value_name = "COUNT", default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rate: u32,
    /// Busy processes beside it, for each core
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    busy: usize,
    /// Build for speed; takes longer
    #[arg(long)]
    release: bool,
    /// This program instead of one that is built
    #[arg(long, value_name = "FILE")]
    xebec: Option<PathBuf>,
    /// Do not ask before packages are installed
    #[arg(long)]
    yes: bool,
}

/// Plays it on a cluster of its own, and says what visitors saw. A request that failed is an error.
pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    setup::run(options.yes)?;
    let progress = Progress::start();
    let profile = crate::profile(options.release);
    let (xebec, till) = (crate::xebec(options.xebec.as_deref(), profile)?, artifacts::till(profile)?);
    let _signals = Signals::catch()?;
    let Options { updates, drains, scale_downs, proxies, rate, busy, .. } = *options;
    let turnover = Turnover { updates, drains, scale_downs, proxies, rate, busy };
    turnover::on_a_cluster(xebec, till, &turnover, &|what| progress.step(what))?;
    progress.step("no request failed");
    Ok(())
}
