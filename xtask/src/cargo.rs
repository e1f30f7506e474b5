//! Runs cargo commands as named, timed steps.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use xebec_integration_tests::artifacts::{without_cargo_env, workspace};

/// Makes tests rewrite their expected output.
pub(crate) const UPDATE_EXPECT: [(&str, &str); 1] = [("UPDATE_EXPECT", "1")];

/// Runs a step, printing a heading and the elapsed time.
pub(crate) fn step(name: &str, arguments: &[&str]) -> Result<()> {
    run(name, arguments, &[])
}

/// Runs a step with additional environment variables.
pub(crate) fn step_with_env(name: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<()> {
    run(name, arguments, environment)
}

/// Runs a step and returns its standard output.
pub(crate) fn output(name: &str, arguments: &[&str]) -> Result<String> {
    let mut text = String::new();
    timed(name, arguments, |mut cargo| {
        let output = cargo.stderr(Stdio::inherit()).output().context("start cargo")?;
        text = String::from_utf8_lossy(&output.stdout).into_owned();
        Ok(output.status)
    })?;
    Ok(text)
}

/// Lints every crate with its tests.
pub(crate) fn lints() -> Result<()> {
    step("lints", &["clippy", "--workspace", "--all-targets", "--", "-D", "warnings"])?;
    // `--all-targets` omits a test target that `cargo test` does not build by default.
    step("simulation lints", &["clippy", "--workspace", "--test", "sim", "--", "-D", "warnings"])
}

/// Lints the binary as users build it: `--workspace` and test targets enable features that an installation lacks.
pub(crate) fn product_lints() -> Result<()> {
    step("product lints", &["clippy", "--package", "xebec", "--", "-D", "warnings"])
}

/// Builds the documentation, treating broken links as errors.
pub(crate) fn documentation() -> Result<()> {
    run("documentation", &["doc", "--workspace", "--no-deps", "--quiet"], &[("RUSTDOCFLAGS", "-D warnings")])
}

/// Runs tests with additional environment variables, concurrently with another step. Output is forwarded in whole,
/// unmodified lines, because people and tools search it for what ran. Returns the number of passed tests. Failures are
/// repeated in the error, which is often all that is read of a long run.
pub(crate) fn concurrent_test_step(name: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<usize> {
    run_tests(name, arguments, environment).map(|summary| summary.passed)
}

/// Like [`concurrent_test_step`], for arguments that select tests by name. Fails if no test ran, because cargo reports
/// success when a filter matches nothing, for example after a test was renamed.
pub(crate) fn filtered_test_step(name: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<usize> {
    let summary = run_tests(name, arguments, environment)?;
    ensure!(summary.any_passed, "{name} failed: no test matches `cargo {}`", arguments.join(" "));
    Ok(summary.passed)
}

fn run_tests(name: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<TestSummary> {
    let mut outcomes = TestSummary::default();
    let result = timed(name, arguments, |mut cargo| {
        let (output, writer) = std::io::pipe().context("create a pipe")?;
        cargo.envs(environment.iter().copied());
        cargo.stdout(writer.try_clone().context("duplicate the pipe")?).stderr(writer);
        let mut child = cargo.spawn().context("start cargo")?;
        // Drop this copy of the write ends; the pipe reaches EOF only when all are closed.
        drop(cargo);
        for line in BufReader::new(output).split(b'\n') {
            let line = line.context("read cargo's output")?;
            let line = String::from_utf8_lossy(&line);
            writeln!(std::io::stdout(), "{line}").context("forward cargo's output")?;
            outcomes.parse_line(&line);
        }
        child.wait().context("wait for cargo")
    });
    result.map_err(|error| anyhow!("{error:#}{}", outcomes.failures()))?;
    Ok(outcomes)
}

fn run(name: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<()> {
    timed(name, arguments, |mut cargo| cargo.envs(environment.iter().copied()).status().context("start cargo"))
}

fn timed(name: &str, arguments: &[&str], run: impl FnOnce(Command) -> Result<ExitStatus>) -> Result<()> {
    eprintln!("── {name}: cargo {}", arguments.join(" "));
    let started = Instant::now();
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    without_cargo_env(&mut cargo).args(arguments).current_dir(workspace());
    let status = run(cargo)?;
    ensure!(status.success(), "{name} failed ({status}); rerun it with `cargo {}`", arguments.join(" "));
    eprintln!("── {name}: ok, {:.0} s", started.elapsed().as_secs_f64());
    Ok(())
}

/// A summary of test output: the number of passed tests and the output of failed ones.
#[derive(Default)]
struct TestSummary {
    passed: usize,
    /// Whether a test binary's final line counts a passed test. With `--nocapture`, a test's output splits its
    /// `test … ok` line, so `passed` misses it.
    any_passed: bool,
    lines: Vec<String>,
    in_failure: bool,
}

impl TestSummary {
    /// Maximum number of lines to repeat. The last lines are kept, because they are the most informative.
    const MAX_LINES: usize = 150;

    fn parse_line(&mut self, line: &str) {
        self.passed += usize::from(line.starts_with("test ") && line.contains("... ok"));
        self.any_passed |= line.strip_prefix("test result: ok. ").is_some_and(|counts| !counts.starts_with("0 "));
        self.in_failure = match line.strip_prefix("test ") {
            Some(outcome) => outcome.contains("... FAILED"),
            None => self.in_failure || line == "failures:",
        };
        if self.in_failure {
            self.lines.push(line.to_owned());
        }
    }

    fn failures(&self) -> String {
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
        assert_eq!(outcomes("running 3 tests\ntest a ... ok\ntest b ... FAILED\ntest c ... ok (1.0 s)").passed, 2);
    }

    #[test]
    fn filter_that_matches_no_test_is_detected() {
        let none = "running 0 tests\n\ntest result: ok. 0 passed; 0 failed; 0 ignored; 9 filtered out\n";
        let uncaptured = "running 1 test\ntest a ... output\nok\n\ntest result: ok. 1 passed; 0 failed\n";
        assert!(!outcomes(none).any_passed);
        assert!(outcomes(&format!("{none}{uncaptured}{none}")).any_passed);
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
