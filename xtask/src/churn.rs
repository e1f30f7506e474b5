//! `cargo xtask churn`: replaces pods while clients send requests to them over every available path. No request may
//! fail.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use xebec_integration_tests::artifacts;
use xebec_integration_tests::churn::{self, ChurnConfig};
use xebec_integration_tests::machine::Need;

use crate::setup;
use crate::up::progress::Progress;
use crate::up::signals::Signals;

#[derive(Args)]
pub(crate) struct Options {
    /// Number of rolling updates
    #[arg(long, value_name = "COUNT", default_value_t = 50)]
    updates: usize,
    /// Number of node drains
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    drains: usize,
    /// Number of scale-downs that remove most pods
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    scale_downs: usize,
    /// Number of times to replace the ingress proxy
    #[arg(long, value_name = "COUNT", default_value_t = 5)]
    proxies: usize,
    /// Requests per second
    #[arg(long, value_name = "COUNT", default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rate: u32,
    /// Number of CPU-bound background processes per core
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    busy: usize,
    /// Use an optimized build, which takes longer to compile
    #[arg(long)]
    release: bool,
    /// Use this xebec binary instead of building one
    #[arg(long, value_name = "FILE")]
    xebec: Option<PathBuf>,
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
}

/// Runs the churn test on a dedicated cluster and reports what clients observed. Any failed request is an error.
pub(crate) fn run(options: &Options) -> Result<()> {
    setup::require(Need::Mounts)?;
    setup::run(options.yes)?;
    let progress = Progress::start();
    let profile = crate::profile(options.release);
    let (xebec, till) = (crate::xebec(options.xebec.as_deref(), profile)?, artifacts::till(profile)?);
    let _signals = Signals::catch()?;
    let Options { updates, drains, scale_downs, proxies, rate, busy, .. } = *options;
    let churn_config = ChurnConfig { updates, drains, scale_downs, proxies, rate, busy };
    churn::run_on_new_cluster(xebec, till, &churn_config, &|description| progress.step(description))?;
    progress.step("no request failed");
    Ok(())
}
