//! `cargo xtask kustomize`: builds every kustomization in directory trees with Xebec and with kubectl, and compares the
//! objects.
//!
//! Both run in an empty network namespace, so kubectl fails on remote bases instead of downloading them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::Value;
use xebec_integration_tests::artifacts::Profile;
use xebec_integration_tests::clients::Clients;

const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
const BUILD_TIMEOUT: &str = "120s";
/// Xebec's messages for the fields that docs/differences/kubectl.md lists as unsupported.
const UNSUPPORTED_FIELD_MESSAGES: [&str; 7] = [
    "openapi: only version",
    "transformerAnnotations are not supported",
    "needsHashSuffix is supported only",
    "originAnnotations are not supported",
    "is not supported as a plugin",
    "generators: unknown field",
    "transformers: unknown field",
];

#[derive(Args)]
pub(crate) struct Options {
    /// The directory trees to search for kustomizations
    #[arg(value_name = "DIR", required = true)]
    trees: Vec<PathBuf>,
    /// Use this xebec binary instead of building one
    #[arg(long, value_name = "FILE")]
    xebec: Option<PathBuf>,
    /// Use this kubectl binary instead of building one
    #[arg(long, value_name = "FILE")]
    kubectl: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Same,
    Unsupported,
    Different,
    Failed,
    Remote,
    OnlyXebecBuilds,
    NeitherBuilds,
}

impl Outcome {
    fn label(self) -> &'static str {
        match self {
            Outcome::Same => "same objects",
            Outcome::Unsupported => "unsupported field",
            Outcome::Different => "different objects",
            Outcome::Failed => "Xebec fails",
            Outcome::Remote => "not compared: remote base",
            Outcome::OnlyXebecBuilds => "not compared: only Xebec builds it",
            Outcome::NeitherBuilds => "not compared: neither builds it",
        }
    }
}

/// Fails unless Xebec builds the same objects as kubectl, in the same order, or names an unsupported field.
pub(crate) fn run(options: &Options) -> Result<()> {
    let mut dirs = BTreeSet::new();
    for tree in &options.trees {
        find(tree, &mut dirs).with_context(|| format!("search {}", tree.display()))?;
    }
    let xebec = crate::xebec(options.xebec.as_deref(), Profile::Dev)?;
    let kubectl = match &options.kubectl {
        Some(binary) => binary.clone(),
        None => Clients::build()?.binary("kubectl"),
    };
    let probe = kustomize(&kubectl, Path::new("--help"))?;
    ensure!(probe.status.success(), "run kubectl in a network namespace: {}", String::from_utf8_lossy(&probe.stderr));
    let mut counts = BTreeMap::new();
    for dir in &dirs {
        let (outcome, detail) = compare(&kustomize(&kubectl, dir)?, &kustomize(&xebec, dir)?);
        if let Some(detail) = detail {
            eprintln!("{}: {}\n    {detail}", outcome.label(), dir.display());
        }
        *counts.entry(outcome).or_insert(0) += 1;
    }
    eprintln!("{:6} kustomizations", dirs.len());
    for (outcome, count) in &counts {
        eprintln!("{count:6} {}", outcome.label());
    }
    let occurred = |outcome| counts.contains_key(&outcome);
    ensure!(!occurred(Outcome::Different) && !occurred(Outcome::Failed), "Xebec does not match kubectl");
    ensure!(occurred(Outcome::Same) || occurred(Outcome::Unsupported), "found no kustomization that kubectl builds");
    Ok(())
}

/// Does not follow symlinks to directories, which may form cycles.
fn find(dir: &Path, found: &mut BTreeSet<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            find(&entry.path(), found)?;
        } else if FILE_NAMES.iter().any(|name| entry.file_name() == *name) {
            found.insert(dir.to_owned());
        }
    }
    Ok(())
}

fn kustomize(binary: &Path, argument: &Path) -> Result<Output> {
    let mut command = Command::new("unshare");
    if !nix::unistd::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.args(["--net", "timeout", BUILD_TIMEOUT]).arg(binary).arg("kustomize").arg(argument);
    command.output().context("run unshare")
}

/// Returns the outcome, and an explanation if it deserves attention.
fn compare(kubectl: &Output, xebec: &Output) -> (Outcome, Option<String>) {
    let error = String::from_utf8_lossy(&xebec.stderr);
    let message = error.trim().replace('\n', "\n    ");
    let is_unsupported = UNSUPPORTED_FIELD_MESSAGES.iter().any(|known| error.contains(known));
    match (kubectl.status.success(), xebec.status.code()) {
        (true, Some(0)) => match output_difference(&kubectl.stdout, &xebec.stdout) {
            Ok(None) => (Outcome::Same, None),
            Ok(difference) => (Outcome::Different, difference),
            Err(error) => (Outcome::Different, Some(format!("{error:#}"))),
        },
        (true, Some(1)) if is_unsupported => (Outcome::Unsupported, Some(message)),
        (false, Some(0)) => (Outcome::OnlyXebecBuilds, None),
        (false, Some(1)) if error.contains("remote base") => (Outcome::Remote, None),
        (false, Some(1)) => (Outcome::NeitherBuilds, None),
        _ => (Outcome::Failed, Some(format!("{}: {message}", xebec.status))),
    }
}

fn output_difference(kubectl: &[u8], xebec: &[u8]) -> Result<Option<String>> {
    if kubectl == xebec {
        return Ok(None);
    }
    let expected = objects(kubectl).context("parse kubectl's output")?;
    let actual = objects(xebec).context("parse Xebec's output")?;
    if expected.len() != actual.len() {
        return Ok(Some(format!("kubectl builds {} objects, Xebec {}", expected.len(), actual.len())));
    }
    Ok(expected.iter().zip(&actual).find_map(|(expected, actual)| {
        let found = difference(Some(expected), Some(actual))?;
        Some(format!("{} {} {found}", expected["kind"], expected["metadata"]["name"]))
    }))
}

fn objects(output: &[u8]) -> Result<Vec<Value>> {
    let options = serde_saphyr::options! { budget: None, legacy_octal_numbers: true, with_snippet: false };
    Ok(serde_saphyr::from_multiple_with_options(str::from_utf8(output)?, options)?)
}

/// Returns the path and both values of the first field that differs.
fn difference(expected: Option<&Value>, actual: Option<&Value>) -> Option<String> {
    let show = |value: Option<&Value>| value.map_or_else(|| "nothing".to_owned(), Value::to_string);
    match (expected, actual) {
        _ if expected == actual => None,
        (Some(Value::Object(expected)), Some(Value::Object(actual))) => {
            let mut names = expected.keys().chain(actual.keys());
            names.find_map(|name| Some(format!(".{name}{}", difference(expected.get(name), actual.get(name))?)))
        }
        (Some(Value::Array(expected)), Some(Value::Array(actual))) => (0..=expected.len())
            .find_map(|index| Some(format!("[{index}]{}", difference(expected.get(index), actual.get(index))?))),
        _ => Some(format!(": kubectl has {:.200}, Xebec {:.200}", show(expected), show(actual))),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;

    fn exit(code: i32, text: &str) -> Output {
        Output { status: ExitStatus::from_raw(code << 8), stdout: text.into(), stderr: text.into() }
    }

    #[test]
    fn outcome_depends_on_objects_and_exit_codes() {
        for (kubectl, xebec, expected) in [
            (exit(0, "a: b"), exit(0, "{a: 'b'}"), Outcome::Same),
            (exit(0, "a: null"), exit(0, "{}"), Outcome::Different),
            (exit(0, "a: b"), exit(0, "a: b\n---\na: c"), Outcome::Different),
            (exit(0, ""), exit(1, "openapi: only version v1"), Outcome::Unsupported),
            (exit(0, ""), exit(1, "invalid indentation"), Outcome::Failed),
            (exit(1, ""), exit(101, "panicked"), Outcome::Failed),
            (exit(1, ""), exit(1, "remote base x is not supported"), Outcome::Remote),
        ] {
            assert_eq!(compare(&kubectl, &xebec).0, expected, "{xebec:?}");
        }
    }

    #[test]
    fn difference_names_the_field() {
        let found = output_difference(b"a: [1]", b"a: [1, 2]").unwrap().unwrap();
        assert!(found.ends_with(".a[1]: kubectl has nothing, Xebec 2"), "{found}");
    }
}
