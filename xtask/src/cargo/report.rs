//! Reads the output of tests: what passed, what was skipped and why, and what failed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Result, ensure};
use xebec_integration_tests::skip;

/// The result of steps in which nothing failed.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// Without the tests that skipped a part.
    pub(crate) passed: usize,
    /// Each skipped test, and what the machine lacks for it.
    skipped: BTreeMap<String, String>,
}

impl Report {
    /// Skips a whole step. In CI that is an error.
    pub(crate) fn skip(name: &str, missing: &str) -> Result<Report> {
        skip::named(name, missing)?;
        Ok(Report { passed: 0, skipped: BTreeMap::from([(name.to_owned(), missing.to_owned())]) })
    }

    /// Returns the total, or an error that lists every failed step.
    pub(crate) fn combine(steps: impl IntoIterator<Item = Result<Report>>) -> Result<Report> {
        let mut total = Report::default();
        let mut errors = Vec::new();
        for step in steps {
            match step {
                Ok(report) => {
                    total.passed += report.passed;
                    total.skipped.extend(report.skipped);
                }
                Err(error) => errors.push(format!("{error:#}")),
            }
        }
        ensure!(errors.is_empty(), "{}", errors.join("\n\n"));
        Ok(total)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (test, missing) in &self.skipped {
            by_reason.entry(missing).or_default().push(test);
        }
        for (missing, tests) in by_reason {
            writeln!(formatter, "{} skipped, entirely or in part, because this machine lacks {missing}:", tests.len())?;
            writeln!(formatter, "  {}", tests.join("\n  "))?;
        }
        write!(formatter, "{} passed, 0 failed, {} skipped", self.passed, self.skipped.len())
    }
}

/// A summary of test output: the number of passed tests and the output of failed ones.
#[derive(Default)]
pub(crate) struct TestSummary {
    /// From the final line of each test binary, because other output may split a test's own line. The standard harness
    /// counts a test that skips itself as passed.
    passed: usize,
    skipped: BTreeMap<String, String>,
    ignored: BTreeSet<String>,
    lines: Vec<String>,
    in_failure: bool,
}

impl TestSummary {
    /// Maximum number of lines to repeat. The last lines are kept, because they are the most informative.
    const MAX_LINES: usize = 150;

    pub(crate) fn parse_line(&mut self, line: &str) {
        let counts = line.strip_prefix("test result: ").and_then(|rest| rest.split(' ').nth(1));
        self.passed += counts.and_then(|count| count.parse::<usize>().ok()).unwrap_or_default();
        self.skipped.extend(skip::parse(line).map(|(test, missing)| (test.to_owned(), missing.to_owned())));
        let ignored = line.strip_prefix("test ").and_then(|rest| rest.strip_suffix(" ... ignored"));
        self.ignored.extend(ignored.map(str::to_owned));
        self.in_failure = match line.strip_prefix("test ") {
            Some(outcome) => outcome.contains("... FAILED"),
            None => self.in_failure || line == "failures:",
        };
        if self.in_failure {
            self.lines.push(line.to_owned());
        }
    }

    pub(crate) fn any_passed(&self) -> bool {
        self.passed > 0
    }

    pub(crate) fn skipped(&self) -> usize {
        self.skipped.len()
    }

    pub(crate) fn into_report(self) -> Report {
        let counted_as_passed = self.skipped.keys().filter(|test| !self.ignored.contains(*test)).count();
        Report { passed: self.passed.saturating_sub(counted_as_passed), skipped: self.skipped }
    }

    pub(crate) fn failures(&self) -> String {
        let last = &self.lines[self.lines.len().saturating_sub(Self::MAX_LINES)..];
        last.iter().map(|line| format!("\n{line}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcomes(output: &str) -> TestSummary {
        let mut outcomes = TestSummary::default();
        output.lines().for_each(|line| outcomes.parse_line(line));
        outcomes
    }

    fn failures_of(output: &str) -> String {
        outcomes(output).failures()
    }

    #[test]
    fn passed_tests_are_counted() {
        let output =
            "running 3 tests\ntest a ... ok\ntest b ... FAILED\ntest c ... ok (1.0 s)\ntest result: FAILED. 2 passed";
        assert_eq!(outcomes(output).passed, 2);
    }

    #[test]
    fn skipped_tests_are_named_and_do_not_count_as_passed() {
        let standard = "test a ... skipped: a: this machine lacks IPv6\nok\nskipped: a: this machine lacks IPv6\n\
                    test b ... ok\ntest result: ok. 2 passed; 0 failed";
        let scenarios = "skipped: c::d: this machine lacks IPv6\ntest c::d ... ignored\ntest result: ok. 3 passed";
        let total = Report::combine([standard, scenarios].map(|output| Ok(outcomes(output).into_report()))).unwrap();
        let expected = "2 skipped, entirely or in part, because this machine lacks IPv6:\n  a\n  c::d\n\
                    4 passed, 0 failed, 2 skipped";
        assert_eq!(total.to_string(), expected);
    }

    #[test]
    fn filter_that_matches_no_test_is_detected() {
        let none = "running 0 tests\n\ntest result: ok. 0 passed; 0 failed; 0 ignored; 9 filtered out\n";
        let uncaptured = "running 1 test\ntest a ... output\nok\n\ntest result: ok. 1 passed; 0 failed\n";
        assert!(!outcomes(none).any_passed());
        assert!(outcomes(&format!("{none}{uncaptured}{none}")).any_passed());
    }

    #[test]
    fn failed_scenarios_are_repeated_with_their_reasons() {
        let output = "test a ... ok (1.0 s)\ntest b ... FAILED (2.0 s)\n  too late\ntest c ... ok (1.0 s)\nthe logs";
        assert_eq!(failures_of(output), "\ntest b ... FAILED (2.0 s)\n  too late");
    }

    #[test]
    fn failures_are_repeated_and_nothing_else_is() {
        let good = "running 1 test\ntest a ... ok\n\ntest result: ok. 1 passed\n";
        let bad = "test b ... FAILED\n\nfailures:\n\n---- b stdout ----\ntoo late\n\nfailures:\n    b\n\ntest result: FAILED.";
        assert_eq!(failures_of(good), "");
        let expected = "\ntest b ... FAILED\n\nfailures:\n\n---- b stdout ----\ntoo late\n\nfailures:\n    b\n";
        assert_eq!(failures_of(&format!("{good}{bad}\n{good}")), expected);
    }

    #[test]
    fn long_failure_output_keeps_the_last_lines() {
        let lines: Vec<String> = (0..1000).map(|line| line.to_string()).collect();
        let failures = failures_of(&format!("failures:\n{}", lines.join("\n")));
        assert_eq!(failures.lines().count(), TestSummary::MAX_LINES + 1);
        assert!(failures.ends_with("\n999"));
    }
}
