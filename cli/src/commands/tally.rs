//! Counts the outcomes of a command that acts on several objects. Each failure is printed when it happens, the
//! remaining objects are still processed, and a summary is printed at the end.

use std::fmt::Write;

use anyhow::Result;

use crate::args::DryRun;
use crate::{error_hints, print};

/// The number of objects per outcome, in order of first occurrence, and the number of failures.
#[derive(Debug, Default)]
pub(super) struct Tally {
    done: Vec<(&'static str, usize)>,
    failed: usize,
    silent: bool,
}

/// An error for failures that were already printed. Holds the summary if there was more than one object.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.as_deref().unwrap_or_default())]
pub(crate) struct ReportedFailures(pub(crate) Option<String>);

impl Tally {
    /// Returns a tally that prints no errors, for a second pass over objects whose failures were already printed.
    pub(super) fn silent() -> Tally {
        Tally { silent: true, ..Tally::default() }
    }

    /// Counts an outcome such as `created`, or prints the error. Fails only if the output pipe is closed.
    pub(super) fn count(&mut self, outcome: Result<&'static str>) -> Result<()> {
        match outcome {
            Ok(verb) => self.add(verb),
            Err(error) if print::is_closed_pipe(&error) => return Err(error),
            Err(error) => self.fail(&error),
        }
        Ok(())
    }

    /// Counts the outcome and returns its value, or prints the error and returns `None`.
    pub(super) fn count_value<T>(&mut self, verb: &'static str, outcome: Result<T>) -> Result<Option<T>> {
        let (value, outcome) = match outcome {
            Ok(value) => (Some(value), Ok(verb)),
            Err(error) => (None, Err(error)),
        };
        self.count(outcome).map(|()| value)
    }

    /// Prints and counts a failure. Success is not counted.
    pub(super) fn count_failure(&mut self, outcome: Result<()>) -> Result<()> {
        outcome.or_else(|error| self.count(Err(error)))
    }

    fn add(&mut self, verb: &'static str) {
        match self.done.iter_mut().find(|(known, _)| *known == verb) {
            Some((_, count)) => *count += 1,
            None => self.done.push((verb, 1)),
        }
    }

    fn fail(&mut self, error: &anyhow::Error) {
        self.failed += 1;
        if !self.silent {
            print::note(&error_hints::explain(error));
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failed > 0
    }

    /// Whether no object was counted.
    pub(super) fn is_empty(&self) -> bool {
        self.done.is_empty() && !self.has_failed()
    }

    /// Returns an error if any object failed, so that the command exits with 1.
    pub(super) fn finish(self) -> Result<()> {
        self.finish_as(DryRun::None)
    }

    /// Like [`Tally::finish`], but marks the summary if the command was a dry run.
    pub(super) fn finish_as(self, dry_run: DryRun) -> Result<()> {
        let summary = self.summary().map(|summary| summary + super::dry_run_suffix(dry_run));
        if self.failed == 0 { Ok(()) } else { Err(ReportedFailures(summary).into()) }
    }

    /// Returns a summary such as `2 created, 1 failed`.
    fn summary(&self) -> Option<String> {
        let mut text = String::new();
        for (verb, count) in &self.done {
            write!(text, "{count} {verb}, ").expect("writing to a string cannot fail");
        }
        let several = !self.done.is_empty() || self.failed > 1;
        several.then(|| format!("{text}{} failed", self.failed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(outcomes: &[Option<&'static str>], expected: Option<ReportedFailures>) {
        let mut tally = Tally::default();
        for outcome in outcomes {
            tally.count(outcome.ok_or_else(|| anyhow::anyhow!("no"))).expect("failures are counted");
        }
        let error = tally.finish().err().map(|error| error.downcast::<ReportedFailures>().unwrap());
        assert_eq!(error, expected);
    }

    #[test]
    fn summary_marks_dry_run() {
        let tally = Tally { done: vec![("created", 1)], failed: 1, silent: true };
        assert_eq!(tally.finish_as(DryRun::Server).unwrap_err().to_string(), "1 created, 1 failed (server dry run)");
    }

    #[test]
    fn counting_continues_after_a_failure() {
        let reported = ReportedFailures(Some("2 created, 1 configured, 1 failed".to_owned()));
        check(&[Some("created"), None, Some("configured"), Some("created")], Some(reported));
        check(&[None, None], Some(ReportedFailures(Some("2 failed".to_owned()))));
    }

    #[test]
    fn single_failure_has_no_summary() {
        check(&[None], Some(ReportedFailures(None)));
        check(&[Some("created"), Some("created")], None);
    }

    #[test]
    fn closed_pipe_aborts_the_command() {
        let broken_pipe = std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        assert!(Tally::default().count(Err(broken_pipe.into())).is_err());
    }
}
