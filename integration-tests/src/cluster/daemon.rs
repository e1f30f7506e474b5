//! The part that masters and workers share: one process on its own host, with a data directory and a log.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::hosts::process::Process;
use crate::hosts::{Cable, ClusterPlan, Host};

/// A `xebec` process and its host.
pub struct Daemon {
    pub host: Host,
    /// The host's network link to the other hosts.
    pub cable: Cable,
    directory: PathBuf,
    arguments: Vec<String>,
    /// Settings passed as environment variables, because the binary may not support them.
    pub(super) environment: Vec<(&'static str, String)>,
    /// An optional wrapper command that starts the binary.
    pub(super) launcher: Vec<String>,
    process: Option<Process>,
}

impl Daemon {
    /// Creates the daemon on `host` without starting it.
    pub(super) fn new(plan: &ClusterPlan, host: Host) -> Daemon {
        let directory = plan.directory().join(&host.name);
        let cable = Cable::of(plan, &host);
        let (arguments, environment, launcher) = Default::default();
        Daemon { host, cable, directory, arguments, environment, launcher, process: None }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Starts the process for the first time, with a subcommand, flags with values, and the remaining arguments.
    pub(super) fn start_as(
        &mut self,
        binary: &Path,
        subcommand: &str,
        flags: &[(&str, String)],
        rest: Vec<String>,
    ) -> Result<()> {
        std::fs::create_dir_all(&self.directory).with_context(|| format!("create {}", self.directory.display()))?;
        let flags = flags.iter().flat_map(|(flag, value)| [(*flag).to_owned(), value.clone()]);
        self.arguments = std::iter::once(subcommand.to_owned()).chain(flags).chain(rest).collect();
        self.restart(binary)
    }

    /// Starts the process with its original arguments. It resumes from the state in its data directory.
    pub fn restart(&mut self, binary: &Path) -> Result<()> {
        let log = self.directory.with_extension("log");
        let command = [&self.launcher[..], &[binary.display().to_string()], &self.arguments].concat();
        self.process =
            Some(Process::start(&self.host, Path::new(&command[0]), &command[1..], &self.environment, &log)?);
        Ok(())
    }

    /// Sets an environment variable for the following starts.
    pub fn set_variable(&mut self, name: &'static str, value: &str) {
        self.environment.push((name, value.to_owned()));
    }

    /// Sets or removes a flag with a value for the following restarts.
    pub fn set_flag(&mut self, flag: &str, value: Option<&str>) {
        while let Some(at) = self.arguments.iter().position(|argument| argument == flag) {
            self.arguments.drain(at..at + 2);
        }
        self.arguments.extend(value.into_iter().flat_map(|value| [flag.to_owned(), value.to_owned()]));
    }

    pub fn process(&self) -> Result<&Process> {
        self.process.as_ref().with_context(|| format!("{} is not running", self.host.name))
    }

    /// Fails if the process has exited unexpectedly.
    pub fn check_running(&mut self) -> Result<()> {
        self.process.as_mut().map_or(Ok(()), Process::check_running)
    }

    /// Sends SIGKILL to the process only. Its children keep running.
    pub fn kill(&mut self) -> Result<()> {
        self.process.take().map_or(Ok(()), |mut process| process.kill())
    }

    /// Stops the process gracefully, and kills it after `grace_period`. Its children keep running.
    pub fn stop(&mut self, grace_period: Duration) -> Result<()> {
        self.process.take().map_or(Ok(()), |mut process| process.stop(grace_period))
    }
}
