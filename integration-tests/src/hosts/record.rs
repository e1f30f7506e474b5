//! Records on disk the processes that a run starts, so that a later run can clean up after one that was killed.
//!
//! PIDs are reused, so each is stored with the start time of its process.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

/// Identifies a process uniquely: a PID can be reused, but a PID with its start time cannot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessIdentity {
    pub pid: i32,
    /// In clock ticks since boot, from `/proc/<pid>/stat`.
    pub start_time: u64,
}

impl ProcessIdentity {
    /// Returns the identity of the process that currently has this PID.
    pub fn of(pid: i32) -> Option<ProcessIdentity> {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        Some(ProcessIdentity { pid, start_time: start_time(&stat)? })
    }

    /// Whether the process is still running.
    pub fn is_running(&self) -> bool {
        ProcessIdentity::of(self.pid).as_ref() == Some(self)
    }
}

/// Parses field 22. Field 2 is a name in parentheses, which may itself contain spaces and parentheses.
fn start_time(stat: &str) -> Option<u64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    after_name.split_ascii_whitespace().nth(19)?.parse().ok()
}

/// The processes of one run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RunRecord {
    /// The process that owns the run. No other process may clean up while it is running.
    pub owner: Option<ProcessIdentity>,
    /// Masters and agents. The processes that an agent started are found through its data directory.
    pub processes: Vec<ProcessIdentity>,
}

impl RunRecord {
    fn path(directory: &Path) -> PathBuf {
        directory.join("run.json")
    }

    /// Loads the record from `directory`, or returns an empty one.
    pub fn load(directory: &Path) -> Result<RunRecord> {
        let path = RunRecord::path(directory);
        match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).with_context(|| format!("read {}", path.display())),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(RunRecord::default()),
            Err(error) => Err(error).with_context(|| format!("read {}", path.display())),
        }
    }

    /// Replaces the record in `directory`.
    pub fn save(&self, directory: &Path) -> Result<()> {
        let path = RunRecord::path(directory);
        let bytes = serde_json::to_vec_pretty(self).context("encode the record")?;
        std::fs::write(&path, bytes).with_context(|| format!("write {}", path.display()))
    }
}

/// Copies the logs of a run out of its directory, before that is removed.
pub fn save_logs(directory: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to).with_context(|| format!("create {}", to.display()))?;
    let entries = std::fs::read_dir(directory).with_context(|| format!("list {}", directory.display()))?;
    let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
    for log in paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")) {
        let copy = to.join(log.file_name().unwrap_or_default());
        std::fs::copy(&log, &copy).with_context(|| format!("copy {}", log.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_time_is_parsed_when_name_contains_parenthesis() {
        let fields = (3..=25).map(|field| field.to_string()).collect::<Vec<_>>().join(" ");
        assert_eq!(start_time(&format!("7 (a) b) {fields}")), Some(22));
    }

    #[test]
    fn same_pid_with_other_start_time_is_not_running() {
        let this = ProcessIdentity::of(i32::try_from(std::process::id()).expect("PIDs fit in an i32"))
            .expect("this process is running");
        assert!(this.is_running());
        assert!(!ProcessIdentity { start_time: this.start_time + 1, ..this }.is_running());
    }
}
