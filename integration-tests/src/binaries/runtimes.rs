//! Builds containerd releases that Debian does not ship, from their published modules at pinned versions.
//!
//! Versions are pinned in `integration-tests/runtimes/`; the binaries are written to `target/runtimes/`. The first
//! build is slow; later ones take a few seconds. CI does not need them.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::artifacts::workspace;
use crate::clients::go;

/// The directories that pin the versions, each with its module.
const MODULES: [(&str, &str); 2] =
    [("containerd-1", "github.com/containerd/containerd"), ("containerd-2", "github.com/containerd/containerd/v2")];

/// Builds each containerd release with its shim, and returns the output directories.
pub fn containerds() -> Result<Vec<PathBuf>> {
    let compiler = go::compiler()?;
    let build = |(pins, module): (&str, &str)| {
        let bin = workspace().join("target/runtimes").join(pins);
        std::fs::create_dir_all(&bin).with_context(|| format!("create {}", bin.display()))?;
        let packages = ["containerd", "containerd-shim-runc-v2"].map(|binary| format!("{module}/cmd/{binary}"));
        let pins = workspace().join("integration-tests/runtimes").join(pins);
        go::compile(&compiler, &pins, go::RELEASE, &bin, &packages.each_ref().map(String::as_str))?;
        anyhow::Ok(bin)
    };
    MODULES.into_iter().map(build).collect()
}
