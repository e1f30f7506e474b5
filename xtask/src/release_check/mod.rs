//! `cargo xtask release-check`: runs all long tests against the packaged binary.
//!
//! Results are stored under the package's checksum. A repeated run skips the steps that this package has passed; a
//! different package starts from the beginning.

mod results;
mod steps;

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Args;
use xebec_integration_tests::artifacts::{without_cargo_env, workspace};
use xebec_integration_tests::command;
use xebec_integration_tests::machine::Need;

use crate::checksum::sha256;
use crate::up::progress::Progress;
use crate::{package, setup};
use results::{Outcome, Results};
use steps::CheckStep;

#[derive(Args)]
pub(crate) struct Options {
    /// Run only the steps whose names start with one of these prefixes; the table still shows all steps
    #[arg(value_name = "STEP")]
    only: Vec<String>,
    /// The Debian package to check [default: built as by `cargo xtask package --this-architecture`]
    #[arg(long, value_name = "FILE")]
    package: Option<PathBuf>,
    /// Also rerun the steps that have already passed
    #[arg(long)]
    again: bool,
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
}

/// Runs the pending steps and prints the table. It succeeds only if the selected steps have passed.
pub(crate) fn run(options: &Options) -> Result<()> {
    setup::require(Need::Mounts)?;
    let steps = steps::all(&steps::releases()?);
    let selected = steps::select(&steps, &options.only)?;
    // Install everything now: the steps write to log files, where a prompt would go unseen.
    setup::for_release_check(options.yes)?;
    let package = match &options.package {
        Some(package) => package.canonicalize().with_context(|| format!("find {}", package.display()))?,
        None => package::host::package(options.yes)?,
    };
    let bytes = std::fs::read(&package).with_context(|| format!("read {}", package.display()))?;
    let directory = workspace().join("target/release-check").join(&sha256(&bytes)[..12]);
    let binary = unpack(&package, &directory)?;
    let results = Results::new(&directory);
    let progress = Progress::start();
    for step in selected.iter().filter(|step| options.again || !results.has_passed(&step.name)) {
        let log = directory.join(format!("{}.log", step.name));
        progress.step(&format!("{}, with output in {}", step.name, log.display()));
        // An interrupted step must not keep an earlier result.
        results.clear(&step.name)?;
        results.record(&step.name, execute(step, &package, &binary, &log)?)?;
    }
    let rows: Vec<_> = steps.iter().map(|step| (step.name.as_str(), results.get(&step.name))).collect();
    write!(std::io::stdout(), "{}\n{}", package.display(), results::table(&rows)).context("print the table")?;
    let failed: Vec<&str> =
        selected.iter().map(|step| step.name.as_str()).filter(|name| !results.has_passed(name)).collect();
    ensure!(failed.is_empty(), "failed: {}; the logs are in {}", failed.join(", "), directory.display());
    Ok(())
}

/// Extracts the package and returns the path of its binary.
fn unpack(package: &Path, directory: &Path) -> Result<PathBuf> {
    let files = directory.join("files");
    if !files.exists() {
        let partial = directory.join("files.partial");
        std::fs::create_dir_all(&partial).with_context(|| format!("create {}", partial.display()))?;
        command::run("dpkg-deb", &["--extract", &package.to_string_lossy(), &partial.to_string_lossy()])?;
        std::fs::rename(&partial, &files).with_context(|| format!("create {}", files.display()))?;
    }
    Ok(files.join("usr/bin/xebec"))
}

fn execute(step: &CheckStep, package: &Path, binary: &Path, log: &Path) -> Result<Outcome> {
    let output = File::create(log).with_context(|| format!("create {}", log.display()))?;
    let mut command = step.command(package, binary)?;
    without_cargo_env(&mut command).current_dir(workspace()).stdin(Stdio::null());
    command.stdout(output.try_clone().context("duplicate the log")?).stderr(output);
    let started = Instant::now();
    let status = command.status().with_context(|| format!("start {}", step.name))?;
    Ok(Outcome { passed: status.success(), seconds: started.elapsed().as_secs() })
}
