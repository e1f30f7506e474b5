//! Starts a service and waits until it reports ready. On a slow machine, the wait continues as long as the daemon makes
//! progress.

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use tokio::net::UnixDatagram;
use tokio::process::Command;
use xebec_cli_input::text;
use xebec_node_agent::node_info::host_check::{self, Finding};
use xebec_node_host::activity::Activity;
use xebec_node_host::processes;

use crate::daemon::notify::READY;
use crate::install::root::remove;
use crate::install::service::{InitSystem, Role};
use crate::print;

/// How long to wait for a daemon that reaches no master, or that OpenRC cannot keep running. The service keeps retrying
/// afterwards.
const BLOCKED_TIMEOUT: Duration = Duration::from_secs(90);
/// Otherwise, how long to wait for a daemon that makes no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// Interval between samples of the daemon's process.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between "still waiting" messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// Timeout for reading the end of the log; the error is reported even without it.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(120);
/// Number of attempts for a command whose request to a busy systemd times out.
const MAX_ATTEMPTS: u32 = 5;
/// Number of log lines shown for a service that is not ready.
const LOG_TAIL_LINES: usize = 15;

/// Starts or restarts the service and waits until it is ready. `masters` are the masters that it must reach.
pub(crate) async fn start(init: InitSystem, role: Role, masters: &[String]) -> Result<()> {
    let (service, started_at) = (role.service(), SystemTime::now());
    reload(init).await?;
    let restart = async {
        match init {
            // `systemctl restart` returns once the service has reported ready or has exited.
            InitSystem::Systemd => Ok(output("systemctl", &["restart", service]).await?.status.success()),
            InitSystem::OpenRc => restart_with_openrc(role).await,
        }
    };
    let failure = tokio::select! {
        is_ready = restart => match is_ready? {
            true => return Ok(()),
            false => "failed to start and keeps restarting".to_owned(),
        },
        reason = stalled(init, role, masters) => format!("is not ready and keeps retrying: {reason}"),
    };
    let log = log_tail(init, role, started_at).await;
    bail!("{service} {failure}. {log}")
}

/// Returns the reason once waiting longer for the daemon is pointless. Until then, prints periodic progress messages.
async fn stalled(init: InitSystem, role: Role, masters: &[String]) -> String {
    let (mut activity, mut process) = (Activity::default(), None);
    let [mut last_message, mut reached, mut seen] = [Instant::now(); 3];
    loop {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let found = processes::daemon(role.subcommand());
        // A daemon that keeps restarting is not making progress.
        let steady = std::mem::replace(&mut process, found).filter(|before| Some(*before) == found);
        if steady.is_some() {
            seen = Instant::now();
        }
        if init == InitSystem::OpenRc && seen.elapsed() >= BLOCKED_TIMEOUT {
            return "its process keeps exiting".to_owned();
        }
        // While there is no daemon process, measure the activity of the service manager.
        if activity.idle_time(if init == InitSystem::Systemd { found.or(Some(1)) } else { steady }) >= STALL_TIMEOUT {
            return format!("it has made no progress for {} s", STALL_TIMEOUT.as_secs());
        }
        if last_message.elapsed() < PROGRESS_INTERVAL {
            continue;
        }
        last_message = Instant::now();
        match host_check::masters(masters).await.into_iter().find(Finding::is_unreachable_master) {
            Some(finding) if reached.elapsed() >= BLOCKED_TIMEOUT => return finding.message,
            Some(finding) => print::note(&format!("{} is waiting for a master: {}", role.service(), finding.message)),
            None => {
                reached = Instant::now();
                print::note(&format!("{} is still starting", role.service()));
            }
        }
    }
}

/// Stops the service. A worker's other processes keep running.
pub(crate) async fn stop(init: InitSystem, role: Role) -> Result<()> {
    match init {
        InitSystem::Systemd => run_with_retry("systemctl", &["stop", role.service()]).await,
        InitSystem::OpenRc => run_with_retry("rc-service", &["--ifstarted", role.service(), "stop"]).await,
    }
}

/// Reloads the service manager after units were added or removed.
pub(crate) async fn reload(init: InitSystem) -> Result<()> {
    match init {
        InitSystem::Systemd => run_with_retry("systemctl", &["daemon-reload"]).await,
        InitSystem::OpenRc => Ok(()),
    }
}

async fn restart_with_openrc(role: Role) -> Result<bool> {
    let path = role.notify_socket();
    remove(Path::new(path))?;
    let listener = UnixDatagram::bind(path).with_context(|| format!("listen on {path}"))?;
    let started = output("rc-service", &[role.service(), "restart"]).await?.status.success();
    let mut message = [0; READY.len()];
    while started && message != READY {
        listener.recv(&mut message).await.with_context(|| format!("listen on {path}"))?;
    }
    remove(Path::new(path))?;
    Ok(started)
}

/// Returns the last log lines since `started_at`, and where to find the full log.
async fn log_tail(init: InitSystem, role: Role, started_at: SystemTime) -> String {
    let service = role.service();
    let (location, log) = match init {
        InitSystem::Systemd => {
            let since = started_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
            let (since, lines) = (format!("--since=@{since}"), format!("--lines={LOG_TAIL_LINES}"));
            let journalctl_args = ["--unit", service, &since, &lines, "--no-pager", "--output=cat"];
            let journal = tokio::time::timeout(JOURNAL_TIMEOUT, output("journalctl", &journalctl_args)).await;
            let journal = journal.ok().and_then(Result::ok).map(|journal| journal.stdout).unwrap_or_default();
            (format!("`journalctl --unit {service}`"), String::from_utf8_lossy(&journal).into_owned())
        }
        InitSystem::OpenRc => {
            let path = format!("/var/log/{service}.log");
            let log = text::read(Path::new(&path)).unwrap_or_default();
            (path, log)
        }
    };
    format!("Last lines of its log, {location}:\n{}", last_lines(&log, LOG_TAIL_LINES))
}

fn last_lines(log: &str, lines: usize) -> String {
    let all_lines: Vec<&str> = log.lines().collect();
    all_lines[all_lines.len().saturating_sub(lines)..].join("\n")
}

/// Runs a service manager command. Sets no timeout, because service managers have their own.
async fn run_with_retry(program: &str, arguments: &[&str]) -> Result<()> {
    let line = format!("`{program} {}`", arguments.join(" "));
    let mut attempt = 1;
    loop {
        let mut running = std::pin::pin!(output(program, arguments));
        let done = loop {
            match tokio::time::timeout(PROGRESS_INTERVAL, &mut running).await {
                Ok(done) => break done?,
                Err(_) => print::note(&format!("still waiting for {line}")),
            }
        };
        if done.status.success() {
            return Ok(());
        }
        let errors = String::from_utf8_lossy(&done.stderr);
        ensure!(errors.contains("timed out") && attempt < MAX_ATTEMPTS, "{line} failed: {}", errors.trim());
        attempt += 1;
    }
}

async fn output(program: &str, arguments: &[&str]) -> Result<Output> {
    let started = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    started.await.with_context(|| format!("run {program}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_lines_returns_the_tail() {
        assert_eq!(last_lines("a\nb\nc\n", 2), "b\nc");
        assert_eq!(last_lines("a\n", 2), "a");
        assert_eq!(last_lines("", 2), "");
    }

    #[tokio::test]
    async fn failed_command_error_includes_its_stderr() {
        let error = run_with_retry("sh", &["-c", "echo no >&2; exit 3"]).await.unwrap_err().to_string();
        assert_eq!(error, "`sh -c echo no >&2; exit 3` failed: no");
        assert!(run_with_retry("true", &[]).await.is_ok());
    }

    #[tokio::test]
    async fn systemd_timeout_is_retried() {
        let dir = tempfile::tempdir().unwrap();
        let script =
            "mkdir \"$0/once\" 2>/dev/null || exit 0; echo 'Failed to reload daemon: Connection timed out' >&2; exit 1";
        run_with_retry("sh", &["-c", script, &dir.path().display().to_string()]).await.unwrap();
        assert!(run_with_retry("sh", &["-c", "echo timed out >&2; exit 1"]).await.is_err(), "the retries are limited");
    }
}
