//! `cargo xtask upgrade`: upgrades a cluster under load from an earlier version, and optionally rolls it back.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, ValueEnum};
use xebec_integration_tests::artifacts;
use xebec_integration_tests::binaries::releases;
use xebec_integration_tests::binaries::releases::Release;
use xebec_integration_tests::machine::Need;
use xebec_integration_tests::upgrade::{self, UpgradeOrder, UpgradePlan};

use crate::setup;
use crate::up::progress::Progress;
use crate::up::signals::Signals;

#[derive(Args)]
pub(crate) struct Options {
    /// Version to start from: a commit, tag or branch
    #[arg(long, value_name = "REVISION")]
    from: String,
    /// Version to upgrade to [default: the working tree]
    #[arg(long, value_name = "REVISION")]
    to: Option<String>,
    /// Upgrade to this binary instead of building one
    #[arg(long, value_name = "FILE", conflicts_with = "to")]
    xebec: Option<PathBuf>,
    /// Which components to upgrade first
    #[arg(long, value_enum, default_value_t = UpgradeFirst::Masters)]
    order: UpgradeFirst,
    /// Then roll back, in reverse order
    #[arg(long)]
    back: bool,
    /// Use an optimized build, which takes longer to compile
    #[arg(long)]
    release: bool,
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum UpgradeFirst {
    Masters,
    Agents,
}

/// Builds both versions, upgrades a cluster under load, and reports what clients observed. A violated guarantee is an
/// error.
pub(crate) fn run(options: &Options) -> Result<()> {
    setup::require(Need::Mounts)?;
    setup::run(options.yes)?;
    setup::install(&setup::EARLIER_RELEASE_PACKAGES, options.yes)?;
    let progress = Progress::start();
    let profile = crate::profile(options.release);
    let build = |revision: &str| {
        progress.step(&format!("building {revision}, unless it is cached"));
        releases::build(revision, profile)
    };
    let from = build(&options.from)?;
    let to = match &options.to {
        Some(revision) => build(revision)?,
        None => {
            progress.step("building the working tree");
            Release { name: "current".to_owned(), program: crate::xebec(options.xebec.as_deref(), profile)? }
        }
    };
    let order = match options.order {
        UpgradeFirst::Masters => UpgradeOrder::MastersFirst,
        UpgradeFirst::Agents => UpgradeOrder::AgentsFirst,
    };
    let till = artifacts::till(profile)?;
    let _signals = Signals::catch()?;
    upgrade::run_on_new_cluster(&UpgradePlan { from, to, order, back: options.back }, till, &|description| {
        progress.step(description)
    })?;
    progress.step("no data was lost and no client was disrupted");
    Ok(())
}
