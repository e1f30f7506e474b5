//! Cleans up after a run, even one that was killed midway.
//!
//! Pods deliberately outlive their agent, so stopping the agents is not enough. A run's resources are identified only
//! by its directory and prefix: processes whose command line contains the directory (containerd and shims) and all
//! their descendants, mounts below the directory, and cgroups and namespaces that start with the prefix. Nothing is
//! matched by executable name.

mod cgroups;
mod mounts;
mod processes;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};

pub use crate::compat::deprecated_cleanup_aliases::*;
use crate::hosts::record::RunRecord;
use crate::hosts::{self, ClusterPlan};
use crate::wait;

/// Time for processes to exit and for the kernel to release their cgroups.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(20);

/// Stops everything that belongs to `plan` and removes what it left behind. Idempotent.
pub fn remove_everything(plan: &ClusterPlan) -> Result<()> {
    let directory = plan.directory();
    kill_processes(&directory)?;
    mounts::unmount_below(&directory)?;
    mounts::remove_pod_namespaces(&directory)?;
    wait::until("the run's cgroups to be free", CLEANUP_TIMEOUT, || cgroups::remove_with_prefix(&plan.prefix))?;
    hosts::remove(plan)?;
    if directory.exists() {
        std::fs::remove_dir_all(&directory).with_context(|| format!("remove {}", directory.display()))?;
    }
    Ok(())
}

/// Ends the processes and mounts of the host with this data directory, and keeps its files.
pub(crate) fn crash(directory: &Path) -> Result<()> {
    kill_processes(directory)?;
    mounts::unmount_below(directory)
}

/// Lists the processes, mounts and cgroups of `plan` that remain besides its hosts, for display.
pub fn leftovers(plan: &ClusterPlan) -> Result<Vec<String>> {
    let directory = plan.directory();
    let processes = processes::of_run(&directory)?.into_iter().map(|process| format!("process {}", process.pid));
    let paths = mounts::mounted_below(&directory)?.into_iter().chain(cgroups::with_prefix(&plan.prefix)?);
    Ok(processes.chain(paths.map(|path| path.display().to_string())).collect())
}

/// Returns the PIDs of the processes started for a directory and of their descendants.
pub fn running_for(directory: &Path) -> Result<Vec<i32>> {
    Ok(processes::of_run(directory)?.into_iter().map(|process| process.pid).collect())
}

/// Fails if another live process owns the run.
pub fn ensure_not_in_use(plan: &ClusterPlan) -> Result<()> {
    let own_pid = i32::try_from(std::process::id()).context("this process's id")?;
    match RunRecord::load(&plan.directory())?.owner {
        Some(owner) if owner.is_running() && owner.pid != own_pid => {
            bail!(
                "process {} is still running this cluster; stop it first (Ctrl-C in its terminal, or `kill \
                 {0}`)",
                owner.pid
            )
        }
        _ => Ok(()),
    }
}

/// Kills repeatedly, because a shim that was just starting may appear while its containerd exits.
fn kill_processes(directory: &Path) -> Result<()> {
    wait::until("the run's processes to exit", CLEANUP_TIMEOUT, || {
        let remaining = processes::of_run(directory)?;
        processes::kill_all(&remaining)?;
        if remaining.is_empty() { Ok(()) } else { bail!("{} are still running", remaining.len()) }
    })
}
