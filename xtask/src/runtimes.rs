//! `cargo xtask runtimes`: pods on other programs than Debian's containerd and runc.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use nix::sched::{CloneFlags, unshare};
use xebec_integration_tests::command;
use xebec_integration_tests::runtimes::containerds;

use crate::{cargo, setup, tests};

/// crun refuses a machine that has controllers in cgroups of both versions, and writes into `unified` if that is a mere folder.
const ONLY_VERSION_1: &str = r#"
    mount --make-rprivate /
    new=$(mktemp --directory)
    mount --types tmpfs cgroups "$new"
    cd /sys/fs/cgroup
    for one in *; do
        if [ -L "$one" ]; then cp --no-dereference "$one" "$new"
        elif [ "$one" != unified ]; then mkdir "$new/$one" && mount --bind "$one" "$new/$one"
        fi
    done
    cd /
    umount --recursive /sys/fs/cgroup
    mount --move "$new" /sys/fs/cgroup
    rmdir "$new"
"#;

/// Runs the tests of pods on crun, then on later releases of containerd.
pub(crate) fn run(yes: bool) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "containers need root");
    setup::run(yes)?;
    setup::install(&setup::CRUN, yes)?;
    run_on(true, &build()?)
}

/// The same as far as this machine can: what it lacks and cannot build is named, and is no error.
pub(crate) fn run_where_possible() -> Result<()> {
    if !nix::unistd::geteuid().is_root() {
        return Ok(());
    }
    let passed_over = |error: &anyhow::Error| eprintln!("── not tested: {error:#}");
    let has_crun = setup::install(&setup::CRUN, false).inspect_err(passed_over).is_ok();
    run_on(has_crun, &build().inspect_err(passed_over).unwrap_or_default())
}

fn build() -> Result<Vec<PathBuf>> {
    eprintln!("── later releases of containerd, built into target/runtimes; the first time takes long");
    containerds().context("build containerd 1.7 and 2")
}

fn run_on(has_crun: bool, containerds: &[PathBuf]) -> Result<()> {
    // A thread, since it may get mounts of its own.
    let on_crun = has_crun
        .then(|| std::thread::spawn(on_crun).join().unwrap_or_else(|_| bail!("the tests on crun have not ended")));
    tests::all(on_crun.into_iter().chain(containerds.iter().map(|bin| on(bin)))).map(drop)
}

fn on_crun() -> Result<usize> {
    let of_version_2 = std::fs::read_to_string("/sys/fs/cgroup/unified/cgroup.controllers").unwrap_or_default();
    if !of_version_2.trim().is_empty() {
        unshare(CloneFlags::CLONE_NEWNS).context("get mounts of our own")?;
        command::run("sh", &["-ec", ONLY_VERSION_1]).context("hide the cgroups of version 2")?;
    }
    cargo::beside("pods on crun", &tests::PODS, &[tests::ON_CONTAINERD[0], ("XEBEC_REAL_RUNTIME", "crun")])
}

/// containerd takes its shim from the `PATH`.
fn on(bin: &Path) -> Result<usize> {
    let known = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::iter::once(bin.to_owned()).chain(std::env::split_paths(&known));
    let path = std::env::join_paths(folders).context("put a folder on the PATH")?;
    let (containerd, path) = (bin.join("containerd").display().to_string(), path.to_string_lossy().into_owned());
    let name = format!("pods on {}", bin.file_name().unwrap_or_default().display());
    cargo::beside(&name, &tests::PODS, &[("XEBEC_REAL_CONTAINERD", &containerd), ("PATH", &path)])
}
