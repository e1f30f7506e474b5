//! Starting a service, and waiting until it says that it is ready: on a slow machine for as long as it makes progress.

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use tokio::net::UnixDatagram;
use tokio::process::Command;
use xebec_node_agent::facts::host_check::{self, Finding};
use xebec_node_agent::facts::{Activity, processes};

use super::root::remove;
use super::service::{Init, Role};
use crate::daemon::notify::READY;
use crate::{print, text};

/// A daemon that reaches no master, or that OpenRC cannot keep running, is waited for so long. Its service goes on trying.
const BLOCKED: Duration = Duration::from_secs(90);
/// Any other is waited for until it has made no progress for so long.
const STALLED: Duration = Duration::from_secs(300);
/// Between two looks at the daemon's process.
const SAMPLE: Duration = Duration::from_secs(2);
/// Between two lines that say what is still awaited.
const NOTICE: Duration = Duration::from_secs(30);
/// For the end of a log, without which the error is reported all the same.
const JOURNAL: Duration = Duration::from_secs(120);
/// How often a command is run whose request to a busy systemd times out.
const ATTEMPTS: u32 = 5;
/// How much of its log is shown of one that is not ready.
const LINES: usize = 15;

/// Starts it, or starts it again, and returns when it is ready. `masters` are those that it must reach for that.
pub(crate) async fn start(init: Init, role: Role, masters: &[String]) -> Result<()> {
    let (service, begun) = (role.service(), SystemTime::now());
    reload(init).await?;
    let restart = async {
        match init {
            // It returns when the service has told, or has ended.
            Init::Systemd => Ok(output("systemctl", &["restart", service]).await?.status.success()),
            Init::OpenRc => by_openrc(role).await,
        }
    };
    let what = tokio::select! {
        is_ready = restart => match is_ready? {
            true => return Ok(()),
            false => "does not start, and is tried again and again".to_owned(),
        },
        why = stalled(init, role, masters) => format!("is not ready, and goes on trying: {why}"),
    };
    let log = last_words(init, role, begun).await;
    bail!("{service} {what}. {log}")
}

/// Returns why, when waiting longer for the daemon is of no use. Until then it says now and then that it waits.
async fn stalled(init: Init, role: Role, masters: &[String]) -> String {
    let (mut activity, mut process) = (Activity::default(), None);
    let [mut noticed, mut reached, mut seen] = [Instant::now(); 3];
    loop {
        tokio::time::sleep(SAMPLE).await;
        let found = processes::daemon(role.word());
        // A daemon that is started again and again makes no progress.
        let steady = std::mem::replace(&mut process, found).filter(|before| Some(*before) == found);
        if steady.is_some() {
            seen = Instant::now();
        }
        if init == Init::OpenRc && seen.elapsed() >= BLOCKED {
            return "its process does not keep running".to_owned();
        }
        // While there is no process, it is the service manager's turn.
        if activity.idle_time(if init == Init::Systemd { found.or(Some(1)) } else { steady }) >= STALLED {
            return format!("it has made no progress for {} s", STALLED.as_secs());
        }
        if noticed.elapsed() < NOTICE {
            continue;
        }
        noticed = Instant::now();
        match host_check::masters(masters).await.into_iter().find(Finding::is_unreachable_master) {
            Some(finding) if reached.elapsed() >= BLOCKED => return finding.message,
            Some(finding) => print::note(&format!("{} waits for a master: {}", role.service(), finding.message)),
            None => {
                reached = Instant::now();
                print::note(&format!("{} is still starting", role.service()));
            }
        }
    }
}

/// Ends it; other processes of a worker go on.
pub(crate) async fn stop(init: Init, role: Role) -> Result<()> {
    match init {
        Init::Systemd => ask("systemctl", &["stop", role.service()]).await,
        Init::OpenRc => ask("rc-service", &["--ifstarted", role.service(), "stop"]).await,
    }
}

/// After units have come or gone.
pub(crate) async fn reload(init: Init) -> Result<()> {
    match init {
        Init::Systemd => ask("systemctl", &["daemon-reload"]).await,
        Init::OpenRc => Ok(()),
    }
}

async fn by_openrc(role: Role) -> Result<bool> {
    let path = role.notify();
    remove(Path::new(path))?;
    let listener = UnixDatagram::bind(path).with_context(|| format!("listen at {path}"))?;
    let started = output("rc-service", &[role.service(), "restart"]).await?.status.success();
    let mut word = [0; READY.len()];
    while started && word != READY {
        listener.recv(&mut word).await.with_context(|| format!("listen at {path}"))?;
    }
    remove(Path::new(path))?;
    Ok(started)
}

/// The end of its log since `begun`, and where there is more.
async fn last_words(init: Init, role: Role, begun: SystemTime) -> String {
    let service = role.service();
    let (place, log) = match init {
        Init::Systemd => {
            let since = begun.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
            let (since, lines) = (format!("--since=@{since}"), format!("--lines={LINES}"));
            let words = ["--unit", service, &since, &lines, "--no-pager", "--output=cat"];
            let told = tokio::time::timeout(JOURNAL, output("journalctl", &words)).await;
            let told = told.ok().and_then(Result::ok).map(|told| told.stdout).unwrap_or_default();
            (format!("`journalctl --unit {service}`"), String::from_utf8_lossy(&told).into_owned())
        }
        Init::OpenRc => {
            let path = format!("/var/log/{service}.log");
            let log = text::read(Path::new(&path)).unwrap_or_default();
            (path, log)
        }
    };
    format!("The end of its log, {place}:\n{}", end(&log, LINES))
}

fn end(log: &str, lines: usize) -> String {
    let all: Vec<&str> = log.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

/// Sets no time limit: service managers have their own for these commands.
async fn ask(program: &str, arguments: &[&str]) -> Result<()> {
    let line = format!("`{program} {}`", arguments.join(" "));
    let mut attempt = 1;
    loop {
        let mut running = std::pin::pin!(output(program, arguments));
        let done = loop {
            match tokio::time::timeout(NOTICE, &mut running).await {
                Ok(done) => break done?,
                Err(_) => print::note(&format!("still waiting for {line}")),
            }
        };
        if done.status.success() {
            return Ok(());
        }
        let errors = String::from_utf8_lossy(&done.stderr);
        ensure!(errors.contains("timed out") && attempt < ATTEMPTS, "{line} failed: {}", errors.trim());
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
    fn the_end_of_a_log_is_its_last_lines() {
        assert_eq!(end("a\nb\nc\n", 2), "b\nc");
        assert_eq!(end("a\n", 2), "a");
        assert_eq!(end("", 2), "");
    }

    #[tokio::test]
    async fn a_program_that_fails_is_quoted() {
        let error = ask("sh", &["-c", "echo no >&2; exit 3"]).await.unwrap_err().to_string();
        assert_eq!(error, "`sh -c echo no >&2; exit 3` failed: no");
        assert!(ask("true", &[]).await.is_ok());
    }

    #[tokio::test]
    async fn a_request_that_a_busy_systemd_lets_time_out_is_repeated() {
        let folder = tempfile::tempdir().unwrap();
        let script =
            "mkdir \"$0/once\" 2>/dev/null || exit 0; echo 'Failed to reload daemon: Connection timed out' >&2; exit 1";
        ask("sh", &["-c", script, &folder.path().display().to_string()]).await.unwrap();
        assert!(ask("sh", &["-c", "echo timed out >&2; exit 1"]).await.is_err(), "but not for ever");
    }
}
