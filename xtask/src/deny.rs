//! Checks the licences, bans and sources of all dependencies against `deny.toml`.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;

use crate::tools;

const VERSION: &str = "0.19.0";

/// Runs cargo-deny, installing it on first use.
pub(crate) fn run() -> Result<()> {
    let binary = tools::ensure("cargo-deny", VERSION)?;
    let mut check = Command::new(binary);
    check.args(["--log-level=error", "check", "bans", "licenses", "sources"]).current_dir(workspace());
    let status = check.status().context("start cargo-deny")?;
    ensure!(
        status.success(),
        "a dependency breaks a rule of deny.toml: replace it, or add an exception with its reason"
    );
    Ok(())
}
