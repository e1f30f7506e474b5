//! Builds the kube-rs test client. It has its own Cargo workspace, so that its dependencies do not affect the
//! product's.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

pub(super) fn build(sources: &Path, dir: &Path) -> Result<()> {
    let target = dir.join("kube-rs");
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["build", "--quiet", "--locked", "--target-dir"]).arg(&target).current_dir(sources.join("kube-rs"));
    super::run_build_step(&mut command)?;
    let (built, binary) = (target.join("debug/kube-rs-scenario"), dir.join("bin/kube-rs"));
    std::fs::copy(&built, &binary).with_context(|| format!("copy {}", built.display())).map(drop)
}
