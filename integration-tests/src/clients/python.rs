//! Installs the Python client in its own virtual environment.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::Clients;

/// Installs only the Python client, and returns its interpreter and the scenario script.
pub fn ensure_python() -> Result<(PathBuf, PathBuf)> {
    let clients = Clients { dir: super::dir() };
    build(&super::sources(), &clients.dir)?;
    Ok((clients.python(), clients.python_scenario()))
}

pub(super) fn build(sources: &Path, dir: &Path) -> Result<()> {
    super::ensure_venv(&dir.join("python"), &sources.join("python/requirements.txt"))
}
