//! Declared skips. A test that cannot run on this machine, entirely or in part, reports it here.
//!
//! In CI that is a failure unless `integration-tests/allowed-skips.txt` names both the test and what the machine lacks.

use std::fmt;
use std::io::Write;

use anyhow::{Context, Result, ensure};

use crate::machine::Need;

/// Compiled in, so that a test binary also works outside the repository.
const ALLOWED: &str = include_str!("../../allowed-skips.txt");

/// Reports that the current test is skipped, entirely or in part, because the machine lacks something, such as `"IPv6"`.
///
/// Call it on the test's own thread, which the harness names after the test.
///
/// # Panics
///
/// In CI, unless the list allows the skip.
#[track_caller]
pub fn because(missing: &str) {
    if let Err(error) = named(std::thread::current().name().unwrap_or("(unnamed thread)"), missing) {
        panic!("{error:#}");
    }
}

/// Returns whether the current test must be skipped, and if so reports it like [`because`].
#[must_use]
#[track_caller]
pub fn unless(need: Need) -> bool {
    let Some(missing) = need.missing() else { return false };
    because(missing);
    true
}

/// The error of a test that cannot go on because the machine lacks something. Its harness reports a skip.
#[derive(Debug)]
pub struct Missing(String);

impl Missing {
    pub fn new(missing: impl Into<String>) -> Missing {
        Missing(missing.into())
    }

    pub fn what(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "this machine lacks {}", self.0)
    }
}

impl std::error::Error for Missing {}

/// Finds a report of [`named`] in a line of output, and returns the test and what is missing.
pub fn parse(line: &str) -> Option<(&str, &str)> {
    // The harness may have begun the line.
    line.split_once("skipped: ")?.1.split_once(": this machine lacks ")
}

/// Like [`because`], for a test without a thread of its name. It returns the failure, so that a custom harness can clean up.
pub fn named(test: &str, missing: &str) -> Result<()> {
    // The harness captures `eprintln!`, but not a direct write.
    let line = format!("skipped: {test}: this machine lacks {missing}\n");
    std::io::stderr().write_all(line.as_bytes()).context("report a skipped test")?;
    decide(ALLOWED, std::env::var("CI").is_ok_and(|value| value == "true"), test, missing)
}

/// The skips that CI allows, one per line, for the output of a test run.
pub fn allowed() -> String {
    entries(ALLOWED).map(|(test, missing)| format!("{test}: lacks {missing}\n")).collect()
}

fn decide(list: &str, in_ci: bool, test: &str, missing: &str) -> Result<()> {
    let covers = |name: &str| name == test || (name.ends_with("::") && test.starts_with(name));
    ensure!(
        !in_ci || entries(list).any(|(name, listed)| covers(name) && listed == missing),
        "{test} must not be skipped in CI, but this machine lacks {missing}: \
         provide it, or add the line `{test} {missing}` to integration-tests/allowed-skips.txt"
    );
    Ok(())
}

/// Each entry's test name or module prefix, and what the machine lacks.
fn entries(list: &str) -> impl Iterator<Item = (&str, &str)> {
    let lines = list.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').map_or((line, ""), |(name, missing)| (name, missing.trim_start())))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const LIST: &str = "# comment\n\nnet::sctp   SCTP\nlabels::  an SELinux policy\n";

    #[test]
    fn any_skip_is_allowed_outside_ci() {
        assert!(decide(LIST, false, "net::ipv6", "IPv6").is_ok());
    }

    #[test]
    fn ci_allows_listed_tests_and_modules() {
        assert!(decide(LIST, true, "net::sctp", "SCTP").is_ok());
        assert!(decide(LIST, true, "labels::files", "an SELinux policy").is_ok());
    }

    #[test]
    fn ci_rejects_other_tests_and_other_reasons() {
        for (test, missing) in
            [("net::ipv6", "SCTP"), ("net::sctp_too", "SCTP"), ("net::sctp", "root"), ("#", "comment")]
        {
            let error = decide(LIST, true, test, missing).unwrap_err().to_string();
            assert!(error.contains(&format!("`{test} {missing}`")), "{error}");
        }
    }

    /// Appends all Rust sources below `directory` to `text`.
    fn read_sources(directory: &Path, text: &mut String) {
        for entry in std::fs::read_dir(directory).unwrap().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            if is_directory && !name.starts_with('.') && !entry.path().join("CACHEDIR.TAG").exists() && name != "target"
            {
                read_sources(&entry.path(), text);
            } else if name.ends_with(".rs") {
                text.push_str(&std::fs::read_to_string(entry.path()).unwrap());
            }
        }
    }

    fn sources() -> String {
        let mut text = String::new();
        read_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), &mut text);
        text
    }

    fn last_segment(name: &str) -> &str {
        name.trim_end_matches("::").rsplit("::").next().unwrap()
    }

    #[test]
    fn every_entry_names_an_existing_test_and_a_reason() {
        let sources = sources();
        for (name, missing) in entries(ALLOWED) {
            let last = last_segment(name);
            let forms = [format!("fn {last}("), format!("mod {last};"), format!(", \"{name}\", ")];
            assert!(forms.iter().any(|form| sources.contains(form)), "no test, module or scenario is named {name}");
            assert!(!missing.is_empty(), "the entry {name} does not state what the machine lacks");
        }
    }

    #[test]
    fn every_ignored_test_is_listed_or_names_what_runs_it() {
        let sources = sources();
        let mut lines = sources.lines().map(str::trim);
        while let Some(attribute) = lines.find(|line| line.starts_with("#[ignore")) {
            let (test, _) = lines.find_map(|line| line.split_once("fn ")?.1.split_once('(')).unwrap();
            assert!(
                attribute.contains("\"run by ") || entries(ALLOWED).any(|(name, _)| last_segment(name) == test),
                "{test} is ignored: start its reason with \"run by\", or add it to integration-tests/allowed-skips.txt"
            );
        }
    }
}
