//! Installs the Python client in its own virtual environment.

use std::path::Path;

use anyhow::Result;

pub(super) fn build(sources: &Path, dir: &Path) -> Result<()> {
    super::ensure_venv(&dir.join("python"), &sources.join("python/requirements.txt"))
}
