//! Tracks one pod's CSI volume operations. Drivers can take minutes or never respond, so nothing else of the pod waits
//! for them.

use std::time::Duration;

use tokio::task::JoinSet;
use xebec_node_host::clock::now;
use xebec_node_plan::desired::tokens::Tokens;
use xebec_node_plan::node::admission::rejected;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::storage::csi::request;
use xebec_node_plan::storage::volumes::ClaimError;
use xebec_node_plan::unix_millis::UnixMillis;

use crate::linux::drift::{Drift, DriftReport};
use crate::plugins::PluginChanges;
use crate::steps::volumes::{MountOutcome, failed, mount};
use crate::steps::{PodContext, local_disks, nfs};
use crate::volumes::VolumeError;
use crate::volumes::csi::{Csi, VolumeSelection};

/// Interval for republishing the volumes of drivers that require it because their content changes, and for retrying a
/// failed file system expansion.
const REPUBLISH_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between checks whether a volume has been attached.
const ATTACH_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between attempts to remount a volume of a running pod.
const RESTORE_RETRY: Duration = Duration::from_secs(5);
/// How long to wait while the node is at its attachment limit, the same as the kubelet: the volumes of deleted pods may
/// still be detaching.
const ATTACH_LIMIT_TIMEOUT: Duration = Duration::from_secs(123);

/// The progress of mounting the volumes that a pod needs to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MountProgress {
    /// The drivers have just been called.
    Started,
    /// The drivers have not responded yet.
    InProgress,
    /// The volumes are mounted, or the pod has no CSI volumes.
    Done,
}

pub(super) struct PodVolumeMounter {
    /// Holds at most one round of driver calls.
    calls: JoinSet<MountOutcome>,
    is_done: bool,
    /// Whether the current round remounts volumes of a running pod.
    is_restoring: bool,
    restore_at: UnixMillis,
    /// Drivers are not called before this time.
    retry_at: UnixMillis,
    republish_at: UnixMillis,
    expand_at: UnixMillis,
    /// Since when the node has been at the attachment limit of a driver that the pod needs.
    at_limit_since: Option<UnixMillis>,
    drivers: PluginChanges,
}

impl PodVolumeMounter {
    pub(super) fn new(csi: &Csi) -> PodVolumeMounter {
        let [retry_at, republish_at, expand_at] = [UnixMillis::default(); 3];
        PodVolumeMounter {
            calls: JoinSet::new(),
            is_done: false,
            is_restoring: false,
            restore_at: UnixMillis::default(),
            retry_at,
            republish_at,
            expand_at,
            at_limit_since: None,
            drivers: csi.changes(),
        }
    }

    /// Starts mounting the volumes that the pod needs to start, unless that is done or in progress.
    pub(super) fn start(&mut self, pod: &PodContext, tokens: &Tokens) -> MountProgress {
        if self.is_done || request::drivers(&pod.desired).next().is_none() {
            return MountProgress::Done;
        }
        if !self.calls.is_empty() || now() < self.retry_at {
            return MountProgress::InProgress;
        }
        self.calls.spawn(mount(pod.clone(), tokens.clone(), VolumeSelection::Missing));
        MountProgress::Started
    }

    /// Cancels the retry delay after an update, since a volume may have been attached.
    pub(super) fn retry_now(&mut self) {
        self.retry_at = UnixMillis::default();
    }

    /// Called once the volumes are set up, so that the drivers are called again if the volumes are needed again.
    pub(super) fn reset(&mut self) {
        self.is_done = false;
    }

    /// For a pod that has its volumes: republishes those that require it when due, and expands those that were resized.
    pub(super) fn renew(&mut self, pod: &PodContext, tokens: &Tokens) {
        let needs_expansion = request::needs_expansion(&pod.desired);
        if !needs_expansion {
            self.expand_at = UnixMillis::default();
        }
        if !self.calls.is_empty() {
            return;
        }
        let wanted = if needs_expansion && now() >= self.expand_at {
            self.expand_at = now().after(REPUBLISH_INTERVAL);
            VolumeSelection::Grown
        } else if now() >= self.republish_at && pod.node.csi.requires_republish(&pod.desired) {
            self.republish_at = now().after(REPUBLISH_INTERVAL);
            VolumeSelection::Renewed
        } else {
            return;
        };
        self.calls.spawn(mount(pod.clone(), tokens.clone(), wanted));
    }

    /// Remounts NFS and CSI volumes that another process has unmounted.
    pub(super) fn restore(&mut self, pod: &PodContext, tokens: &Tokens) {
        if !self.calls.is_empty() || now() < self.restore_at {
            return;
        }
        self.is_restoring = true;
        let (pod, tokens, wanted) = (pod.clone(), tokens.clone(), VolumeSelection::Missing);
        self.calls.spawn(async move {
            match nfs::mount(&pod).await.and(local_disks::mount(&pod).await) {
                Ok(()) => mount(pod, tokens, wanted).await,
                Err(error) => MountOutcome { wanted, outcome: Err(error) },
            }
        });
    }

    /// Reports the result of a remount. The pod keeps running either way, since its containers have their own mounts.
    fn report_restored(&mut self, pod: &PodContext, outcome: Result<bool, VolumeError>, now: UnixMillis) {
        // Also delays after a success, so that a driver that claims success without mounting is not called in a tight
        // loop.
        self.restore_at = now.after(RESTORE_RETRY);
        if matches!(outcome, Ok(false)) {
            return;
        }
        let drift = Drift::new("an NFS or CSI volume was unmounted".to_owned(), outcome.map(drop));
        for (reason, message) in DriftReport::for_mounts().events(vec![drift]) {
            pod.node.warning_event(&pod.desired.pod, reason, &message);
        }
    }

    /// Cancels the calls in progress.
    pub(super) async fn stop(&mut self) {
        self.calls.shutdown().await;
        self.is_restoring = false;
    }

    /// Waits for the drivers' result. If the pod `lacks_volumes` volumes, also returns `None` when a driver is
    /// registered or removed.
    pub(super) async fn next_outcome(&mut self, lacks_volumes: bool) -> Option<MountOutcome> {
        tokio::select! {
            Some(mounted) = self.calls.join_next() => {
                Some(mounted.expect("the mount task does not panic, and is only cancelled with its worker"))
            }
            () = self.drivers.next(), if lacks_volumes => None,
            else => std::future::pending().await,
        }
    }

    /// Converts a result into an event for the pod, if any.
    pub(super) fn handle_outcome(
        &mut self,
        pod: &PodContext,
        result: Option<MountOutcome>,
        now: UnixMillis,
    ) -> Option<PodEvent> {
        let Some(MountOutcome { wanted, outcome }) = result else { return Some(PodEvent::RetryNow) };
        if std::mem::take(&mut self.is_restoring) {
            self.report_restored(pod, outcome, now);
            return None;
        }
        let is_at_limit = matches!(outcome, Err(VolumeError::Claim { source: ClaimError::NoRoom { .. }, .. }));
        self.at_limit_since = is_at_limit.then(|| self.at_limit_since.unwrap_or(now));
        match outcome {
            Ok(are_mounted) => {
                self.is_done |= are_mounted && wanted == VolumeSelection::Missing;
                None
            }
            // The attacher reports to the user why attaching takes long.
            Err(VolumeError::Claim { source: ClaimError::Unattached(_), .. }) => {
                self.retry_at = now.after(ATTACH_POLL_INTERVAL);
                None
            }
            Err(VolumeError::Claim { source: cause @ ClaimError::NoRoom { .. }, .. }) => {
                self.retry_at = now.after(ATTACH_POLL_INTERVAL);
                let is_late = self.at_limit_since.is_some_and(|since| since.after(ATTACH_LIMIT_TIMEOUT) <= now);
                (is_late && wanted == VolumeSelection::Missing).then(|| reject_pod(pod, &cause))
            }
            Err(error) if wanted == VolumeSelection::Grown => {
                pod.node.warning_event(&pod.desired.pod, "VolumeResizeFailed", &error.to_string());
                None
            }
            Err(error) => Some(failed(pod, &error)).filter(|_| wanted == VolumeSelection::Missing),
        }
    }
}

/// Rejects the pod, so that it is replaced on another node.
fn reject_pod(pod: &PodContext, error: &ClaimError) -> PodEvent {
    let problem = rejected("VolumeAttachmentLimitExceeded".to_owned(), &error.to_string());
    pod.node.warning_event(&pod.desired.pod, &problem.reason, &problem.message);
    PodEvent::Rejected(problem)
}
