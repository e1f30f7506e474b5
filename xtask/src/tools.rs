//! Installs the development tools that are written in Rust, at pinned versions.

use std::path::PathBuf;

use anyhow::Result;
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::conda;

use crate::cargo;

/// Returns the path of a tool, installing it into `target/tools` on first use.
pub(crate) fn ensure(name: &str, version: &str) -> Result<PathBuf> {
    let root = workspace().join("target/tools").join(format!("{name}-{version}"));
    let binary = root.join("bin").join(name);
    if !binary.exists() && !conda::install(&format!("{name}={version}"), &root) {
        let root = root.display().to_string();
        cargo::step(name, &["install", "--locked", "--debug", "--root", &root, "--version", version, name])?;
    }
    Ok(binary)
}
