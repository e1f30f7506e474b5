//! What became of several objects: each failure is named when it happens, the others are done, and the end counts.

use std::fmt::Write;

use anyhow::Result;

use crate::args::DryRun;
use crate::{advice, print};

/// What was done how often, in the order in which it first happened, and what failed.
#[derive(Debug, Default)]
pub(super) struct Tally {
    done: Vec<(&'static str, usize)>,
    failed: usize,
    silent: bool,
}

/// Failures that were told already; what is left to say is how many, where there was more than one object.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.as_deref().unwrap_or_default())]
pub(crate) struct ReportedFailures(pub(crate) Option<String>);

impl Tally {
    /// For a second look at the same objects, whose failures were told at the first.
    pub(super) fn silent() -> Tally {
        Tally { silent: true, ..Tally::default() }
    }

    /// Counts an object that was `created`, say, or tells why it was not. Who reads our output no more gets no more.
    pub(super) fn count(&mut self, outcome: Result<&'static str>) -> Result<()> {
        match outcome {
            Ok(what) => self.add(what),
            Err(error) if print::is_closed_pipe(&error) => return Err(error),
            Err(error) => self.fail(&error),
        }
        Ok(())
    }

    /// The value, or `None` after its failure was told.
    pub(super) fn keep<T>(&mut self, what: &'static str, outcome: Result<T>) -> Result<Option<T>> {
        let (value, outcome) = match outcome {
            Ok(value) => (Some(value), Ok(what)),
            Err(error) => (None, Err(error)),
        };
        self.count(outcome).map(|()| value)
    }

    /// Tells of a failure; success is nothing to count.
    pub(super) fn fail_if(&mut self, outcome: Result<()>) -> Result<()> {
        outcome.or_else(|error| self.count(Err(error)))
    }

    fn add(&mut self, what: &'static str) {
        match self.done.iter_mut().find(|(known, _)| *known == what) {
            Some((_, count)) => *count += 1,
            None => self.done.push((what, 1)),
        }
    }

    fn fail(&mut self, error: &anyhow::Error) {
        self.failed += 1;
        if !self.silent {
            print::note(&advice::explain(error));
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failed > 0
    }

    /// Whether there was nothing to do.
    pub(super) fn is_empty(&self) -> bool {
        self.done.is_empty() && !self.has_failed()
    }

    /// An error if anything failed: the command ends with 1.
    pub(super) fn finish(self) -> Result<()> {
        self.finish_as(DryRun::None)
    }

    /// The same for a command that may have been a dry run, which the summary then says.
    pub(super) fn finish_as(self, dry_run: DryRun) -> Result<()> {
        let summary = self.summary().map(|summary| summary + super::dry_run_suffix(dry_run));
        if self.failed == 0 { Ok(()) } else { Err(ReportedFailures(summary).into()) }
    }

    /// `2 created, 1 failed`
    fn summary(&self) -> Option<String> {
        let mut text = String::new();
        for (what, count) in &self.done {
            write!(text, "{count} {what}, ").expect("writing to a string cannot fail");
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
        let error = tally.finish().err().map(|error| error.downcast::<ReportedFailures>().expect("told"));
        assert_eq!(error, expected);
    }

    #[test]
    fn the_summary_of_a_dry_run_says_that_it_was_one() {
        let tally = Tally { done: vec![("created", 1)], failed: 1, silent: true };
        assert_eq!(tally.finish_as(DryRun::Server).unwrap_err().to_string(), "1 created, 1 failed (server dry run)");
    }

    #[test]
    fn the_first_failure_is_not_the_end() {
        let told = ReportedFailures(Some("2 created, 1 configured, 1 failed".to_owned()));
        check(&[Some("created"), None, Some("configured"), Some("created")], Some(told));
        check(&[None, None], Some(ReportedFailures(Some("2 failed".to_owned()))));
    }

    #[test]
    fn a_single_object_needs_no_count() {
        check(&[None], Some(ReportedFailures(None)));
        check(&[Some("created"), Some("created")], None);
    }

    #[test]
    fn a_reader_that_has_gone_ends_it() {
        let gone = std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        assert!(Tally::default().count(Err(gone.into())).is_err());
    }
}
