//! `cargo xtask programs`: builds third-party software from its published modules and tests it on a local cluster.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use clap::builder::PossibleValuesParser;
use xebec_integration_tests::applications;
use xebec_integration_tests::applications::Applications;
use xebec_integration_tests::artifacts::Profile;
use xebec_integration_tests::machine::Need;

use crate::setup;
use crate::up::progress::Progress;
use crate::up::signals::Signals;

#[derive(Args)]
pub(crate) struct Options {
    /// The software to test [default: all]
    #[arg(value_name = "NAME", value_parser = PossibleValuesParser::new(applications::names()))]
    names: Vec<String>,
    /// Use this xebec binary instead of building one
    #[arg(long, value_name = "FILE")]
    xebec: Option<PathBuf>,
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
}

/// Builds the software, starts a cluster, and installs each in turn. Fails if any of them does not work.
pub(crate) fn run(options: &Options) -> Result<()> {
    setup::require(Need::Mounts)?;
    setup::run(options.yes)?;
    let progress = Progress::start();
    let report = |message: &str| progress.step(message);
    let programs = Applications::build(&options.names, &report)?;
    let xebec = crate::xebec(options.xebec.as_deref(), Profile::Release)?;
    let _signals = Signals::catch()?;
    programs.run_on_new_cluster(xebec, &report)
}
