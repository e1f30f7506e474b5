//! Builds portable binaries, which run with an old glibc and every later version.
//!
//! A normal linker uses the symbol versions of the build host. zig includes those of every glibc and a C compiler for
//! each architecture, so neither an old system nor a cross compiler is needed. It is installed as a Python package.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::{release_zigbuild, workspace};
use xebec_integration_tests::{clients, command};

use super::needs::RuntimeDeps;
use crate::setup;

/// The targets of a release.
pub(super) const TARGETS: [&str; 2] = ["x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu"];
/// Minimum glibc minor version: Debian 11 and Ubuntu 20.04 have 2.31.
const MIN_GLIBC_MINOR: u32 = 31;

/// Installs zig and cargo-zigbuild.
pub(super) fn prepare(yes: bool) -> Result<()> {
    // Debian packages the venv module separately from Python.
    if command::run("python3", &["-c", "import ensurepip, venv"]).is_err() {
        setup::install(&[("python3-venv", "isolates the zig linker from the system's Python")], yes)?;
    }
    eprintln!("── installing the zig linker into target/zig if it is missing");
    let zig = clients::ensure_venv(&zig_dir(), &workspace().join("xtask/src/package/zig.txt"));
    zig.context("failed to install zig, which links for older systems; `--target host-tuple` builds without it")
}

fn zig_dir() -> PathBuf {
    workspace().join("target/zig")
}

/// Builds the binary for one of `TARGETS`.
pub(super) fn build(target: &str) -> Result<PathBuf> {
    let mut zigbuild = Command::new(zig_dir().join("bin/cargo-zigbuild"));
    zigbuild.env("CARGO_ZIGBUILD_PYTHON_PATH", zig_dir().join("bin/python"));
    let binary = release_zigbuild(zigbuild, &format!("{target}.2.{MIN_GLIBC_MINOR}"))?;
    let needed = RuntimeDeps::from_binary(&binary)?.glibc;
    ensure!(
        needed <= MIN_GLIBC_MINOR,
        "{} needs glibc 2.{needed}, but must run with 2.{MIN_GLIBC_MINOR}",
        binary.display()
    );
    Ok(binary)
}
