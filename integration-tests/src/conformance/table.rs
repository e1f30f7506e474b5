//! The table of current results: one line per test, with its state, its duration and the first line of the failure or
//! skip reason.
//!
//! The table never regresses. A test that has passed keeps its line, so every run reports it as a regression until it
//! passes again.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};

use super::{Outcome, SpecState};

/// The recorded outcomes, by test name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Table(BTreeMap<String, Outcome>);

/// The differences between a run and the table.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TableChanges {
    /// Tests that passed for the first time.
    pub better: Vec<String>,
    /// Tests that passed before but not in this run, with the reason.
    pub worse: Vec<(String, String)>,
}

impl Table {
    /// Reads the table. A missing file is an empty table.
    pub fn read(path: &Path) -> Result<Table> {
        if !path.exists() {
            return Ok(Table::default());
        }
        let text = std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
        Table::parse(&text).with_context(|| format!("read {}", path.display()))
    }

    fn parse(text: &str) -> Result<Table> {
        let rows = text.lines().map(|line| parse(line).with_context(|| format!("invalid table row: {line}")));
        rows.map(|row| row.map(|row| (row.name.clone(), row))).collect::<Result<_>>().map(Table)
    }

    pub fn write(&self, path: &Path) -> Result<()> {
        std::fs::write(path, self.text()).with_context(|| format!("write {}", path.display()))
    }

    fn text(&self) -> String {
        let line = |row: &Outcome| {
            format!("{}\t{}\t{}\t{}", row.name, state_name(row.state), row.seconds, row.reason).trim_end().to_owned()
                + "\n"
        };
        self.0.values().map(line).collect()
    }

    /// Returns the number of tests in `state`.
    pub fn count(&self, state: SpecState) -> usize {
        self.0.values().filter(|row| row.state == state).count()
    }

    /// Merges the outcomes of a run. A test that still passes keeps its old line, so that durations alone do not change
    /// the table.
    pub fn merge(&mut self, outcomes: &[Outcome]) -> TableChanges {
        let mut changes = TableChanges::default();
        for outcome in outcomes {
            let passes = outcome.state == SpecState::Passed;
            let passed = self.0.get(&outcome.name).is_some_and(|before| before.state == SpecState::Passed);
            match (passed, passes) {
                (true, true) => continue,
                (true, false) => {
                    changes.worse.push((outcome.name.clone(), outcome.reason.clone()));
                    continue;
                }
                (false, true) => changes.better.push(outcome.name.clone()),
                (false, false) => {}
            }
            self.0.insert(outcome.name.clone(), outcome.clone());
        }
        changes
    }
}

fn state_name(state: SpecState) -> &'static str {
    match state {
        SpecState::Passed => "passed",
        SpecState::Failed => "failed",
        SpecState::Skipped => "skipped",
    }
}

fn parse(line: &str) -> Option<Outcome> {
    let mut columns = line.split('\t');
    let name = columns.next()?.to_owned();
    let state = columns.next()?;
    let state = [SpecState::Passed, SpecState::Failed, SpecState::Skipped]
        .into_iter()
        .find(|candidate| state_name(*candidate) == state)?;
    let seconds = columns.next()?.parse().ok()?;
    Some(Outcome { name, state, seconds, reason: columns.next().unwrap_or_default().to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(name: &str, state: SpecState, seconds: u64, reason: &str) -> Outcome {
        Outcome { name: name.to_owned(), state, seconds, reason: reason.to_owned() }
    }

    #[test]
    fn regression_is_reported_until_test_passes_again() {
        let mut table = Table::default();
        let first = [
            outcome("b", SpecState::Passed, 3, ""),
            outcome("a", SpecState::Failed, 4, "why"),
            outcome("c", SpecState::Skipped, 0, "no node"),
        ];
        assert_eq!(table.merge(&first).better, ["b"]);
        let text = "a\tfailed\t4\twhy\nb\tpassed\t3\nc\tskipped\t0\tno node\n";
        assert_eq!(table.text(), text);
        assert_eq!(Table::parse(text).unwrap(), table);

        for _ in 0..2 {
            let changes = table.merge(&[outcome("b", SpecState::Failed, 9, "late")]);
            assert_eq!(changes.worse, [("b".to_owned(), "late".to_owned())]);
        }
        assert_eq!(table.text(), text);
        assert_eq!(table.merge(&[outcome("b", SpecState::Passed, 9, "")]), TableChanges::default());
        assert_eq!(table.merge(&[outcome("a", SpecState::Passed, 9, "")]).better, ["a"]);
        assert_eq!((table.count(SpecState::Passed), table.count(SpecState::Failed)), (2, 0));
    }

    #[test]
    fn parse_error_quotes_invalid_row() {
        assert!(Table::parse("a\tperhaps\t1\n").unwrap_err().to_string().contains("perhaps"));
    }
}
