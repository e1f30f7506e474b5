//! `cargo xtask programs`: what people deploy, built from its published modules and tried on a cluster of this machine.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use xebec_integration_tests::artifacts::Profile;
use xebec_integration_tests::programs::{self, Programs};

use crate::setup;
use crate::up::progress::Progress;
use crate::up::signals::Signals;

#[derive(Args)]
pub(crate) struct Options {
    /// Only these; all, if none is named
    #[arg(value_name = "NAME", value_parser = PossibleValuesParser::new(programs::names()))]
    names: Vec<String>,
    /// This program instead of one that is built
    #[arg(long, value_name = "FILE")]
    xebec: Option<PathBuf>,
    /// Do not ask before packages are installed
    #[arg(long)]
    yes: bool,
}

/// Builds, starts a cluster, and installs one after the other. One that does not do its work is an error.
pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    setup::run(options.yes)?;
    let progress = Progress::start();
    let say = |what: &str| progress.step(what);
    let programs = Programs::build(&options.names, &say)?;
    let xebec = crate::xebec(options.xebec.as_deref(), Profile::Release)?;
    let _signals = Signals::catch()?;
    programs.on_a_cluster(xebec, &say)
}
