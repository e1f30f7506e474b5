//! What is under way with storage drivers for one pod. They may take minutes, or never answer; nothing else of the pod waits for them.

use std::time::Duration;

use tokio::task::JoinSet;
use xebec_node_plan::admission::rejected;
use xebec_node_plan::csi::request;
use xebec_node_plan::moment::Moment;
use xebec_node_plan::pod::event::Event;
use xebec_node_plan::tokens::Tokens;
use xebec_node_plan::volumes::ClaimError;

use crate::csi::{Csi, VolumeSelection};
use crate::drift::{Drift, DriftReport};
use crate::node::now;
use crate::plugins::Changes;
use crate::steps::volumes::{MountOutcome, failed, mount};
use crate::steps::{PodContext, nfs};
use crate::volumes::VolumeError;

/// Between two times that drivers are asked anew, of those that want it, for what they show changes; and of those that have failed to make
/// a file system larger.
const RENEWAL: Duration = Duration::from_secs(60);
/// Between two looks whether a volume has been attached.
const ATTACHING: Duration = Duration::from_secs(1);
/// Between two attempts to mount a volume of a running pod again.
const RESTORE_RETRY: Duration = Duration::from_secs(5);
/// As long as a kubelet waits for room for a volume: those of pods that have gone are still being detached.
const ROOM: Duration = Duration::from_secs(123);

/// How far drivers are with the volumes that a pod is to start with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// They have just been asked.
    Begun,
    /// They have not answered.
    UnderWay,
    /// They have done their part, if there is any.
    Done,
}

/// See the module's documentation.
pub(super) struct Mounting {
    /// One round of asking at a time.
    asking: JoinSet<MountOutcome>,
    is_done: bool,
    /// What is under way mounts volumes of a running pod again.
    is_restoring: bool,
    restore_at: Moment,
    /// Before that they are not asked.
    ask_at: Moment,
    renew_at: Moment,
    grow_at: Moment,
    /// Since when the node can have no more volumes of a driver that the pod needs.
    crowded_since: Option<Moment>,
    drivers: Changes,
}

impl Mounting {
    pub(super) fn new(csi: &Csi) -> Mounting {
        let [ask_at, renew_at, grow_at] = [Moment::default(); 3];
        Mounting {
            asking: JoinSet::new(),
            is_done: false,
            is_restoring: false,
            restore_at: Moment::default(),
            ask_at,
            renew_at,
            grow_at,
            crowded_since: None,
            drivers: csi.changes(),
        }
    }

    /// Asks drivers for the volumes that the pod is to start with, unless that is done or under way.
    pub(super) fn begin(&mut self, pod: &PodContext, tokens: &Tokens) -> Progress {
        if self.is_done || request::drivers(&pod.desired).next().is_none() {
            return Progress::Done;
        }
        if !self.asking.is_empty() || now() < self.ask_at {
            return Progress::UnderWay;
        }
        self.asking.spawn(mount(pod.clone(), tokens.clone(), VolumeSelection::Missing));
        Progress::Begun
    }

    /// Something is known anew: a volume may have been attached.
    pub(super) fn retry_now(&mut self) {
        self.ask_at = Moment::default();
    }

    /// The volumes have been made. Should they be wanted anew, drivers are asked again.
    pub(super) fn reset(&mut self) {
        self.is_done = false;
    }

    /// Asks those again that want it, when it is time, and those whose volumes have grown. The pod has its volumes.
    pub(super) fn renew(&mut self, pod: &PodContext, tokens: &Tokens) {
        let grows = request::grows(&pod.desired);
        if !grows {
            self.grow_at = Moment::default();
        }
        if !self.asking.is_empty() {
            return;
        }
        let wanted = if grows && now() >= self.grow_at {
            self.grow_at = now().after(RENEWAL);
            VolumeSelection::Grown
        } else if now() >= self.renew_at && pod.node.csi.renews(&pod.desired) {
            self.renew_at = now().after(RENEWAL);
            VolumeSelection::Renewed
        } else {
            return;
        };
        self.asking.spawn(mount(pod.clone(), tokens.clone(), wanted));
    }

    /// Mounts the volumes of NFS servers and drivers that another program has unmounted.
    pub(super) fn restore(&mut self, pod: &PodContext, tokens: &Tokens) {
        if !self.asking.is_empty() || now() < self.restore_at {
            return;
        }
        self.is_restoring = true;
        let (pod, tokens, wanted) = (pod.clone(), tokens.clone(), VolumeSelection::Missing);
        self.asking.spawn(async move {
            match nfs::mount(&pod).await {
                Ok(()) => mount(pod, tokens, wanted).await,
                Err(error) => MountOutcome { wanted, outcome: Err(error) },
            }
        });
    }

    /// The pod goes on running whatever the outcome: its containers have their own mounts.
    fn report_restored(&mut self, pod: &PodContext, outcome: Result<bool, VolumeError>, now: Moment) {
        // A driver that claims success without mounting is not asked in a tight loop either.
        self.restore_at = now.after(RESTORE_RETRY);
        if matches!(outcome, Ok(false)) {
            return;
        }
        let drift =
            Drift::new("a volume of an NFS server or a storage driver was unmounted".to_owned(), outcome.map(drop));
        for (reason, message) in DriftReport::of_mounts().events(vec![drift]) {
            pod.node.warning(&pod.desired.pod, reason, &message);
        }
    }

    /// Gives up what is under way.
    pub(super) async fn stop(&mut self) {
        self.asking.shutdown().await;
        self.is_restoring = false;
    }

    /// Waits until drivers have answered. For a pod that lacks volumes also until a driver has come or gone: `None`.
    pub(super) async fn answer(&mut self, lacks: bool) -> Option<MountOutcome> {
        tokio::select! {
            Some(mounted) = self.asking.join_next() => {
                Some(mounted.expect("mounting does not panic, and ends with its worker"))
            }
            () = self.drivers.next(), if lacks => None,
            else => std::future::pending().await,
        }
    }

    /// What an answer means for the pod, if anything.
    pub(super) fn take(&mut self, pod: &PodContext, answer: Option<MountOutcome>, now: Moment) -> Option<Event> {
        let Some(MountOutcome { wanted, outcome }) = answer else { return Some(Event::RetryNow) };
        if std::mem::take(&mut self.is_restoring) {
            self.report_restored(pod, outcome, now);
            return None;
        }
        let lacks_room = matches!(outcome, Err(VolumeError::Claim { source: ClaimError::NoRoom { .. }, .. }));
        self.crowded_since = lacks_room.then(|| self.crowded_since.unwrap_or(now));
        match outcome {
            Ok(are_there) => {
                self.is_done |= are_there && wanted == VolumeSelection::Missing;
                None
            }
            // Whoever attaches volumes tells people why it takes long.
            Err(VolumeError::Claim { source: ClaimError::Unattached(_), .. }) => {
                self.ask_at = now.after(ATTACHING);
                None
            }
            Err(VolumeError::Claim { source: why @ ClaimError::NoRoom { .. }, .. }) => {
                self.ask_at = now.after(ATTACHING);
                let is_late = self.crowded_since.is_some_and(|since| since.after(ROOM) <= now);
                (is_late && wanted == VolumeSelection::Missing).then(|| refused(pod, &why))
            }
            Err(error) if wanted == VolumeSelection::Grown => {
                pod.node.warning(&pod.desired.pod, "VolumeResizeFailed", &error.to_string());
                None
            }
            Err(error) => Some(failed(pod, &error)).filter(|_| wanted == VolumeSelection::Missing),
        }
    }
}

/// The pod is to find its place on another node.
fn refused(pod: &PodContext, why: &ClaimError) -> Event {
    let problem = rejected("VolumeAttachmentLimitExceeded".to_owned(), &why.to_string());
    pod.node.warning(&pod.desired.pod, &problem.reason, &problem.message);
    Event::Rejected(problem)
}
