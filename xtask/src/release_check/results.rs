//! The results for one package: one file per step, so that steps can run in separate processes, and a summary table.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) passed: bool,
    pub(super) seconds: u64,
}

pub(super) struct Results {
    directory: PathBuf,
}

impl Results {
    pub(super) fn new(directory: &Path) -> Results {
        Results { directory: directory.to_owned() }
    }

    /// A missing or damaged file means that the step has not run.
    pub(super) fn get(&self, step: &str) -> Option<Outcome> {
        serde_json::from_slice(&std::fs::read(self.path(step)).ok()?).ok()
    }

    pub(super) fn has_passed(&self, step: &str) -> bool {
        self.get(step).is_some_and(|outcome| outcome.passed)
    }

    pub(super) fn record(&self, step: &str, outcome: Outcome) -> Result<()> {
        std::fs::write(self.path(step), serde_json::to_vec(&outcome)?).with_context(|| format!("record {step}"))
    }

    pub(super) fn clear(&self, step: &str) -> Result<()> {
        match std::fs::remove_file(self.path(step)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error).context(format!("clear {step}")),
            _ => Ok(()),
        }
    }

    fn path(&self, step: &str) -> PathBuf {
        self.directory.join(format!("{step}.json"))
    }
}

pub(super) fn table(rows: &[(&str, Option<Outcome>)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let row = |(name, outcome): &(&str, Option<Outcome>)| match outcome {
        Some(Outcome { passed, seconds }) => {
            let result = if *passed { "passed" } else { "FAILED" };
            format!("{name:width$}   {result}    {}m{:02}s\n", seconds / 60, seconds % 60)
        }
        None => format!("{name:width$}   not run\n"),
    };
    format!("{:width$}   RESULT    TIME\n{}", "STEP", rows.iter().map(row).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSED: Outcome = Outcome { passed: true, seconds: 125 };
    const FAILED: Outcome = Outcome { passed: false, seconds: 7 };

    #[test]
    fn only_a_recorded_pass_lets_a_later_run_skip_a_step() {
        let directory = tempfile::tempdir().unwrap();
        let first = Results::new(directory.path());
        for (step, outcome) in [("passed", PASSED), ("failed", FAILED), ("interrupted", PASSED)] {
            first.record(step, outcome).unwrap();
        }
        first.clear("interrupted").unwrap();
        std::fs::write(first.path("damaged"), r#"{"passed":true"#).unwrap();

        let later = Results::new(directory.path());
        let steps = ["passed", "failed", "interrupted", "damaged", "new"];
        assert_eq!(steps.map(|step| later.has_passed(step)), [true, false, false, false, false]);
    }

    #[test]
    fn table_has_a_row_for_every_step() {
        let table = table(&[("scenarios", Some(PASSED)), ("runtimes", Some(FAILED)), ("vm", None)]);
        let expected = "\
STEP        RESULT    TIME
scenarios   passed    2m05s
runtimes    FAILED    0m07s
vm          not run
";
        assert_eq!(table, expected);
    }
}
