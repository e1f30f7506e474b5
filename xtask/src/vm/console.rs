//! The checks expected in each boot, and parsing of their results from the console output.

use anyhow::{Result, bail};
use xebec_integration_tests::wait::PermanentError;

/// Lines of `BOOT CHECK`, in order. The machine reads the same file.
const CHECKS: &str = include_str!("../../../integration-tests/vm/guest/checks.txt");
/// Number of lines of a failed check's output to include in the error.
const QUOTED_LINES: usize = 30;

/// One boot of the machine and the checks that run in it.
pub(super) struct Boot<'a> {
    pub(super) name: &'a str,
    pub(super) checks: Vec<&'a str>,
}

impl Boot<'_> {
    /// Whether `main.sh` reboots the machine after the last check.
    pub(super) fn reboots(&self) -> bool {
        self.name == "install"
    }
}

pub(super) fn boots() -> Vec<Boot<'static>> {
    let lines: Vec<(&str, &str)> = CHECKS.lines().filter_map(|line| line.split_once(' ')).collect();
    let groups = lines.chunk_by(|previous, next| previous.0 == next.0);
    groups.map(|group| Boot { name: group[0].0, checks: group.iter().map(|line| line.1).collect() }).collect()
}

/// Succeeds once the check has passed. The error is permanent if it has failed, or can no longer be reported.
pub(super) fn passed(console: &str, check: &str, is_running: bool) -> Result<()> {
    let lines: Vec<&str> = console.lines().map(str::trim_end).collect();
    // A result may follow output that has no trailing newline.
    let position = |result: &str| lines.iter().position(|line| line.ends_with(result));
    if position(&format!("@@ passed {check}")).is_some() {
        return Ok(());
    }
    let (problem, end) = match (position(&format!("@@ failed {check}")), position("@@ done")) {
        // The diagnostics come between the check's output and its result.
        (Some(failed), _) => ("failed", position("@@ diagnostics").unwrap_or(failed)),
        (None, Some(done)) => ("was not run", done),
        (None, None) if !is_running => ("was not reported before the machine stopped", lines.len()),
        (None, None) => bail!("the console's last line is {:?}", lines.last().copied().unwrap_or_default()),
    };
    let quoted = lines[end.saturating_sub(QUOTED_LINES)..end].join("\n");
    Err(PermanentError(format!("{check} {problem}:\n{quoted}")).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FUNCTIONS: &str = concat!(
        include_str!("../../../integration-tests/vm/guest/checks.sh"),
        include_str!("../../../integration-tests/vm/guest/volumes.sh")
    );

    /// Returns the error message and whether the error is permanent.
    fn error(console: &str, is_running: bool) -> (String, bool) {
        let error = passed(console, "limits", is_running).unwrap_err();
        (error.to_string(), error.is::<PermanentError>())
    }

    #[test]
    fn check_passes_only_by_its_own_result_line() {
        passed("no line end@@ passed limits\r\n", "limits", false).unwrap();
        assert!(!error("@@ passed limits_of_swap\r\n@@ passed no_limits\r\n", true).1);
    }

    #[test]
    fn failure_quotes_the_output_of_the_check() {
        let console = "max instead of 5\r\n@@ diagnostics\r\njournal\r\n@@ failed limits\r\n";
        assert_eq!(error(console, true), ("limits failed:\nmax instead of 5".to_owned(), true));
    }

    #[test]
    fn missing_result_is_a_failure() {
        assert_eq!(
            error("@@ passed other\n@@ done\n", true),
            ("limits was not run:\n@@ passed other".to_owned(), true)
        );
        assert!(error("Kernel panic\n", false).1);
        assert!(error("", false).1);
    }

    #[test]
    fn every_listed_check_is_a_function_of_one_of_four_boots() {
        let boots = boots();
        assert_eq!(
            boots.iter().map(|boot| boot.name).collect::<Vec<_>>(),
            ["install", "reboot", "power-cut", "volumes"]
        );
        let checks: Vec<&str> = boots.into_iter().flat_map(|boot| boot.checks).collect();
        assert_eq!(checks.len(), CHECKS.lines().count());
        for check in checks {
            assert!(FUNCTIONS.contains(&format!("\n{check}() {{\n")), "{check}");
        }
    }

    #[test]
    fn readme_contains_the_commands_that_the_checks_run() {
        let readme = include_str!("../../../README.md");
        let block = readme.split("```").skip(1).step_by(2).find(|block| block.contains("XEBEC_TOKEN=")).unwrap();
        let calls = ["readme '", "readme_line '"].into_iter().flat_map(|call| FUNCTIONS.split(call).skip(1));
        let commands: Vec<&str> = calls.filter_map(|rest| rest.split('\'').next()).collect();
        assert!(commands.len() >= 5, "{commands:?}");
        for command in commands {
            assert!(block.contains(command), "{command} in {block}");
        }
    }
}
