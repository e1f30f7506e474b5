//! `cargo xtask sim`: runs cluster simulations for longer than CI does, or replays one seed.

use anyhow::{Context, Result};
use clap::Args;

use crate::cargo;
use crate::cargo::Report;

/// These tests use a separate target directory, because only they are built with `tokio_unstable`, which turmoil needs
/// to seed the scheduler.
const TESTS: [&str; 8] = ["test", "--package", "xebec-sim", "--test", "sim", "--target-dir", "target/sim", "--"];
const SEEDED_TOKIO: (&str, &str) = ("RUSTFLAGS", "--cfg tokio_unstable");

/// Selects the seeds and the duration.
#[derive(Args)]
pub(crate) struct Arguments {
    /// Duration in seconds; a seed that has started runs to completion
    #[arg(long, value_name = "S", default_value_t = 60)]
    seconds: u64,
    /// First seed; consecutive seeds follow
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    from: u64,
    /// Run only this seed and print its full trace
    #[arg(long, conflicts_with_all = ["seconds", "from"])]
    seed: Option<u64>,
}

/// Runs the simulation. It is a test binary, so it is configured through environment variables.
pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let (test, variables) = match arguments.seed {
        Some(seed) => ("one_seed", vec![("XEBEC_SIM_SEED", seed)]),
        None => ("seeds", vec![("XEBEC_SIM_SECONDS", arguments.seconds), ("XEBEC_SIM_FROM", arguments.from)]),
    };
    let variables: Vec<(&str, String)> = variables.into_iter().map(|(name, value)| (name, value.to_string())).collect();
    let variables: Vec<_> =
        variables.iter().map(|(name, value)| (*name, value.as_str())).chain([SEEDED_TOKIO]).collect();
    let cargo_arguments = [TESTS.as_slice(), &["--exact", test, "--include-ignored", "--nocapture"]].concat();
    cargo::filtered_test_step("simulation", &cargo_arguments, &variables).map(drop)
}

/// Builds the tests with the CPU time that other processes leave. The calling thread keeps the lowest priority.
pub(crate) fn build_when_idle() -> Result<()> {
    rustix::process::nice(19).context("lower the thread's priority")?;
    cargo::step_with_env("build simulation", &[&["test", "--no-run"], &TESTS[1..]].concat(), &[SEEDED_TOKIO])
}

/// Runs all tests of the simulation.
pub(crate) fn tests() -> Result<Report> {
    cargo::concurrent_test_step("simulation", &TESTS, &[SEEDED_TOKIO])
}
