//! `cargo xtask check`: the step before a commit. It runs only the tests that belong to the change.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use cargo_metadata::Package;
use clap::Args;
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::command;
use xebec_integration_tests::machine::Need;

use crate::cargo::Report;
use crate::tests::{members, run_for_crates, scenario_names, scenarios};
use crate::{cargo, console, setup, sim, tidy};

#[derive(Args)]
pub(crate) struct Options {
    /// Also run the cluster scenarios whose names contain one of these words; needs root
    #[arg(value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Check what differs from this commit, tag or branch
    #[arg(long, value_name = "REVISION", default_value = "HEAD")]
    since: String,
    /// Also test this crate, though it has not changed
    #[arg(short, long, value_name = "CRATE")]
    package: Vec<String>,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let started = Instant::now();
    let members = members()?;
    let crates = select(&members, &changed_files(&workspace(), &options.since)?, &options.package)?;
    if !options.scenarios.is_empty() {
        setup::require(Need::Pods)?;
        ensure_all_match(&options.scenarios, &scenario_names()?)?;
    }
    let names: Vec<&str> = crates.iter().map(|package| package.name.as_str()).collect();
    if !names.is_empty() {
        cargo::step("format", &[&["fmt", "--package"], names.as_slice()].concat())?;
    }
    tidy::run()?;
    if names.contains(&"xebec-console") {
        console::check()?;
    }
    // Cargo skips every crate that the change does not affect.
    cargo::lints()?;
    let mut reports = vec![run_for_crates(&crates)?];
    if names.contains(&"xebec-sim") {
        reports.push(sim::tests()?);
    }
    if !options.scenarios.is_empty() {
        let words: Vec<&str> = options.scenarios.iter().map(String::as_str).collect();
        reports.push(scenarios(&words)?);
    }
    if names.is_empty() {
        eprintln!("── no crate differs from {}; select crates to test with --since or --package", options.since);
    }
    let report = Report::combine(reports.into_iter().map(Ok))?;
    eprintln!("{report}\n── check: ok, {} s", started.elapsed().as_secs());
    Ok(())
}

/// Returns the files that differ from a revision, including deleted and untracked ones, relative to `root`.
fn changed_files(root: &Path, since: &str) -> Result<Vec<String>> {
    let root = root.display().to_string();
    let git = |arguments: &[&str]| command::run("git", &[&["-C", root.as_str()], arguments].concat());
    let tracked = git(&["diff", "--name-only", "--no-renames", "--relative", "-z", "--end-of-options", since, "--"])
        .with_context(|| format!("--since {since} must name a commit, tag or branch of this Git checkout"))?;
    let untracked = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    Ok((tracked + &untracked).split_terminator('\0').map(str::to_owned).collect())
}

/// Returns the named crates and those that contain one of the files.
fn select<'a>(members: &'a [Package], files: &[String], names: &[String]) -> Result<Vec<&'a Package>> {
    let mut selected: Vec<&Package> = files.iter().filter_map(|file| owner(members, &workspace().join(file))).collect();
    for name in names {
        let member = members.iter().find(|member| member.name == *name);
        selected
            .push(member.with_context(|| format!("--package {name}: no such crate; docs/architecture.md lists them"))?);
    }
    selected.sort_by_key(|package| &package.name);
    selected.dedup_by_key(|package| &package.name);
    Ok(selected)
}

/// Crates are nested, so a file belongs to the nearest manifest above it.
fn owner<'a>(members: &'a [Package], file: &Path) -> Option<&'a Package> {
    let mut manifests = file.ancestors().map(|directory| directory.join("Cargo.toml"));
    manifests.find_map(|manifest| members.iter().find(|member| member.manifest_path == manifest))
}

/// Finds a misspelt scenario before the lints and tests take their time.
fn ensure_all_match(words: &[String], scenarios: &[String]) -> Result<()> {
    for word in words {
        let exists = scenarios.iter().any(|name| name.contains(word));
        ensure!(exists, "no scenario matches {word:?}; choose from:\n  {}", scenarios.join("\n  "));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn strings(words: &str) -> Vec<String> {
        words.split_whitespace().map(str::to_owned).collect()
    }

    fn selected(files: &str, names: &str) -> Result<Vec<String>> {
        let members = members()?;
        Ok(select(&members, &strings(files), &strings(names))?.iter().map(|package| package.name.to_string()).collect())
    }

    #[test]
    fn file_selects_its_innermost_crate_once() {
        let files = "store/kv/src/lib.rs cli/src/deleted.rs store/kv/Cargo.toml README.md cli-notes.txt";
        assert_eq!(selected(files, "").unwrap(), ["xebec", "xebec-kv"]);
    }

    #[test]
    fn named_crates_are_added_and_must_exist() {
        assert_eq!(selected("store/src/lib.rs", "till").unwrap(), ["till", "xebec-store"]);
        assert!(selected("", "stor").unwrap_err().to_string().starts_with("--package stor: no such crate"));
    }

    #[test]
    fn every_word_must_match_a_scenario() {
        let scenarios = strings("network::ingress workloads::jobs");
        ensure_all_match(&strings("network:: jobs"), &scenarios).unwrap();
        let error = ensure_all_match(&strings("jobs ingres_"), &scenarios).unwrap_err();
        assert!(error.to_string().starts_with("no scenario matches \"ingres_\""), "{error}");
    }

    #[test]
    fn edited_moved_and_untracked_files_count_as_changed() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let git = |line: &str| {
            command::run("git", &[vec!["-C".to_owned(), root.display().to_string()], strings(line)].concat()).unwrap()
        };
        git("init");
        for name in ["edited", "moved", "same", ".gitignore"] {
            fs::write(root.join(name), "ignored").unwrap();
        }
        git("add .");
        let base = git("write-tree");
        git("mv moved target");
        for name in ["edited", "ignored", "new é"] {
            fs::write(root.join(name), "changed text").unwrap();
        }
        assert_eq!(changed_files(root, base.trim()).unwrap(), ["edited", "moved", "target", "new é"]);
        assert!(changed_files(root, "--stat").unwrap_err().to_string().starts_with("--since --stat must name"));
    }
}
