//! Restores the mounts and cgroups of running pods after another process has changed them.
//!
//! ```text
//! run ── restores the limits of all pods together
//!  └──Round (watch)──▶ each pod's worker ──▶ mounts, cgroups ──▶ Warning events
//! ```
//!
//! A pod is repaired by its own worker, so a repair never races with the pod's start, resize or removal. While nothing
//! has changed, a round costs a pod a few `statx` calls and reads of cgroup files.

mod cgroups;
mod mounts;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub(super) use cgroups::restore_cgroups;
pub(super) use mounts::PodMounts;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_proto::ticks::every;

use crate::linux::drift::{DriftReport, PersistentFailure};
use crate::linux::mount_table::{MOUNTINFO, MountTable};
use crate::node::Node;
use crate::node_info::node_ref;
use crate::steps::PodContext;
use crate::steps::nfs;

/// Leaves a busy node enough time to finish a repair within 10 s of the change.
const REPAIR_INTERVAL: Duration = Duration::from_secs(4);

/// State shared by all pods' checks in one round. Nothing is read unless a pod has NFS or CSI volumes.
#[derive(Default)]
pub(super) struct RepairRound {
    table: OnceLock<Option<MountTable>>,
    /// The UIDs of pods that have lost a CSI mount.
    pods_with_lost_mounts: OnceLock<BTreeSet<String>>,
}

impl RepairRound {
    /// Checks the kernel's mount table, because touching the mount of an unreachable server blocks. If the table cannot
    /// be read, the path counts as mounted.
    fn is_mounted(&self, path: &Path) -> bool {
        let table = self.table.get_or_init(|| MountTable::read(Path::new(MOUNTINFO)).ok());
        let real = path.parent().and_then(|parent| parent.canonicalize().ok()).zip(path.file_name());
        table.as_ref().is_none_or(|table| real.is_some_and(|(parent, name)| table.is_mount_point(&parent.join(name))))
    }

    /// Whether an NFS or CSI volume is no longer mounted.
    pub(super) fn lacks_remote_volume(&self, pod: &PodContext) -> bool {
        let pods_with_lost_mounts = || self.pods_with_lost_mounts.get_or_init(|| pod.node.csi.pods_with_lost_mounts());
        nfs::mount_points(pod).iter().any(|path| !self.is_mounted(path))
            || (pod.node.csi.has_volumes_for(pod.uid()) && pods_with_lost_mounts().contains(pod.uid()))
    }
}

/// Starts repair rounds until the agent stops. `unrepaired` holds the reason for as long as the limits for all pods
/// together cannot be restored.
pub(super) async fn run(
    node: Arc<Node>,
    rounds: watch::Sender<Arc<RepairRound>>,
    unrepaired: watch::Sender<Option<String>>,
    stop: CancellationToken,
) {
    let mut failure = PersistentFailure::default();
    let (mut tick, mut report, mut had_limits) = (every(REPAIR_INTERVAL), DriftReport::for_cgroups(), false);
    let node_ref = node_ref(&node.config.node_name);
    while stop.run_until_cancelled(tick.tick()).await.is_some() {
        if node.cgroups.has_root() {
            let mut drifts = node.cgroups.restore_root();
            unrepaired.send_replace(failure.record(&drifts));
            // The first container creates the cgroup without limits.
            drifts.retain(|_| had_limits);
            for (reason, message) in report.events(drifts) {
                node.uplink.event(&node_ref, "Warning", reason, &message);
            }
            // These weights change with every pod, so a difference is no evidence of another process.
            node.cgroups.set_qos_weights(|uid| node.promises.borrow().of(uid).cpu_milli);
            had_limits = true;
        } else {
            unrepaired.send_replace(None);
        }
        rounds.send_replace(Arc::default());
    }
}
