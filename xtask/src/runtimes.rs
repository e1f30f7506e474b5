//! `cargo xtask runtimes`: runs the pod tests on runtimes other than Debian's containerd and runc.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use nix::sched::{CloneFlags, unshare};
use xebec_integration_tests::artifacts::BINARY_VARIABLE;
use xebec_integration_tests::binaries::runtimes::containerds;
use xebec_integration_tests::command;
use xebec_integration_tests::machine::Need;

use crate::cargo::Report;
use crate::{cargo, setup, tests};

/// Script that hides cgroup v2. crun rejects a host that has controllers in both cgroup versions, and writes into
/// `unified` if that is a plain directory.
const HIDE_CGROUP_V2: &str = r#"
    mount --make-rprivate /
    new=$(mktemp --directory)
    mount --types tmpfs cgroups "$new"
    cd /sys/fs/cgroup
    for entry in *; do
        if [ -L "$entry" ]; then cp --no-dereference "$entry" "$new"
        elif [ "$entry" != unified ]; then mkdir "$new/$entry" && mount --bind "$entry" "$new/$entry"
        fi
    done
    cd /
    umount --recursive /sys/fs/cgroup
    mount --move "$new" /sys/fs/cgroup
    rmdir "$new"
"#;

/// The scenarios that depend most on the runtime: pod startup, `exec` and logs, images, restarts, and an agent adopting
/// running pods.
const SCENARIOS: [&str; 5] = [
    "network::service_load_balancing",
    "clients::kubectl::newest_release",
    "node::image_load",
    "failures::container_killed",
    "failures::agent_killed",
];

#[derive(Args, Default)]
pub(crate) struct Options {
    /// Also run cluster scenarios with this binary on each runtime
    #[arg(long, value_name = "FILE")]
    xebec: Option<PathBuf>,
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
}

/// Runs the pod tests on crun, then on newer containerd releases.
pub(crate) fn run(options: &Options) -> Result<()> {
    setup::require(Need::Mounts)?;
    setup::run(options.yes)?;
    setup::install(&setup::CRUN, options.yes)?;
    let xebec = options.xebec.as_deref().map(std::path::absolute).transpose().context("find the binary")?;
    run_on(true, &build()?, xebec.as_deref())
}

/// Like `run`, but a runtime that cannot be installed or built is reported and skipped.
pub(crate) fn run_where_possible() -> Result<()> {
    if !Need::Pods.is_met() {
        return Ok(());
    }
    let report_skipped = |error: &anyhow::Error| eprintln!("── not tested: {error:#}");
    let has_crun = setup::install(&setup::CRUN, false).inspect_err(report_skipped).is_ok();
    run_on(has_crun, &build().inspect_err(report_skipped).unwrap_or_default(), None)
}

fn build() -> Result<Vec<PathBuf>> {
    eprintln!("── building newer containerd releases into target/runtimes; the first build is slow");
    containerds().context("build containerd 1.7 and 2")
}

fn run_on(has_crun: bool, containerds: &[PathBuf], xebec: Option<&Path>) -> Result<()> {
    // Use a separate thread, because it may enter its own mount namespace.
    let on_crun = has_crun.then(|| std::thread::scope(|scope| scope.spawn(|| on_crun(xebec)).join()));
    let on_crun = on_crun.map(|result| result.unwrap_or_else(|_| bail!("the thread running the crun tests panicked")));
    Report::combine(on_crun.into_iter().chain(containerds.iter().map(|bin| on_containerd(bin, xebec)))).map(drop)
}

fn on_crun(xebec: Option<&Path>) -> Result<Report> {
    let v2_controllers = std::fs::read_to_string("/sys/fs/cgroup/unified/cgroup.controllers").unwrap_or_default();
    if !v2_controllers.trim().is_empty() {
        unshare(CloneFlags::CLONE_NEWNS).context("create a mount namespace")?;
        command::run("sh", &["-ec", HIDE_CGROUP_V2]).context("hide cgroup v2")?;
    }
    let pods = cargo::filtered_test_step(
        "pods on crun",
        &tests::POD_TEST_ARGS,
        &[tests::REAL_CONTAINERD_ENV[0], ("XEBEC_REAL_RUNTIME", "crun")],
    );
    Report::combine([pods, run_scenarios("crun", xebec, ("XEBEC_RUNTIME", "crun"))])
}

/// Runs the tests on the containerd in `bin`. The directory goes first in `PATH`, where containerd looks up its shim.
fn on_containerd(bin: &Path, xebec: Option<&Path>) -> Result<Report> {
    let inherited_path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::iter::once(bin.to_owned()).chain(std::env::split_paths(&inherited_path));
    let path = std::env::join_paths(dirs).context("add a directory to PATH")?;
    let (containerd, path) = (bin.join("containerd").display().to_string(), path.to_string_lossy().into_owned());
    let name = bin.file_name().unwrap_or_default().to_string_lossy();
    let environment = [("XEBEC_REAL_CONTAINERD", containerd.as_str()), ("PATH", &path)];
    let pods = cargo::filtered_test_step(&format!("pods on {name}"), &tests::POD_TEST_ARGS, &environment);
    Report::combine([pods, run_scenarios(&name, xebec, ("PATH", &path))])
}

/// Runs [`SCENARIOS`] if a binary is given. Its agents inherit `variable`, which selects the runtime.
fn run_scenarios(runtime: &str, xebec: Option<&Path>, variable: (&str, &str)) -> Result<Report> {
    let Some(xebec) = xebec else { return Ok(Report::default()) };
    let arguments = [tests::SCENARIO_ARGS.as_slice(), &["--"], &SCENARIOS].concat();
    let xebec = xebec.to_string_lossy();
    let name = format!("scenarios on {runtime}");
    let report = cargo::concurrent_test_step(&name, &arguments, &[(BINARY_VARIABLE, &xebec), variable])?;
    let passed = report.passed;
    ensure!(passed >= SCENARIOS.len(), "{name} failed: only {passed} scenarios match {}", SCENARIOS.join(", "));
    Ok(report)
}
