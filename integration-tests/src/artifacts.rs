//! Builds what a test cluster needs: the `xebec` binary, and the sample shop's `till` server as a static binary.
//!
//! The paths are taken from cargo's output, so any target directory works.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

pub use crate::compat::deprecated_artifacts_aliases::*;

/// The cargo build profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// Quick to build.
    Dev,
    /// Small and quick to run.
    Release,
}

/// The environment variable that names a prebuilt binary for the scenarios to test.
pub const BINARY_VARIABLE: &str = "XEBEC_TEST_BINARY";

/// The profile of published packages. It takes the place of `--release`.
const DIST: &str = "--profile=dist";
const DEV_BUILD: [&str; 4] = ["build", "--workspace", "--bin", "xebec"];

/// The built binaries.
#[derive(Clone, Debug)]
pub struct Artifacts {
    pub xebec: PathBuf,
    /// The sample shop's server, statically linked because its image contains nothing else. Without it, a cluster
    /// cannot run the shop.
    pub till: Option<PathBuf>,
}

/// Builds both binaries; cargo's progress goes to standard error.
pub fn build(profile: Profile) -> Result<Artifacts> {
    Ok(Artifacts { xebec: xebec(profile)?, till: Some(till(profile)?) })
}

/// Builds only `till`.
pub fn till(profile: Profile) -> Result<PathBuf> {
    let target = host_target()?;
    let static_link = ["--", "-C", "target-feature=+crt-static"];
    cargo(profile, &["rustc", "--package", "till", "--bin", "till", "--target", &target], &static_link)
}

/// Builds only `xebec`. The dev build is the one that `cargo test --workspace` produces.
pub fn xebec(profile: Profile) -> Result<PathBuf> {
    match profile {
        Profile::Dev => cargo(profile, &DEV_BUILD, &[]),
        Profile::Release => release_build(None),
    }
}

/// Builds both binaries for a trial. The dev build omits the allocator that busy masters need, which is the slowest
/// dependency to build.
pub fn build_for_trial(profile: Profile) -> Result<Artifacts> {
    match profile {
        Profile::Dev => {
            Ok(Artifacts { xebec: cargo(profile, &DEV_BUILD, features(profile))?, till: Some(till(profile)?) })
        }
        Profile::Release => build(profile),
    }
}

/// Whether this runs in CI.
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true")
}

fn features(profile: Profile) -> &'static [&'static str] {
    if profile == Profile::Dev { &["--no-default-features"] } else { &[] }
}

/// Builds `xebec` from another checkout, with that checkout's toolchain, into `target`.
pub fn xebec_from_sources(sources: &Path, target: &Path, profile: Profile) -> Result<PathBuf> {
    let mut command = Command::new("cargo");
    command.current_dir(sources).env_remove("RUSTUP_TOOLCHAIN");
    let target = target.display().to_string();
    // c5888d15 compiles only with the features that its whole workspace enables.
    let commit = crate::command::run("git", &["-C", &sources.display().to_string(), "rev-parse", "HEAD"]);
    let selection =
        if commit.is_ok_and(|commit| commit.starts_with("c5888d15")) { "--workspace" } else { "--package=xebec" };
    let arguments = ["build", "--locked", selection, "--bin", "xebec", "--target-dir", &target];
    // 8f60ec3c was packaged with the settings in this file.
    let settings = ["--config", ".cargo/release.toml"];
    let has_settings = profile == Profile::Release && sources.join(settings[1]).exists();
    last_executable(run_cargo(command, profile, &arguments, if has_settings { &settings } else { features(profile) })?)
}

/// Builds the example driver of this name, which runs in a pod. It shares dependencies with the dev build of `xebec`.
pub fn driver(name: &str) -> Result<PathBuf> {
    cargo(Profile::Dev, &["build", "--workspace", "--example", name], &[])
}

/// Builds the release `xebec`, for this machine or for another `target`.
pub fn release_build(target: Option<&str>) -> Result<PathBuf> {
    // Without `--target`, the build is the same as a plain `cargo build --release`.
    let host = host_target()?;
    let other = target.filter(|target| *target != host).map(|target| ["--target", target]);
    cargo(
        Profile::Release,
        &["build", "--package", "xebec", "--bin", "xebec"],
        other.as_ref().map_or(&[], |other| other),
    )
}

/// Builds `xebec` for this machine, optimised as in the published packages.
pub fn dist_build() -> Result<PathBuf> {
    cargo(Profile::Release, &["build", DIST, "--package", "xebec", "--bin", "xebec"], &[])
}

/// Builds the published `xebec` with `cargo zigbuild`, which links against the C library version in the target, as in
/// `x86_64-unknown-linux-gnu.2.31`.
pub fn release_zigbuild(mut zigbuild: Command, target: &str) -> Result<PathBuf> {
    zigbuild.current_dir(workspace());
    let arguments = ["zigbuild", DIST, "--package", "xebec", "--bin", "xebec", "--target", target];
    last_executable(run_cargo(zigbuild, Profile::Release, &arguments, &[])?)
}

/// Builds a binary of this workspace.
pub(crate) fn cargo(profile: Profile, arguments: &[&str], rest: &[&str]) -> Result<PathBuf> {
    last_executable(run_cargo(cargo_command(), profile, arguments, rest)?)
}

fn cargo_command() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(workspace());
    command
}

fn last_executable(mut binaries: Vec<PathBuf>) -> Result<PathBuf> {
    binaries.pop().context("cargo built no executable")
}

/// Runs cargo and returns the executables that it built.
fn run_cargo(mut command: Command, profile: Profile, arguments: &[&str], rest: &[&str]) -> Result<Vec<PathBuf>> {
    let release = (profile == Profile::Release && !arguments.contains(&DIST)).then_some("--release");
    let output = without_cargo_env(&mut command)
        .args(arguments)
        .args(release)
        .arg("--message-format=json-render-diagnostics")
        .args(rest)
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .output()
        .context("start cargo")?;
    if !output.status.success() {
        bail!("`cargo {}` failed ({})", arguments.join(" "), output.status);
    }
    Ok(executables(&String::from_utf8_lossy(&output.stdout)))
}

/// Removes the package variables that cargo sets for the processes it runs. Build scripts that watch those variables
/// (such as `ring`'s) would otherwise rerun, and nearly everything would be rebuilt.
pub fn without_cargo_env(command: &mut Command) -> &mut Command {
    let names = std::env::vars_os().map(|(name, _)| name);
    let is_package_variable = |name: &OsString| {
        ["CARGO_MANIFEST_", "CARGO_PKG_", "OUT_DIR"]
            .iter()
            .any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
    };
    names.filter(is_package_variable).fold(command, Command::env_remove)
}

fn executables(messages: &str) -> Vec<PathBuf> {
    let messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    messages.filter_map(|message| message["executable"].as_str().map(PathBuf::from)).collect()
}

/// Returns this machine's target triple. Passing it explicitly keeps `crt-static` away from build scripts and proc
/// macros.
pub fn host_target() -> Result<String> {
    let output = crate::command::run_line("rustc --version --verbose")?;
    let line = output.lines().find_map(|line| line.strip_prefix("host: "));
    line.map(str::to_owned).context("rustc did not print its host target")
}

/// Returns the workspace root, which also contains the shop's manifest.
pub fn workspace() -> PathBuf {
    let manifest = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    manifest.parent().map_or_else(|| manifest.clone(), PathBuf::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn executables_are_taken_from_cargos_messages() {
        let messages = "{\"reason\":\"compiler-artifact\",\"executable\":null}\n{\"executable\":\"/t/xebec\"}\nnoise\n{\"reason\":\"build-finished\"}\n";
        assert_eq!(executables(messages), [PathBuf::from("/t/xebec")]);
    }
}
