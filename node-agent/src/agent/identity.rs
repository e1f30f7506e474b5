//! Settles which node this machine is, before the agent changes anything on it.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use tokio::time::{Duration, Instant, sleep};
use xebec_node_client::{Membership, review_identity};
use xebec_node_host::layout::Layout;
use xebec_node_host::saved::SAVED_FILES;
use xebec_node_network::NetworkError;

use super::{AgentError, link_config};
use crate::config::AgentConfig;
use crate::node_info::host_check::{Status, joined_ranges};

/// Holds what came with a copied data directory.
const COPIED: &str = "copied";
/// Covers a predecessor that is just exiting.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// Keeps a second agent out of the data directory for as long as the result lives.
pub(super) async fn lock(data_dir: &Path) -> Result<fs::File, AgentError> {
    let failed = |source| AgentError::Prepare { path: data_dir.to_owned(), source };
    fs::DirBuilder::new().recursive(true).mode(0o700).create(data_dir).map_err(failed)?;
    let directory = fs::File::open(data_dir).map_err(failed)?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    // Other errors come from file systems without locks.
    while matches!(directory.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        if Instant::now() >= deadline {
            return Err(failed(io::Error::other("another agent is using it; stop that one first")));
        }
        sleep(LOCK_TIMEOUT / 50).await;
    }
    Ok(directory)
}

/// Must run before containerd starts, which would resume the tasks in a copied directory.
pub(super) async fn review(config: &AgentConfig) -> Result<(), AgentError> {
    if review_identity(&link_config(config)).await?.has_foreign_pods {
        let path = config.data_dir.join(COPIED).join(&config.node_name);
        tracing::warn!(to = %path.display(), "this data directory is a copy; moving the original's pods and state aside");
        move_aside(&config.data_dir, &path).map_err(|source| AgentError::Prepare { path, source })?;
    }
    Ok(())
}

/// Images and local volumes stay.
fn move_aside(data_dir: &Path, to: &Path) -> io::Result<()> {
    let layout = Layout::new(data_dir);
    let directories = [layout.pods(), layout.logs(), layout.runtime_root(), layout.containerd().join("state")];
    fs::DirBuilder::new().recursive(true).mode(0o700).create(to)?;
    for path in directories.into_iter().chain(SAVED_FILES.map(|name| data_dir.join(name))).filter(|path| path.exists())
    {
        fs::rename(&path, to.join(path.file_name().unwrap_or_default()))?;
    }
    Ok(())
}

/// Joins the cluster if necessary, and takes the node's name from its certificate. Fails if the cluster's ranges would
/// cut this machine off.
pub(super) async fn establish(config: &mut AgentConfig) -> Result<Membership, AgentError> {
    let mut membership = Membership::establish(&link_config(config)).await?;
    membership.node_name().clone_into(&mut config.node_name);
    membership.compare_taints(&config.taints);
    for finding in joined_ranges(config).await {
        let problem = format!("{}: {}", finding.message, finding.remedy);
        match finding.status {
            Status::Passed => {}
            Status::Warning => tracing::warn!(problem, "the cluster's ranges conflict with this machine"),
            Status::Failed => {
                let source = io::Error::other(problem);
                return Err(NetworkError::Io { operation: "route", path: "the cluster's ranges".into(), source }.into());
            }
        }
    }
    Ok(membership)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn second_agent_is_refused_until_the_first_has_stopped() {
        let directory = tempfile::tempdir().unwrap();
        let first = lock(directory.path()).await.unwrap();
        let error = xebec_proto::causes::chain(&lock(directory.path()).await.unwrap_err());
        assert!(error.ends_with("another agent is using it; stop that one first"), "{error}");
        drop(first);
        lock(directory.path()).await.unwrap();
    }
}
