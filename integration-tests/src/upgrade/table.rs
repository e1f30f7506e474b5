//! The results of an upgrade test: what the clients observed during each step.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::load::LoadResults;
use crate::load::samples::longest_gap;

/// A step and its time range.
pub(super) struct Phase {
    pub(super) description: String,
    pub(super) during: Range<Duration>,
}

/// One row per step, and the violated invariants.
#[derive(Debug)]
pub struct Table {
    rows: Vec<Row>,
    violations: Vec<String>,
}

#[derive(Debug)]
struct Row {
    description: String,
    took: Duration,
    /// The longest time that any writer went without an acknowledged write.
    writes: Duration,
    requests: usize,
    failed: usize,
    slowest: Duration,
    /// The longest time that any watcher went without an event.
    watches: Duration,
}

impl Table {
    pub(super) fn new(phases: Vec<Phase>, results: &LoadResults, violations: Vec<String>) -> Table {
        Table { rows: phases.into_iter().map(|phase| Row::new(phase, results)).collect(), violations }
    }

    /// Fails with a list of all violated invariants, if there are any.
    pub fn verdict(&self) -> Result<()> {
        ensure!(self.violations.is_empty(), "{}", self.violations.join("\n       "));
        Ok(())
    }
}

impl Row {
    fn new(Phase { description, during }: Phase, results: &LoadResults) -> Row {
        let requests = results.requests.iter().flatten().filter(|request| during.contains(&request.at));
        let writes = results.written.iter().map(|written| longest_gap(&written.samples, &during)).max();
        let watches = results.watched.iter().map(|watched| longest_gap(&watched.samples, &during)).max();
        Row {
            description,
            took: during.end - during.start,
            writes: writes.unwrap_or_default(),
            requests: requests.clone().count(),
            failed: requests.clone().filter(|request| request.failure.is_some()).count(),
            slowest: requests.map(|request| request.took).max().unwrap_or_default(),
            watches: watches.unwrap_or_default(),
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.rows.iter().map(|row| row.description.len()).max().unwrap_or_default();
        let headers = ["took", "write gap", "requests", "failed", "slowest", "watch gap"];
        let line = |description: &str, cells: [String; 6]| {
            let cells = cells.map(|cell| format!("{cell:>11}")).concat();
            format!("{description:width$}{cells}")
        };
        writeln!(f, "{}", line("", headers.map(str::to_owned)))?;
        let millis = |time: Duration| format!("{} ms", time.as_millis());
        for row in &self.rows {
            let [requests, failed] = [row.requests, row.failed].map(|count| count.to_string());
            let cells =
                [millis(row.took), millis(row.writes), requests, failed, millis(row.slowest), millis(row.watches)];
            writeln!(f, "{}", line(&row.description, cells))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::watches::WatcherLog;
    use super::super::writes::WriterLog;
    use super::*;
    use crate::load::samples::Sample;

    #[test]
    fn row_covers_samples_during_its_step() {
        let sample = |at: u64, failure: Option<&str>| Sample {
            at: Duration::from_millis(at),
            took: Duration::from_millis(at / 100),
            failure: failure.map(str::to_owned),
        };
        let samples = || vec![sample(100, None), sample(400, None), sample(900, None)];
        let results = LoadResults {
            written: vec![WriterLog { samples: samples(), ..WriterLog::default() }],
            requests: vec![vec![sample(100, None), sample(600, Some("refused")), sample(700, None)]],
            watched: vec![WatcherLog { samples: samples(), ..WatcherLog::default() }],
        };
        let phase = |description: &str, from, to| Phase {
            description: description.to_owned(),
            during: Duration::from_millis(from)..Duration::from_millis(to),
        };
        let table =
            Table::new(vec![phase("before", 0, 400), phase("m1", 400, 1_000)], &results, vec!["all".to_owned()]);
        let text = table.to_string();
        let rows = [
            "before     400 ms     300 ms          1          0       1 ms     300 ms",
            "m1         600 ms     500 ms          2          1       7 ms     500 ms",
        ];
        assert_eq!(text.lines().skip(1).collect::<Vec<_>>(), rows);
        assert_eq!(table.verdict().expect_err("an invariant was violated").to_string(), "all");
    }
}
