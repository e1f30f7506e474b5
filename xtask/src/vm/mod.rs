//! `cargo xtask vm`: tests the package on a real Debian system, with its kernel, systemd, cgroup v2 and AppArmor.
//!
//! The checks are shell functions in `integration-tests/vm/guest/`, and run inside a virtual machine that has no
//! network card. This module prepares the disks (`disks`), boots the machine once for each group of checks (`machine`),
//! and reads their results (`console`).

mod console;
mod disks;
mod machine;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use console::Boot;
use disks::Disks;
use machine::Machine;
use xebec_integration_tests::artifacts::{Profile, workspace};
use xebec_integration_tests::binaries::releases;
use xebec_integration_tests::wait;

use crate::package::host;
use crate::setup;
use crate::up::progress::Progress;

#[derive(Args, Default)]
pub(crate) struct Options {
    /// The Debian package to test [default: built as by `cargo xtask package --this-architecture`]
    #[arg(long, value_name = "FILE")]
    pub(crate) package: Option<PathBuf>,
    /// The binary of the last release to upgrade from [default: built from the repository's history]
    #[arg(long, value_name = "FILE")]
    pub(crate) from: Option<PathBuf>,
    /// Test only this Debian release, 12 or 13 [default: 12, and 13 if this machine's mirror has it]
    #[arg(long, value_name = "NUMBER")]
    pub(crate) debian: Option<u32>,
    /// Install packages without prompting
    #[arg(long)]
    pub(crate) yes: bool,
}

const EARLIER_RELEASE: &str = crate::exports::BASELINE;
const DEBIAN_RELEASES: [(u32, &str); 2] = [(12, "bookworm"), (13, "trixie")];
/// Timeout for one check or a shutdown. Longer than the timeouts inside the machine, because those fail with
/// diagnostics.
const STEP_TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// Runs all checks on each Debian release.
pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(
        cfg!(target_arch = "x86_64"),
        "this needs an x86-64 host: the virtual machine is x86-64 and uses the host's busybox"
    );
    ensure!(nix::unistd::geteuid().is_root(), "creating the virtual machine's disk needs root");
    let selected = DEBIAN_RELEASES.into_iter().filter(|(number, _)| options.debian.is_none_or(|only| only == *number));
    let selected: Vec<(u32, &str)> = selected.collect();
    ensure!(!selected.is_empty(), "--debian must be 12 or 13");
    setup::install(&setup::VM_PACKAGES, options.yes)?;
    let progress = Progress::start();
    let (package, earlier) = inputs(options, &progress)?;
    let mirror = host::mirror()?;
    for (number, codename) in selected {
        let is_optional = options.debian.is_none() && number == 13;
        if is_optional && let Err(error) = disks::check_mirror(codename, &mirror) {
            progress.step(&format!("NOT TESTED: Debian {number}, because its packages are unavailable: {error:#}"));
            continue;
        }
        let directory = workspace().join(format!("target/vm/debian-{number}"));
        let _lock = lock(&directory)?;
        progress.step(&format!("Debian {number}: creating the disks; the first run takes a few minutes"));
        let disks = Disks::create(&directory, codename, &mirror, &package, &earlier)?;
        for boot in console::boots() {
            progress.step(&format!("Debian {number}: boot `{}`", boot.name));
            let log = directory.join(format!("{}.log", boot.name));
            run_boot(&boot, &disks, &log, &progress)
                .with_context(|| format!("Debian {number} (console log: {})", log.display()))?;
        }
        disks.remove()?;
        progress.step(&format!("Debian {number}: all checks passed"));
    }
    Ok(())
}

/// Returns the package and the binary of the earlier release, building them if necessary.
fn inputs(options: &Options, progress: &Progress) -> Result<(PathBuf, PathBuf)> {
    let package = match &options.package {
        Some(package) => package.clone(),
        None => host::package(options.yes)?,
    };
    let earlier = match &options.from {
        Some(binary) => binary.clone(),
        None => {
            progress.step(&format!("building {EARLIER_RELEASE}, unless it is cached"));
            releases::build(EARLIER_RELEASE, Profile::Release)?.program
        }
    };
    for file in [&package, &earlier] {
        ensure!(file.is_file(), "{} is not a file", file.display());
    }
    Ok((package, earlier))
}

/// Creates the directory and locks it against concurrent runs.
fn lock(directory: &Path) -> Result<File> {
    std::fs::create_dir_all(directory).with_context(|| format!("create {}", directory.display()))?;
    let file = File::open(directory).with_context(|| format!("open {}", directory.display()))?;
    file.try_lock().with_context(|| format!("another `cargo xtask vm` is using {}", directory.display()))?;
    Ok(file)
}

/// Boots the machine and waits for its checks. Ends with a power cut, unless the machine reboots by itself.
fn run_boot(boot: &Boot<'_>, disks: &Disks, log: &Path, progress: &Progress) -> Result<()> {
    let mut machine = Machine::boot(disks, boot.name, log)?;
    for check in &boot.checks {
        let started = Instant::now();
        wait::until(check, STEP_TIMEOUT, || {
            // Check this before reading the console, so that the last lines of a stopped machine are not missed.
            let is_running = machine.is_running()?;
            console::passed(&machine.console()?, check, is_running)
        })?;
        progress.step(&format!("  ok {check} ({:.0} s)", started.elapsed().as_secs_f64()));
    }
    if boot.reboots() {
        wait::until("the shutdown", STEP_TIMEOUT, || {
            ensure!(!machine.is_running()?, "the machine is still running");
            Ok(())
        })?;
    }
    Ok(())
}
