//! `cargo xtask exports`: checks with cargo-semver-checks that the crates still export what a release did.
//!
//! The tool is given finished rustdoc output. On its own, it would build each crate outside the workspace, without the
//! lock file and the patched dependencies.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::command;

use crate::{cargo, tools};

const VERSION: &str = "0.51.0";
/// The release to compare with.
pub(crate) const BASELINE: &str = "aab67e90";
/// The beginnings of findings that the changelog explains.
const ACCEPTED: &[&str] = &[];
/// The settings that the tool itself uses, because rustdoc's JSON output is unstable.
const JSON_OUTPUT: [(&str, &str); 2] = [
    ("RUSTC_BOOTSTRAP", "1"),
    (
        "RUSTDOCFLAGS",
        "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow",
    ),
];

pub(crate) fn run() -> Result<()> {
    let directory = workspace().join("target/exports");
    let baseline = document_baseline(&directory)?;
    let current = document(&workspace(), &directory.join("current"))?;
    let tool = tools::ensure("cargo-semver-checks", VERSION)?;
    let mut broken = Vec::new();
    let crates = documented_crates(&baseline)?;
    for name in &crates {
        eprintln!("── exports of {name}");
        let file = format!("{name}.json");
        let mut check = Command::new(&tool);
        check.args(["semver-checks", "--release-type=minor", "--color=never"]);
        check.arg("--baseline-rustdoc").arg(baseline.join(&file)).arg("--current-rustdoc").arg(current.join(&file));
        let output = check.output().context("start cargo-semver-checks")?;
        let report = String::from_utf8_lossy(&output.stdout);
        if !output.status.success() && !is_accepted(&report, ACCEPTED) {
            eprintln!("{report}{}", String::from_utf8_lossy(&output.stderr));
            broken.push(name.as_str());
        }
    }
    ensure!(
        broken.is_empty(),
        "exports of {BASELINE} are broken in {}: restore them, and add the new form beside them",
        broken.join(", ")
    );
    eprintln!("── exports: ok, {} crates", crates.len());
    Ok(())
}

/// Whether an accepted difference is a report's only finding. A tool that failed to run reports none.
fn is_accepted(report: &str, accepted: &[&str]) -> bool {
    let lists = report.split("Failed in:\n").skip(1);
    let findings: Vec<&str> = lists.flat_map(|list| list.lines().take_while(|line| !line.is_empty())).collect();
    matches!(findings.as_slice(), [finding] if accepted.iter().any(|start| finding.trim_start().starts_with(start)))
}

/// Documents the release once for each compiler, because both sides need the same JSON format.
fn document_baseline(directory: &Path) -> Result<PathBuf> {
    let compiler = command::run_line("rustc --version")?;
    let compiler = compiler.split(' ').nth(1).context("rustc did not print its version")?;
    let documents = directory.join(format!("{BASELINE}-{compiler}"));
    if documents.exists() {
        return Ok(documents);
    }
    let sources = directory.join(BASELINE);
    let archive = command::output("git", &["-C", &workspace().display().to_string(), "archive", BASELINE])?;
    ensure!(archive.status.success(), "{BASELINE} is not in this repository's history; run `git fetch --unshallow`");
    tar::Archive::new(archive.stdout.as_slice()).unpack(&sources).with_context(|| format!("unpack {BASELINE}"))?;
    let built = document(&sources, &sources.join("target"))?;
    fs::rename(built, &documents).with_context(|| format!("create {}", documents.display()))?;
    fs::remove_dir_all(&sources).with_context(|| format!("remove {}", sources.display()))?;
    Ok(documents)
}

/// Returns a directory with a JSON file for each library of a workspace.
fn document(sources: &Path, target: &Path) -> Result<PathBuf> {
    let documents = target.join("doc");
    // The file of a crate that was since removed would pass the comparison.
    if documents.exists() {
        fs::remove_dir_all(&documents).with_context(|| format!("remove {}", documents.display()))?;
    }
    let manifest = format!("--manifest-path={}", sources.join("Cargo.toml").display());
    let target = format!("--target-dir={}", target.display());
    let arguments = ["doc", "--locked", "--workspace", "--lib", "--no-deps", &manifest, &target];
    cargo::step_with_env("list exports", &arguments, &JSON_OUTPUT)?;
    Ok(documents)
}

fn documented_crates(documents: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(documents).with_context(|| format!("list {}", documents.display()))? {
        names.extend(entry?.file_name().to_string_lossy().strip_suffix(".json").map(str::to_owned));
    }
    ensure!(!names.is_empty(), "{} has no JSON files; remove it and run again", documents.display());
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepted_difference_hides_no_other_failure() {
        let finding = "read now takes 2 parameters instead of 3,";
        let is_accepted = |report: &str| is_accepted(report, &[finding]);
        let accepted = format!("--- failure ---\n\nFailed in:\n  {finding} in compat.rs:468\n");
        let other = "  field ServerConfig.extra in config.rs:9\n";
        assert!(is_accepted(&accepted));
        assert!(!is_accepted(&format!("{accepted}{other}")));
        assert!(!is_accepted(&format!("{accepted}\n--- failure ---\n\nFailed in:\n{other}")));
        assert!(!is_accepted(&format!("Failed in:\n{other}")));
        assert!(!is_accepted(""));
    }
}
