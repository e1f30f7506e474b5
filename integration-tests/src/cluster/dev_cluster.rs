//! Runs `xebec dev` on a host: a master and a node in one process, with a locally built image.

use anyhow::{Context, Result};
use serde_json::Value;

use crate::hosts::{ClusterPlan, Host};
use crate::images;

/// Returns the `xebec dev` arguments for a cluster on `host` that applies `objects` at startup. The data directory is
/// in the plan's directory and is named after the host.
pub fn arguments(plan: &ClusterPlan, host: &Host, objects: &Value) -> Result<Vec<String>> {
    let (directory, file) = (plan.directory().join(&host.name), plan.directory().join("objects.yaml"));
    images::busybox()?.save(&directory.join("agent/images"))?;
    std::fs::write(&file, objects.to_string()).with_context(|| format!("write {}", file.display()))?;
    let flags = [
        ("--data-dir", directory.display().to_string()),
        ("--node-address", host.address.to_string()),
        ("--root-cgroup", host.namespace.clone()),
        ("-f", file.display().to_string()),
    ];
    let flags = flags.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]);
    Ok(std::iter::once("dev".to_owned()).chain(flags).collect())
}
