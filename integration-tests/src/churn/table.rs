//! The results of a churn test: requests and failures by access path.

use std::fmt;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::clients::ClientResults;
use super::disruptions::Disruption;
use super::exposure::AccessPath;

/// The maximum number of failures to show.
const MAX_FAILURES_SHOWN: usize = 10;

/// One row per access path and connection type, and any failures.
#[derive(Debug)]
pub struct Table {
    rows: Vec<Row>,
    disruptions: usize,
    took: Duration,
    /// The first failures, each with the disruption during which it occurred.
    failures: Vec<String>,
    /// The error that ended the disruptions early, if any.
    error: Option<String>,
}

#[derive(Debug)]
struct Row {
    access_path: AccessPath,
    keep_alive: bool,
    requests: usize,
    failed: usize,
    slowest: Duration,
}

impl Table {
    pub(super) fn new(results: &[ClientResults], disruptions: &[Disruption], error: Option<String>) -> Table {
        let kinds = AccessPath::ALL.into_iter().flat_map(|access_path| [(access_path, false), (access_path, true)]);
        let last = results.iter().filter_map(|client| client.samples.last()).map(|request| request.at).max();
        Table {
            rows: kinds.map(|(access_path, keep_alive)| Row::new(access_path, keep_alive, results)).collect(),
            disruptions: disruptions.len(),
            took: last.unwrap_or_default(),
            failures: failures(results, disruptions),
            error,
        }
    }

    /// Returns the table, or the error in `after`. A failure in the table takes precedence, because the later error may
    /// be its consequence.
    pub(super) fn with_cleanup_result(self, after: Result<()>) -> Result<Table> {
        if self.verdict().is_ok() { after.map(|()| self) } else { Ok(self) }
    }

    /// Fails if a request failed or the test did not run completely.
    pub fn verdict(&self) -> Result<()> {
        let failed: usize = self.rows.iter().map(|row| row.failed).sum();
        let unused_path = self.rows.iter().find(|row| row.requests == 0);
        ensure!(self.error.is_none(), "{}", self.error.as_deref().unwrap_or_default());
        ensure!(failed == 0, "{failed} requests failed; first: {}", self.failures.join("\n       "));
        ensure!(unused_path.is_none(), "an access path received no requests");
        Ok(())
    }
}

/// Describes the first failures.
fn failures(results: &[ClientResults], disruptions: &[Disruption]) -> Vec<String> {
    let visits = results.iter().flat_map(|client| client.samples.iter().map(move |request| (client, request)));
    let mut failures: Vec<(Duration, String)> = visits
        .filter_map(|(client, request)| {
            let reason = request.failure.as_ref()?;
            let disruption = disruptions
                .iter()
                .find(|disruption| disruption.during.contains(&request.at))
                .map_or("between", |disruption| disruption.description.as_str());
            let connection = if client.keep_alive { "a keep-alive" } else { "a new" };
            let seconds = request.at.as_secs_f64();
            Some((
                request.at,
                format!(
                    "after {seconds:.2} s ({disruption}), {} on {connection} connection: {reason}",
                    client.access_path
                ),
            ))
        })
        .collect();
    failures.sort();
    failures.into_iter().take(MAX_FAILURES_SHOWN).map(|(_, failure)| failure).collect()
}

impl Row {
    fn new(access_path: AccessPath, keep_alive: bool, results: &[ClientResults]) -> Row {
        let visits = results
            .iter()
            .filter(|client| (client.access_path, client.keep_alive) == (access_path, keep_alive))
            .flat_map(|client| &client.samples);
        Row {
            access_path,
            keep_alive,
            requests: visits.clone().count(),
            failed: visits.clone().filter(|request| request.failure.is_some()).count(),
            slowest: visits.map(|request| request.took).max().unwrap_or_default(),
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:24}{:>11}{:>11}{:>11}", "", "requests", "failed", "slowest")?;
        for Row { access_path, keep_alive, requests, failed, slowest } in &self.rows {
            let name = format!("{access_path}, {}", if *keep_alive { "kept" } else { "new" });
            writeln!(f, "{name:24}{requests:>11}{failed:>11}{:>11}", format!("{} ms", slowest.as_millis()))?;
        }
        let requests: usize = self.rows.iter().map(|row| row.requests).sum();
        let rate = requests as f64 / self.took.as_secs_f64().max(1.0);
        writeln!(
            f,
            "{} disruptions in {:.0} s, {rate:.0} requests per second",
            self.disruptions,
            self.took.as_secs_f64()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::samples::Sample;

    #[test]
    fn requests_are_counted_per_path_and_failure_names_its_disruption() {
        let request = |second: u64, failure: Option<&str>| Sample {
            at: Duration::from_secs(second),
            took: Duration::from_millis(second),
            failure: failure.map(str::to_owned),
        };
        let results = |failure| {
            let visits = |access_path, keep_alive| ClientResults {
                access_path,
                keep_alive,
                samples: vec![request(1, None), request(4, None)],
            };
            let mut results: Vec<ClientResults> = AccessPath::ALL
                .into_iter()
                .flat_map(|access_path| [visits(access_path, false), visits(access_path, true)])
                .collect();
            results[7].samples.push(request(3, failure));
            results
        };
        let disruption = Disruption {
            description: "1: a rolling update".to_owned(),
            during: Duration::from_secs(2)..Duration::from_secs(4),
        };
        let disruptions = [disruption];
        let good = Table::new(&results(None), &disruptions, None);
        good.verdict().expect("nothing failed");
        let line = "Ingress, kept                     3          0       4 ms";
        assert!(good.to_string().contains(line), "{good}");
        assert!(good.to_string().ends_with("1 disruptions in 4 s, 4 requests per second\n"), "{good}");
        let bad = Table::new(&results(Some("refused")), &disruptions, None)
            .verdict()
            .expect_err("one request failed")
            .to_string();
        let expected = "1 requests failed; first: after 3.00 s (1: a rolling update), Ingress on a keep-alive \
             connection: refused";
        assert_eq!(bad, expected);
        let aborted = Table::new(&results(None), &disruptions, Some("no drain".to_owned()));
        assert_eq!(aborted.verdict().expect_err("the run ended early").to_string(), "no drain");
        assert!(Table::new(&[], &disruptions, None).verdict().is_err(), "a run without requests must fail");
        let after = || Err(anyhow::anyhow!("the shop is closed"));
        assert!(aborted.with_cleanup_result(after()).is_ok() && good.with_cleanup_result(after()).is_err());
    }
}
