//! Builds the manual in `docs/` with mdBook, as `docs/book.toml` configures it. `tidy` checks its links.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::command;

use crate::cargo;

const VERSION: &str = "0.5.2";

/// Writes the book to `target/book`. Installs mdBook into `target/mdbook` on first use.
pub(crate) fn run() -> Result<()> {
    let root = workspace().join("target/mdbook").join(VERSION);
    let binary = root.join("bin/mdbook");
    if !binary.exists() {
        install(&root)?;
    }
    let status = Command::new(binary).arg("build").arg(workspace().join("docs")).status().context("start mdbook")?;
    ensure!(status.success(), "mdbook failed to build the manual ({status})");
    eprintln!("── book: good, {}", workspace().join("target/book/index.html").display());
    Ok(())
}

/// Prefers the conda-forge package, which installs in seconds; compiling takes minutes.
fn install(root: &Path) -> Result<()> {
    let root = root.display().to_string();
    if command::is_installed("micromamba") {
        eprintln!("── mdbook {VERSION}, from conda-forge");
        let package = format!("mdbook={VERSION}");
        match command::run("micromamba", &["create", "--yes", "--prefix", &root, "--channel=conda-forge", &package]) {
            Ok(_) => return Ok(()),
            Err(error) => eprintln!("{error:#}; building it instead"),
        }
    }
    cargo::step("mdbook", &["install", "--locked", "--debug", "--root", &root, "--version", VERSION, "mdbook"])
}
