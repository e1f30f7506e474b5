//! The disk space alarm, raised before the disk is full.
//!
//! When free space is below the reserve, the leader rejects commands that grow the state before they enter the log.
//! Reads and deletes continue, because the reserve and the log's preallocated segments have room for them. The alarm is
//! also raised when the log cannot create its next segment. It clears by itself when there is space again (slightly
//! more than the reserve, to avoid flapping).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use xebec_kv::{Body, Op, Txn};

use crate::disk::Disk;
use crate::error::StoreError;

/// Number of free space checks per reserve's worth of written bytes.
const CHECKS_PER_RESERVE: u64 = 8;

/// Tracks the free space on one member's disk.
pub(crate) struct Space {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    reserve: u64,
    free: AtomicU64,
    is_low: AtomicBool,
    /// Bytes proposed since the last check.
    proposed_bytes: AtomicU64,
    /// Overrides the disk's free space, unless it is `u64::MAX`.
    #[cfg(test)]
    free_override: AtomicU64,
}

impl Space {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path, reserve: u64) -> Space {
        let space = Space {
            disk,
            dir: dir.to_owned(),
            reserve,
            free: AtomicU64::new(u64::MAX),
            is_low: AtomicBool::new(false),
            proposed_bytes: AtomicU64::new(0),
            #[cfg(test)]
            free_override: AtomicU64::new(u64::MAX),
        };
        space.refresh(false);
        space
    }

    /// Checks the free space and updates the alarm. `log_waits` means that the log cannot create its next segment.
    pub(crate) fn refresh(&self, log_waits: bool) {
        self.proposed_bytes.store(0, Ordering::Relaxed);
        let Some(free) = self.query_free() else { return };
        self.free.store(free, Ordering::Relaxed);
        let was_low = self.is_low();
        let is_low = log_waits || is_below_reserve(was_low, free, self.reserve);
        self.is_low.store(is_low, Ordering::Relaxed);
        if is_low && !was_low {
            tracing::error!(
                dir = %self.dir.display(), free, reserve = self.reserve, log_waits,
                "the disk is nearly full; rejecting writes except deletes until space is freed"
            );
        }
        if was_low && !is_low {
            tracing::warn!(dir = %self.dir.display(), free, "disk space is available again; accepting writes");
        }
    }

    /// Records bytes that are about to be written. Much can be written between periodic checks, so every eighth of the
    /// reserve triggers an immediate check.
    pub(crate) fn record_write(&self, bytes: u64) {
        let proposed_bytes = self.proposed_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if proposed_bytes > self.reserve / CHECKS_PER_RESERVE && !self.is_low() {
            self.refresh(false);
        }
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    /// Whether the alarm is raised.
    pub(crate) fn is_low(&self) -> bool {
        self.is_low.load(Ordering::Relaxed)
    }

    /// Returns the free bytes at the last check.
    pub(crate) fn free(&self) -> u64 {
        self.free.load(Ordering::Relaxed)
    }

    /// Rejects commands that would grow the state while the alarm is raised.
    pub(crate) fn check(&self, body: impl FnOnce() -> Option<Body>, frees: bool) -> Result<(), StoreError> {
        if !self.is_low() || frees || body().is_none_or(|body| !grows(&body)) {
            return Ok(());
        }
        Err(StoreError::NoSpace)
    }

    fn query_free(&self) -> Option<u64> {
        #[cfg(test)]
        if self.free_override.load(Ordering::Relaxed) != u64::MAX {
            return Some(self.free_override.load(Ordering::Relaxed));
        }
        let free = self.disk.free(&self.dir);
        let free = free.inspect_err(|error| {
            tracing::warn!(%error, dir = %self.dir.display(), "failed to get free disk space");
        });
        free.ok()
    }

    /// Overrides the free space from now on. `u64::MAX` removes the override.
    #[cfg(test)]
    pub(crate) fn override_free(&self, free: u64) {
        self.free_override.store(free, Ordering::Relaxed);
        self.refresh(false);
    }
}

/// Whether free space is below the reserve or, if the alarm is already raised, below 1.2 times the reserve.
fn is_below_reserve(was_low: bool, free: u64, reserve: u64) -> bool {
    free < if was_low { reserve.saturating_add(reserve / 5) } else { reserve }
}

/// Whether a command grows the state. Deletes, compactions and lease revocations do not.
fn grows(body: &Body) -> bool {
    match body {
        Body::Txn(txn) => puts(txn),
        Body::LeaseGrant { .. } => true,
        Body::Compact { .. } | Body::LeaseRenew { .. } | Body::LeaseRevoke { .. } | Body::HashCheck { .. } => false,
    }
}

fn puts(txn: &Txn) -> bool {
    txn.with_nested().iter().any(|txn| txn.ops().any(|op| matches!(op, Op::Put { .. })))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn alarm_is_raised_below_the_reserve_and_clears_with_hysteresis() {
        let steps = [(false, 100, false), (false, 99, true), (true, 100, true), (true, 119, true), (true, 120, false)];
        for (was_low, free, expect) in steps {
            assert_eq!(is_below_reserve(was_low, free, 100), expect, "{was_low} {free}");
        }
    }

    #[test]
    fn only_commands_that_grow_the_state_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let space = Space::new(Arc::new(crate::disk::RealDisk), dir.path(), 1000);
        let key = Bytes::from_static(b"/k");
        let txn = |op: Op| Some(Body::Txn(Txn { success: vec![op], ..Txn::default() }));
        let put = || txn(Op::Put { key: key.clone(), value: key.clone(), lease: 0 });
        assert!(space.check(put, false).is_ok());
        space.override_free(999);
        assert!(matches!(space.check(put, false), Err(StoreError::NoSpace)));
        assert!(space.check(put, true).is_ok(), "a write that leads to a delete is accepted");
        assert!(space.check(|| txn(Op::Delete { key: key.clone() }), false).is_ok());
        assert!(space.check(|| Some(Body::Compact { revision: 1 }), false).is_ok());
        space.override_free(1200);
        assert!(space.check(put, false).is_ok());
        space.refresh(true);
        assert!(space.check(put, false).is_err(), "the log cannot create its next segment");
    }

    #[test]
    fn large_writes_trigger_an_immediate_check() {
        let dir = tempfile::tempdir().unwrap();
        let space = Space::new(Arc::new(crate::disk::RealDisk), dir.path(), 1000);
        space.free_override.store(999, Ordering::Relaxed);
        space.record_write(125);
        assert!(!space.is_low(), "below the threshold for a check");
        space.record_write(1);
        assert!(space.is_low());
    }
}
