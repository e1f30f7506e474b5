//! The state of a workload's pod.

use std::time::Duration;

use crate::state::{Entry, PodInfo};
use crate::time::ClockReading;

/// The pod label that identifies the pod's revision.
pub(crate) const REVISION_HASH_LABEL: &str = "controller-revision-hash";

/// A workload's pod, with its parsed info.
#[derive(Clone, Copy)]
pub(crate) struct Replica<'a> {
    pub(crate) entry: &'a Entry,
    pub(crate) info: &'a PodInfo,
}

impl<'a> Replica<'a> {
    /// Returns `None` if the entry is not a pod or cannot be decoded.
    pub(crate) fn read(entry: &'a Entry) -> Option<Self> {
        Some(Self { entry, info: entry.facts.pod()? })
    }

    /// Whether the pod has not terminated and is not being deleted.
    pub(crate) fn is_active(&self) -> bool {
        !self.info.phase.is_final() && !self.entry.is_deleting()
    }

    /// Whether the pod is being deleted and has not terminated yet.
    pub(crate) fn is_terminating(&self) -> bool {
        !self.info.phase.is_final() && self.entry.is_deleting()
    }

    /// Whether the pod has been ready for `min_ready_seconds`.
    pub(crate) fn is_available(&self, min_ready_seconds: u32, now: ClockReading) -> bool {
        self.info.ready && self.until_available(min_ready_seconds, now).is_none()
    }

    /// Returns the time until a ready pod becomes available, or `None` if it already is or is not ready.
    pub(crate) fn until_available(&self, min_ready_seconds: u32, now: ClockReading) -> Option<Duration> {
        if !self.info.ready || min_ready_seconds == 0 {
            return None;
        }
        now.until(self.info.ready_since?, Duration::from_secs(min_ready_seconds.into()))
    }
}
