//! Inspects containers through their API status and through their host processes. Processes are found by the pod UID in
//! their cgroup path, regardless of what manages them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

/// Returns the PIDs of the pod's processes that run `program`.
pub fn pids(pod: &Value, program: &str) -> Result<BTreeSet<i32>> {
    let uid = pod["metadata"]["uid"].as_str().context("the pod has no UID")?;
    let entries = std::fs::read_dir("/proc").context("list /proc")?;
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    Ok(pids.filter(|pid| is_in_cgroup(*pid, uid) && is_running_executable(*pid, program)).collect())
}

/// Sends SIGKILL to a process.
pub fn kill_hard(pid: i32) -> Result<()> {
    kill(Pid::from_raw(pid), Signal::SIGKILL).with_context(|| format!("kill {pid}"))
}

/// Returns the total restart count of the pod's containers.
pub fn restarts(pod: &Value) -> i64 {
    let statuses = pod["status"]["containerStatuses"].as_array().map(Vec::as_slice).unwrap_or_default();
    statuses.iter().filter_map(|status| status["restartCount"].as_i64()).sum()
}

/// Maps `pod/container` to the container ID and start time, for each running container of these pods. The value changes
/// if a container is replaced or restarted.
pub fn running(pods: &[Value]) -> BTreeMap<String, String> {
    let mut running = BTreeMap::new();
    for pod in pods {
        let statuses = pod["status"]["containerStatuses"].as_array().map(Vec::as_slice).unwrap_or_default();
        running.extend(statuses.iter().map(|status| {
            let [pod, name] = [&pod["metadata"]["name"], &status["name"]].map(|name| name.as_str().unwrap_or_default());
            (format!("{pod}/{name}"), format!("{} {}", status["containerID"], status["state"]["running"]["startedAt"]))
        }));
    }
    running
}

fn is_in_cgroup(pid: i32, uid: &str) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|cgroups| cgroups.contains(uid))
}

fn is_running_executable(pid: i32, program: &str) -> bool {
    let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    line.split(|byte| *byte == 0).next() == Some(program.as_bytes())
}
