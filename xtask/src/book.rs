//! Builds the manual in `docs/` with mdBook, as `docs/book.toml` configures it. `tidy` checks its links.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;

use crate::tools;

const VERSION: &str = "0.5.2";

/// Writes the book to `target/book`. Installs mdBook on first use.
pub(crate) fn run() -> Result<()> {
    let binary = tools::ensure("mdbook", VERSION)?;
    let status = Command::new(binary).arg("build").arg(workspace().join("docs")).status().context("start mdbook")?;
    ensure!(status.success(), "mdbook failed to build the manual ({status})");
    eprintln!("── book: good, {}", workspace().join("target/book/index.html").display());
    Ok(())
}
