//! The steps of the release check and their commands.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::{BINARY_VARIABLE, workspace};

use crate::tests::SCENARIO_ARGS;

const STORE_ARGS: [&str; 4] = ["test", "--workspace", "--test", "processes"];
const STORE_ITERATIONS: [(&str, &str); 3] =
    [("XEBEC_KILLS", "200"), ("XEBEC_POWER_CUTS", "50"), ("XEBEC_OVERWRITES", "1000000")];

#[derive(Debug)]
pub(super) struct CheckStep {
    pub(super) name: String,
    action: Action,
}

#[derive(Debug)]
enum Action {
    /// An xtask command that tests the working tree.
    OnSource(&'static str),
    /// The store's process tests, with more iterations than `cargo xtask test` has time for.
    Store,
    Scenarios,
    /// An xtask command that takes the binary.
    OnBinary(String),
    /// An xtask command that takes the package.
    OnPackage(String),
}

impl CheckStep {
    pub(super) fn command(&self, package: &Path, binary: &Path) -> Result<Command> {
        // Use /proc/self/exe instead of xtask's path, because a step's build may replace that file.
        let mut xtask = Command::new("/proc/self/exe");
        let (arguments, flag, file) = match &self.action {
            Action::OnBinary(arguments) => (arguments, "--xebec", binary),
            Action::OnPackage(arguments) => (arguments, "--package", package),
            Action::OnSource(arguments) => {
                xtask.args(arguments.split(' '));
                return Ok(xtask);
            }
            Action::Store => {
                let mut cargo = Command::new("cargo");
                cargo.args(STORE_ARGS).envs(STORE_ITERATIONS);
                return Ok(cargo);
            }
            Action::Scenarios => {
                let mut cargo = Command::new("cargo");
                cargo.args(SCENARIO_ARGS).env(BINARY_VARIABLE, binary);
                return Ok(cargo);
            }
        };
        xtask.args(arguments.split(' ')).arg("--yes").arg(flag).arg(file);
        Ok(xtask)
    }
}

/// Returns the commits of all releases, which are the directory names in `integration-tests/released`.
pub(super) fn releases() -> Result<Vec<String>> {
    let directory = workspace().join("integration-tests/released");
    let entries = std::fs::read_dir(&directory).with_context(|| format!("list {}", directory.display()))?;
    let mut releases = Vec::new();
    for entry in entries {
        releases.push(entry?.file_name().to_string_lossy().into_owned());
    }
    releases.sort();
    Ok(releases)
}

pub(super) fn all(releases: &[String]) -> Vec<CheckStep> {
    let step = |name: &str, action| CheckStep { name: name.to_owned(), action };
    let mut steps = vec![
        step("exports", Action::OnSource("exports")),
        step("tests", Action::OnSource("test --all --yes")),
        step("firewalls", Action::OnSource("firewalls --yes")),
        step("tokens", Action::OnSource("tokens")),
        step("store", Action::Store),
        step("scenarios", Action::Scenarios),
        step("conformance", Action::OnBinary("conformance".to_owned())),
        step("runtimes", Action::OnBinary("runtimes".to_owned())),
    ];
    for debian in [12, 13] {
        steps.push(step(&format!("vm-debian-{debian}"), Action::OnPackage(format!("vm --debian {debian}"))));
    }
    // Run after the VM steps, so that their build of the last release is reused.
    for release in releases {
        let upgrade = format!("upgrade --from {release} --back");
        steps.push(step(&format!("upgrade-from-{release}"), Action::OnBinary(upgrade)));
    }
    steps
}

/// Returns the steps whose names start with one of the prefixes, or all steps if none is given.
pub(super) fn select<'a>(steps: &'a [CheckStep], prefixes: &[String]) -> Result<Vec<&'a CheckStep>> {
    let names: Vec<&str> = steps.iter().map(|step| step.name.as_str()).collect();
    for prefix in prefixes {
        let exists = names.iter().any(|name| name.starts_with(prefix));
        ensure!(exists, "unknown step {prefix:?}; available steps: {}", names.join(", "));
    }
    let is_selected =
        |step: &&CheckStep| prefixes.is_empty() || prefixes.iter().any(|prefix| step.name.starts_with(prefix));
    Ok(steps.iter().filter(is_selected).collect())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn steps_are_selected_by_name_prefix() {
        let steps = all(&["aaa".to_owned(), "bbb".to_owned()]);
        let names = |prefix: &str| -> Result<Vec<&str>> {
            Ok(select(&steps, &[prefix.to_owned()])?.iter().map(|step| step.name.as_str()).collect())
        };
        assert_eq!(names("upgrade").unwrap(), ["upgrade-from-aaa", "upgrade-from-bbb"]);
        assert!(names("scenery").unwrap_err().to_string().contains("scenarios, conformance"));
        assert_eq!(select(&steps, &[]).unwrap().len(), steps.len());
    }

    #[test]
    fn every_step_is_a_valid_xtask_command() {
        for step in
            all(&releases().unwrap()).iter().filter(|step| !matches!(step.action, Action::Store | Action::Scenarios))
        {
            let command = step.command(Path::new("xebec.deb"), Path::new("xebec")).unwrap();
            let arguments = std::iter::once(command.get_program()).chain(command.get_args());
            if let Err(error) = crate::Arguments::try_parse_from(arguments) {
                panic!("{}: {error}", step.name);
            }
        }
    }
}
