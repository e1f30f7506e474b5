//! `cargo xtask package --check`: verifies that Xebec can run a pod after each installation method.
//!
//! Each method gets its own machine, a fresh Debian chroot, so that software installed on the host has no effect.

mod machine;
mod pod;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::{without_cargo_env, workspace};
use xebec_integration_tests::command;

use super::platform::Platform;
use super::{VERSION, archive, debian};
use crate::setup;
use crate::up::signals::Signals;
use machine::Machine;

/// Packages that a node needs besides Xebec. The Debian package pulls in these and `RECOMMENDED`.
const NODE_PACKAGES: [&str; 3] = ["containerd", "nftables", "runc"];
const RECOMMENDED: [&str; 2] = ["apparmor", "ca-certificates"];

enum InstallMethod {
    /// `apt-get install`
    Package(PathBuf),
    /// `tar`
    Archive(PathBuf),
    /// `cargo install` from this repository's current commit
    Cargo { locked: bool },
}

/// The base machines from which each check's machine is copied.
pub(super) struct BaseMachines {
    dir: PathBuf,
    empty: Machine,
    /// Has the packages that a node needs.
    with_node_packages: Machine,
}

/// Downloads all external inputs first, so that a failure does not waste a build.
pub(super) fn prepare(dir: &Path, yes: bool) -> Result<BaseMachines> {
    ensure!(nix::unistd::geteuid().is_root(), "--check needs root to create chroots");
    let repository = workspace().display().to_string();
    let is_shallow = command::run("git", &["-C", &repository, "rev-parse", "--is-shallow-repository"])?;
    ensure!(is_shallow.trim() != "true", "cargo cannot install from a shallow clone: git fetch --unshallow");
    setup::run(yes)?;
    setup::install(&[("debootstrap", "creates a minimal Debian system")], yes)?;
    let dir = dir.join("machines");
    machine::remove(&dir)?; // Left over from an earlier run.
    let empty = Machine::bootstrap(&dir.join("empty"))?;
    empty.install(&[&["--download-only"], NODE_PACKAGES.as_slice(), &RECOMMENDED].concat())?;
    let with_node_packages = empty.copy(&dir.join("equipped"))?;
    with_node_packages.install(&[&["--no-install-recommends"], NODE_PACKAGES.as_slice()].concat())?;
    Ok(BaseMachines { dir, empty, with_node_packages })
}

/// Checks every installation method with the packages in `dir`.
pub(super) fn run(machines: &BaseMachines, dir: &Path, host_platform: Platform) -> Result<()> {
    let _signals = Signals::catch()?;
    let BaseMachines { dir: machines_dir, empty, with_node_packages } = machines;
    let methods = [
        InstallMethod::Package(dir.join(debian::name(VERSION, host_platform))),
        InstallMethod::Archive(dir.join(archive::name(VERSION, host_platform))),
        InstallMethod::Cargo { locked: true },
        InstallMethod::Cargo { locked: false },
    ];
    for method in methods {
        let name = method.name();
        eprintln!("── check: {name}");
        let base = if matches!(method, InstallMethod::Package(_)) { empty } else { with_node_packages };
        let machine = base.copy(&machines_dir.join("tried"))?;
        let binary = method.install(&machine).with_context(|| format!("install with {name}"))?;
        pod::run(&machine, binary).with_context(|| format!("run a pod after installing with {name}"))?;
        eprintln!("── check: {name}: a pod ran");
        machine::remove(&machines_dir.join("tried"))?;
    }
    machine::remove(machines_dir)
}

impl InstallMethod {
    fn name(&self) -> &'static str {
        match self {
            InstallMethod::Package(_) => "apt-get install",
            InstallMethod::Archive(_) => "the archive",
            InstallMethod::Cargo { locked: true } => "cargo install --locked",
            InstallMethod::Cargo { locked: false } => "cargo install",
        }
    }

    /// Returns the path of the installed binary inside the machine.
    fn install(&self, machine: &Machine) -> Result<&'static str> {
        match self {
            InstallMethod::Package(package) => {
                machine.copy_in(package, "/xebec.deb")?;
                machine.install(&["/xebec.deb"])?;
                Ok("/usr/bin/xebec")
            }
            InstallMethod::Archive(archive) => {
                machine.copy_in(archive, "/xebec.tar.gz")?;
                machine.run(&["tar", "-xzf", "/xebec.tar.gz", "-C", "/opt", "--strip-components=1"])?;
                Ok("/opt/xebec")
            }
            InstallMethod::Cargo { locked } => {
                cargo_install(&machine.host_path("/usr/local"), *locked)?;
                Ok("/usr/local/bin/xebec")
            }
        }
    }
}

/// Runs `cargo install` as a user would: outside this workspace's cargo configuration, and without `protoc`.
fn cargo_install(root: &Path, locked: bool) -> Result<()> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    without_cargo_env(&mut cargo).args(["install", "xebec", "--git"]).arg(format!("file://{}", workspace().display()));
    cargo.args(locked.then_some("--locked")).arg("--root").arg(root);
    // Both builds share one target directory.
    cargo.arg("--target-dir").arg(workspace().join("target/installed"));
    let status = cargo.env("PROTOC", "/dev/null").current_dir("/").status().context("start cargo")?;
    ensure!(status.success(), "cargo failed ({status})");
    Ok(())
}
