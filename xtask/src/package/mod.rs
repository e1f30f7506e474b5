//! `cargo xtask package`: builds the release packages.
//!
//! Both package formats are written by this code, so no Debian tooling is needed. The output is reproducible: the same
//! commit and compiler give identical bytes.

mod archive;
mod check;
mod contents;
mod debian;
pub(crate) mod host;
#[cfg(test)]
mod install_tests;
mod needs;
mod platform;
mod portable;
mod recipe;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use clap::Args;
use xebec_integration_tests::artifacts::{host_target, release_build, workspace};
use xebec_integration_tests::command;

use crate::checksum::sha256;
use needs::RuntimeDeps;
use platform::Platform;

#[derive(Args)]
pub(crate) struct Options {
    /// Build only for this target, with the quicker `release` profile and the compiler, linker and C library installed
    /// for it; `host-tuple` selects this machine [default: x86-64 and arm64, for glibc 2.31 and newer]
    #[arg(long, value_name = "TRIPLE")]
    target: Option<String>,
    /// Build only for this machine's architecture, in the same way as for a release
    #[arg(long, conflicts_with = "target")]
    this_architecture: bool,
    /// After building, test each installation method on a fresh Debian system by running a pod
    #[arg(long)]
    check: bool,
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Builds the binaries and packages each as soon as it is built.
pub(crate) fn run(options: &Options) -> Result<()> {
    let host = host_target()?;
    let host_platform = Platform::from_target(&host)?;
    let dir = workspace().join("target/package");
    std::fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let (recipes, missing) = recipe::fetch(options, &host)?;
    let runs_here = recipes.first().is_some_and(|recipe| recipe.platform == host_platform);
    ensure!(
        runs_here || !options.check,
        "--check runs the packaged binary, so it needs a --target that runs on this machine"
    );
    let machines = if options.check {
        eprintln!("── check: preparing a fresh Debian system");
        Some(check::prepare(&dir, options.yes)?)
    } else {
        None
    };

    // A binary that runs on this machine generates the man pages and completions for all platforms.
    let mut host_binary = if runs_here { None } else { Some(release_build(None)?) };
    let (sums_path, mut sums) = (dir.join("SHA256SUMS"), String::new());
    for recipe in &recipes {
        eprintln!("── build for {}: takes minutes, and the last crates print nothing for long", recipe.platform.0);
        let binary = recipe.build()?;
        let host_binary = host_binary.get_or_insert_with(|| binary.clone());
        for (name, bytes) in pack(recipe.platform, &binary, host_binary, &dir)? {
            sums += &format!("{}  {name}\n", sha256(&bytes));
            let path = dir.join(name);
            write(&path, &bytes)?;
            print_path(&path);
        }
        // Write the checksums now, so that they match the files even if the next build fails.
        write(&sums_path, sums.as_bytes())?;
    }
    if !sums.is_empty() {
        print_path(&sums_path);
    }
    if let Some(machines) = machines {
        check::run(&machines, &dir, host_platform)?;
    }
    ensure!(missing.is_empty(), "not packaged: {}", missing.join(", "));
    Ok(())
}

/// Returns the file names and contents of the packages for one binary.
fn pack(platform: Platform, binary: &Path, host_binary: &Path, dir: &Path) -> Result<[(String, Vec<u8>); 2]> {
    let timestamp = commit_time()?;
    eprintln!("── manual pages and completions for {}", platform.0);
    let files = contents::files(binary, host_binary, dir)?;
    let depends = RuntimeDeps::from_binary(binary)?.packages()?;
    eprintln!("── compressing the package and the archive for {}", platform.0);
    Ok([
        (debian::name(VERSION, platform), debian::package(VERSION, platform, &depends, &files, timestamp)?),
        (archive::name(VERSION, platform), archive::archive(VERSION, platform, &files, timestamp)?),
    ])
}

fn write(path: &Path, bytes: &[u8]) -> Result<()> {
    std::fs::write(path, bytes).with_context(|| format!("write {}", path.display()))
}

fn print_path(path: &Path) {
    eprintln!("{}", path.display());
}

/// Returns the commit's Unix time, which is used as the timestamp of all files.
fn commit_time() -> Result<u64> {
    let repository = workspace().display().to_string();
    let output =
        command::run("git", &["-C", &repository, "log", "-1", "--format=%ct"]).context("find the commit's time")?;
    output.trim().parse().context("read the commit's time")
}
