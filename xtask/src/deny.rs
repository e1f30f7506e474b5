//! Checks the licences, bans and sources of all dependencies against `deny.toml`.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::command;

use crate::cargo;

const VERSION: &str = "0.19.0";

/// Runs cargo-deny, installing it into `target/deny` on first use.
pub(crate) fn run() -> Result<()> {
    let root = workspace().join("target/deny").join(VERSION);
    let binary = root.join("bin/cargo-deny");
    if !binary.exists() {
        install(&root)?;
    }
    let mut check = Command::new(binary);
    check.args(["--log-level=error", "check", "bans", "licenses", "sources"]).current_dir(workspace());
    let status = check.status().context("start cargo-deny")?;
    ensure!(
        status.success(),
        "a dependency breaks a rule of deny.toml: replace it, or add an exception with its reason"
    );
    Ok(())
}

/// Prefers conda-forge's build, which installs in seconds; compiling takes minutes.
fn install(root: &Path) -> Result<()> {
    let root = root.display().to_string();
    if command::is_installed("micromamba") {
        eprintln!("── cargo-deny {VERSION}, from conda-forge");
        let package = format!("cargo-deny={VERSION}");
        match command::run("micromamba", &["create", "--yes", "--prefix", &root, "--channel=conda-forge", &package]) {
            Ok(_) => return Ok(()),
            Err(error) => eprintln!("{error:#}; building it instead"),
        }
    }
    cargo::step("cargo-deny", &["install", "--locked", "--debug", "--root", &root, "--version", VERSION, "cargo-deny"])
}
