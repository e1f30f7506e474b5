//! Leaving the machine as it was, also after a run that was killed in the middle.
//!
//! Pods outlive their agent on purpose, so ending the agents is not enough. What a run owns is told by its directory and its
//! prefix alone: processes whose command line names the directory (containerd and shims) with all their descendants, mounts
//! below it, cgroups and namespaces that start with the prefix. Nothing is found by a program's name.

mod cgroups;
mod mounts;
mod processes;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::hosts::{self, Plan};
use crate::record::Record;
use crate::wait;

/// For processes to end, and for the kernel to let go of their cgroups.
const PATIENCE: Duration = Duration::from_secs(20);

/// Ends everything of `plan` and removes all it left. Idempotent.
pub fn remove_everything(plan: &Plan) -> Result<()> {
    let directory = plan.directory();
    end_processes(plan)?;
    mounts::unmount_below(&directory)?;
    mounts::remove_pod_namespaces(&directory)?;
    wait::until("the run's cgroups to be free", PATIENCE, || cgroups::remove_with_prefix(&plan.prefix))?;
    hosts::remove(plan)?;
    if directory.exists() {
        std::fs::remove_dir_all(&directory).with_context(|| format!("remove {}", directory.display()))?;
    }
    Ok(())
}

/// What of `plan` goes on beside its hosts, for people: processes, mounts, cgroups.
pub fn left(plan: &Plan) -> Result<Vec<String>> {
    let directory = plan.directory();
    let processes = processes::of_run(&directory)?.into_iter().map(|process| format!("process {}", process.pid));
    let paths = mounts::mounted_below(&directory)?.into_iter().chain(cgroups::with_prefix(&plan.prefix)?);
    Ok(processes.chain(paths.map(|path| path.display().to_string())).collect())
}

/// The ids of processes that were started for a directory, and of what they started.
pub fn running_for(directory: &Path) -> Result<Vec<i32>> {
    Ok(processes::of_run(directory)?.into_iter().map(|process| process.pid).collect())
}

/// Refuses to clean up under a run that is alive.
pub fn refuse_if_owned(plan: &Plan) -> Result<()> {
    let own = i32::try_from(std::process::id()).context("this process's id")?;
    match Record::load(&plan.directory())?.owner {
        Some(owner) if owner.runs() && owner.pid != own => {
            bail!("process {} still runs this cluster; end it (Ctrl-C in its terminal, or `kill {0}`) first", owner.pid)
        }
        _ => Ok(()),
    }
}

/// Twice over: a shim that was just starting may appear while its containerd ends.
fn end_processes(plan: &Plan) -> Result<()> {
    let directory = plan.directory();
    wait::until("the run's processes to end", PATIENCE, || {
        let left = processes::of_run(&directory)?;
        processes::kill_all(&left)?;
        if left.is_empty() { Ok(()) } else { bail!("{} still run", left.len()) }
    })
}
