//! Runs cargo commands as named, timed steps.

mod report;

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
pub(crate) use report::Report;
use report::TestSummary;
use xebec_integration_tests::artifacts::{without_cargo_env, workspace};
use xebec_integration_tests::command;

/// Makes tests rewrite their expected output.
pub(crate) const UPDATE_EXPECT: [(&str, &str); 1] = [("UPDATE_EXPECT", "1")];

/// Restarts this command with compiler settings for a build that is made once: incremental caches and debug information
/// would only cost time and disk. Every cargo below inherits them, also those that tests start.
///
/// Does nothing if `CARGO_INCREMENTAL` is set, so that a developer can share one build with `cargo xtask check`.
pub(crate) fn use_cheap_settings() -> Result<()> {
    if std::env::var_os("CARGO_INCREMENTAL").is_some() {
        return Ok(());
    }
    let mut settings = vec![
        ("CARGO_INCREMENTAL", "0"),
        ("CARGO_PROFILE_DEV_DEBUG", "none"),
        // Huge pages make rustc faster. Xebec's own allocator reads another variable.
        ("MALLOC_CONF", "thp:always,metadata_thp:always"),
    ];
    // Splitting a crate repeats work, which pays only if cores are idle.
    if std::thread::available_parallelism().is_ok_and(|cores| cores.get() <= 4) {
        settings.push(("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1"));
    }
    settings.retain(|(name, _)| std::env::var_os(name).is_none());
    Err(Command::new("/proc/self/exe").args(std::env::args_os().skip(1)).envs(settings).exec()).context("restart xtask")
}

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
/// unmodified lines, because people and tools search it for what ran. Failures are repeated in the error,
/// which is often all that is read of a long run.
pub(crate) fn concurrent_test_step(name: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<Report> {
    run_tests(name, arguments, environment).map(TestSummary::into_report)
}

/// Like [`concurrent_test_step`], for arguments that select tests by name. Fails if no test ran, because cargo reports
/// success when a filter matches nothing, for example after a test was renamed.
pub(crate) fn filtered_test_step(name: &str, arguments: &[&str], environment: &[(&str, &str)]) -> Result<Report> {
    let summary = run_tests(name, arguments, environment)?;
    ensure!(summary.any_passed(), "{name} failed: no test matches `cargo {}`", arguments.join(" "));
    Ok(summary.into_report())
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
    if outcomes.skipped() > 0 {
        eprintln!("── {name}: {} SKIPPED, entirely or in part", outcomes.skipped());
    }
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
    // Tests run `ip` and `nft`, whose directories `su` leaves out of the PATH.
    cargo.envs(command::search_path().map(|path| ("PATH", path)));
    let status = run(cargo)?;
    ensure!(status.success(), "{name} failed ({status}); rerun it with `cargo {}`", arguments.join(" "));
    eprintln!("── {name}: ok, {:.0} s", started.elapsed().as_secs_f64());
    Ok(())
}
