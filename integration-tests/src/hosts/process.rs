//! Starts, kills, freezes and stops a real process in a host's network namespace.
//!
//! `nsenter --net` enters only the network namespace. `ip netns exec` would remount `/sys` and hide later mounts, which
//! breaks containerd. `nsenter` execs the binary, so the PID is the binary's own.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::hosts::Host;
use crate::wait::{self, PermanentError};

/// A child process and its log.
#[derive(Debug)]
pub struct Process {
    name: String,
    log: PathBuf,
    child: Child,
}

impl Process {
    /// Starts `binary` on `host`, with `environment` added to the inherited variables. Standard output and standard
    /// error are appended to `log`.
    pub fn start(
        host: &Host,
        binary: &Path,
        arguments: &[String],
        environment: &[(&str, String)],
        log: &Path,
    ) -> Result<Process> {
        let output =
            File::options().create(true).append(true).open(log).with_context(|| format!("open {}", log.display()))?;
        let errors = output.try_clone().context("duplicate the log file handle")?;
        let child = Command::new("nsenter")
            .arg(format!("--net={}", host.namespace_path().display()))
            .arg("--")
            .arg(binary)
            .args(arguments)
            .envs(crate::command::search_path().map(|path| ("PATH", path)))
            .envs(environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(errors)
            .process_group(0) // Only the harness should receive Ctrl-C; it stops its children gracefully.
            .spawn()
            .with_context(|| format!("start {} on {}", binary.display(), host.name))?;
        Ok(Process { name: host.name.clone(), log: log.to_owned(), child })
    }

    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("Linux pids fit in an i32")
    }

    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Fails, quoting the end of the log, if the process has exited.
    pub fn check_running(&mut self) -> Result<()> {
        match self.child.try_wait().context("check the process status")? {
            None => Ok(()),
            Some(status) => {
                Err(PermanentError(format!("{} exited ({status}):\n{}", self.name, self.log_tail())).into())
            }
        }
    }

    /// Waits for the process to exit on its own.
    pub fn wait(&mut self, timeout: Duration) -> Result<ExitStatus> {
        let child = &mut self.child;
        wait::until(&format!("{} to exit", self.name), timeout, || child.try_wait()?.context("still running"))
    }

    /// Sends SIGTERM, then SIGKILL after `grace_period`.
    pub fn stop(&mut self, grace_period: Duration) -> Result<()> {
        if self.child.try_wait().context("check the process status")?.is_some() {
            return Ok(());
        }
        self.signal(Signal::SIGTERM)?;
        if self.wait(grace_period).is_err() {
            self.kill()?;
        }
        Ok(())
    }

    /// Sends SIGKILL and reaps the process.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill().with_context(|| format!("kill {}", self.name))?;
        self.child.wait().with_context(|| format!("reap {}", self.name))?;
        Ok(())
    }

    /// Suspends the process until `thaw` is called.
    pub fn freeze(&self) -> Result<()> {
        self.signal(Signal::SIGSTOP)
    }

    /// Resumes a frozen process.
    pub fn thaw(&self) -> Result<()> {
        self.signal(Signal::SIGCONT)
    }

    /// Returns the end of the log, for failure messages.
    pub fn log_tail(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_else(|error| format!("(no log: {error})"));
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        kill(Pid::from_raw(self.pid()), signal).with_context(|| format!("send {signal} to {}", self.name))
    }
}
