//! `cargo xtask fuzz`, also the last step of `cargo xtask verify --fuzz`: runs every fuzz target for a minute.
//!
//! Fuzzing needs a nightly compiler and cargo-fuzz. They are installed if missing, and only when fuzzing is requested.

use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use xebec_integration_tests::artifacts::workspace;

/// Default fuzzing time per target.
pub(crate) const DEFAULT_SECONDS: u32 = 60;
/// Memory limit. A target that exceeds it has a bug.
const RSS_LIMIT_MB: u32 = 2_048;
/// Time limit per input. An input that takes longer, even allowing for fuzzing instrumentation, would block a thread on
/// a master.
const INPUT_TIMEOUT_SECONDS: u32 = 10;
/// One valid object of each kind, as a multi-document YAML file.
const OBJECTS: &str = "api/kinds/tests/kinds/kinds.yaml";
/// Targets that find little unless their corpus is seeded with valid objects.
const SEEDED: [&str; 2] = ["objects", "yaml"];
/// Overrides of the release profile, which `cargo fuzz` builds with: a shorter build, and symbols for crash reports.
const PROFILE: [(&str, &str); 3] = [
    ("CARGO_PROFILE_RELEASE_LTO", "off"),
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1"),
    ("CARGO_PROFILE_RELEASE_STRIP", "none"),
];
/// Separate from `target/`, so that instrumented builds and release builds do not invalidate each other.
const TARGET_DIR: &str = "fuzz/target";

/// Runs the given targets, or all if none is given. The first failing input is saved in `fuzz/artifacts`, and the
/// corpus in `fuzz/corpus`.
pub(crate) fn run(wanted: &[String], seconds: u32) -> Result<()> {
    install()?;
    seed()?;
    let listed = output(&["run", "nightly", "cargo", "fuzz", "list"])?;
    let available: Vec<&str> = listed.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    ensure!(!available.is_empty(), "no fuzz targets found");
    if let Some(unknown) = wanted.iter().find(|name| !available.contains(&name.as_str())) {
        bail!("unknown fuzz target {unknown}; available targets: {}", available.join(", "));
    }
    for target in available.into_iter().filter(|name| wanted.is_empty() || wanted.iter().any(|wanted| wanted == name)) {
        eprintln!("── fuzz {target}: {seconds} s");
        let limits = [("max_total_time", seconds), ("rss_limit_mb", RSS_LIMIT_MB), ("timeout", INPUT_TIMEOUT_SECONDS)]
            .map(|(name, value)| format!("-{name}={value}"));
        let mut arguments = vec!["run", "nightly", "cargo", "fuzz", "run", "--target-dir", TARGET_DIR, target, "--"];
        arguments.extend(limits.iter().map(String::as_str));
        rustup(&arguments, &PROFILE)
            .with_context(|| format!("fuzz {target}; the failing input is in fuzz/artifacts/{target}"))?;
    }
    Ok(())
}

/// Adds seed inputs to the corpora. Existing inputs are preserved.
fn seed() -> Result<()> {
    let objects = std::fs::read_to_string(workspace().join(OBJECTS)).with_context(|| format!("read {OBJECTS}"))?;
    for target in SEEDED {
        let corpus = workspace().join("fuzz/corpus").join(target);
        std::fs::create_dir_all(&corpus).with_context(|| format!("create {}", corpus.display()))?;
        for (index, object) in objects.split("\n---\n").enumerate() {
            let file = corpus.join(format!("seed-{index}"));
            std::fs::write(&file, object).with_context(|| format!("write {}", file.display()))?;
        }
    }
    Ok(())
}

fn install() -> Result<()> {
    if output(&["run", "nightly", "rustc", "--version"]).is_err() {
        rustup(&["toolchain", "install", "nightly", "--profile", "minimal"], &[])?;
    }
    if output(&["run", "nightly", "cargo", "fuzz", "--version"]).is_err() {
        rustup(&["run", "stable", "cargo", "install", "cargo-fuzz", "--locked"], &[])?;
    }
    Ok(())
}

/// Builds a rustup command without the inherited variables that would override its choice of compiler.
fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new("rustup");
    command.args(arguments).current_dir(workspace());
    ["RUSTUP_TOOLCHAIN", "CARGO", "RUSTC", "RUSTFLAGS"].iter().for_each(|name| {
        command.env_remove(name);
    });
    command
}

fn rustup(arguments: &[&str], variables: &[(&str, &str)]) -> Result<()> {
    let status = command(arguments)
        .envs(variables.iter().copied())
        .status()
        .context("start rustup; fuzzing needs its nightly compiler")?;
    ensure!(status.success(), "`rustup {}` failed ({status})", arguments.join(" "));
    Ok(())
}

fn output(arguments: &[&str]) -> Result<String> {
    let output = command(arguments).output().context("start rustup; fuzzing needs its nightly compiler")?;
    ensure!(output.status.success(), "`rustup {}` failed", arguments.join(" "));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
