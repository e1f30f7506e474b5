//! Selects the binaries to build and fetches their prerequisites up front, because builds take a long time.

use std::path::{Path, PathBuf};

use anyhow::{Context, Error, Result, ensure};
use xebec_integration_tests::artifacts::release_build;
use xebec_integration_tests::command;

use super::platform::Platform;
use super::{Options, portable};
use crate::{cargo, setup};

/// How to build the binary for one target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Recipe {
    pub(super) platform: Platform,
    target: String,
    method: BuildMethod,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BuildMethod {
    /// With the linker and C library that are installed for the target.
    Installed,
    /// With zig, so that the binary also runs on older systems.
    Portable,
}

impl Recipe {
    fn new(target: &str, method: BuildMethod) -> Result<Recipe> {
        Ok(Recipe { platform: Platform::from_target(target)?, target: target.to_owned(), method })
    }

    /// Builds the binary and returns its path.
    pub(super) fn build(&self) -> Result<PathBuf> {
        match self.method {
            BuildMethod::Installed => release_build(Some(&self.target)),
            BuildMethod::Portable => portable::build(&self.target),
        }
    }
}

/// Fetches the prerequisites. Returns the recipes that can be built, the host's first, and the reason for each that
/// cannot.
pub(super) fn fetch(options: &Options, host: &str) -> Result<(Vec<Recipe>, Vec<String>)> {
    let (mut wanted, yes) = (wanted(options.target.as_deref(), host)?, options.yes);
    wanted.retain(|recipe| !options.this_architecture || recipe.target == host);
    if !["cc", "make", "readelf"].into_iter().all(command::is_installed) {
        setup::install(&[("build-essential", "compiles C and reads the dependencies of binaries")], yes)?;
    }
    if wanted.iter().any(|recipe| recipe.method == BuildMethod::Portable) {
        portable::prepare(yes)?;
    }
    let (mut recipes, mut missing) = (Vec::new(), Vec::new());
    for recipe in wanted {
        match add_standard_library(&recipe.target) {
            Ok(()) => recipes.push(recipe),
            Err(error) => missing.push(format!("{} ({})", recipe.platform.0, summarize_error(&error))),
        }
    }
    ensure!(!recipes.is_empty(), "nothing can be built: {}", missing.join(", "));
    let targets = recipes.iter().flat_map(|recipe| ["--target", recipe.target.as_str()]);
    if let Err(error) = cargo::step("crates", &std::iter::once("fetch").chain(targets).collect::<Vec<_>>()) {
        eprintln!("{error:#}. Continuing, because the cached crates may be sufficient.");
    }
    Ok((recipes, missing))
}

fn wanted(target: Option<&str>, host: &str) -> Result<Vec<Recipe>> {
    let Some(target) = target else {
        let mut targets = portable::TARGETS;
        targets.sort_by_key(|target| *target != host);
        return targets.into_iter().map(|target| Recipe::new(target, BuildMethod::Portable)).collect();
    };
    let target = if target == "host-tuple" { host } else { target };
    Ok(vec![Recipe::new(target, BuildMethod::Installed)?])
}

/// Installs the Rust standard library for `target`; each target has its own.
fn add_standard_library(target: &str) -> Result<()> {
    let dir = command::run("rustc", &["--print", "target-libdir", "--target", target])?;
    if Path::new(dir.trim()).exists() {
        return Ok(());
    }
    let message = "failed to install the Rust standard library for this target";
    ensure!(command::is_installed("rustup"), "{message}: rustup is not installed");
    eprintln!("── Rust's standard library: rustup target add {target}");
    command::run("rustup", &["target", "add", target]).map(drop).context(message)
}

/// Summarizes an error in one line. Tools print progress first, and the cause on a separate `error:` line.
fn summarize_error(error: &Error) -> String {
    let reason = error.root_cause().to_string();
    let reason = reason.lines().find_map(|line| line.trim().strip_prefix("error: ")).or(reason.lines().next());
    let message = error.to_string();
    let message = message.lines().next().unwrap_or_default();
    reason
        .filter(|reason| *reason != message)
        .map_or_else(|| message.to_owned(), |reason| format!("{message}: {reason}"))
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn host_target_is_built_first() {
        let check = |target: Option<&str>, host: &str, expect: &[(&str, BuildMethod)]| {
            let wanted = wanted(target, host).unwrap();
            let found: Vec<(&str, BuildMethod)> =
                wanted.iter().map(|recipe| (recipe.platform.0, recipe.method)).collect();
            assert_eq!(found, expect);
        };
        let (intel, arm) = ("x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu");
        check(None, intel, &[("amd64", BuildMethod::Portable), ("arm64", BuildMethod::Portable)]);
        check(None, arm, &[("arm64", BuildMethod::Portable), ("amd64", BuildMethod::Portable)]);
        check(Some("host-tuple"), arm, &[("arm64", BuildMethod::Installed)]);
        check(Some(intel), intel, &[("amd64", BuildMethod::Installed)]);
        check(Some(arm), intel, &[("arm64", BuildMethod::Installed)]);
        assert!(wanted(Some("x86_64-pc-windows-msvc"), intel).is_err());
    }

    #[test]
    fn errors_are_summarized_in_one_line() {
        let output =
            "`rustup target add x` failed (exit status: 1): info: downloading rust-std\nerror: no network\ninfo: bye";
        assert_eq!(summarize_error(&anyhow!(output).context("no library")), "no library: no network");
        assert_eq!(
            summarize_error(&anyhow!("no library: this Rust is not rustup's")),
            "no library: this Rust is not rustup's"
        );
    }
}
