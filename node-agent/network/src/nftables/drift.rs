//! Detects when another process changes the agent's tables.
//!
//! The ruleset generation is polled. A subscription would be quicker, but while there is one, the kernel holds a page
//! of memory for each set element that any process loads. After a transaction that was not the agent's, the tables are
//! compared with their last known state, or with the standby copies, which no other process can change.

use std::time::{Duration, Instant};

use xebec_node_plan::network::nft::audit::TransactionAudit;
use xebec_node_plan::network::nft::standby::StandbySlot;

use super::fingerprint::Fingerprint;
use super::generation::generation_on;
use super::messages::open;
use crate::netlink::raw_socket::{RawNetlinkSocket, blocking};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Reading the tables is followed by a pause this many times as long, which bounds the cost of a busy neighbour.
const PAUSE_FACTOR: u32 = 20;
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The result of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Intact,
    Changed,
    /// There is nothing to compare the tables with, or they cannot be read.
    Unknown,
}

pub(super) struct DriftDetector {
    /// `None` if the kernel has no nftables.
    kernel: Option<RawNetlinkSocket>,
    audit: TransactionAudit,
    /// Whether another process has committed a transaction since the tables were last known to be intact.
    is_suspect: bool,
    /// The fingerprint of the intact tables, if it was read since the agent's last write.
    intact: Option<Fingerprint>,
    paused_until: Instant,
}

impl DriftDetector {
    pub(super) fn new() -> DriftDetector {
        let kernel = open().ok();
        let generation = kernel.as_ref().and_then(|kernel| generation_on(kernel).ok());
        let audit = TransactionAudit::new(generation.unwrap_or_default());
        DriftDetector { kernel, audit, is_suspect: false, intact: None, paused_until: Instant::now() }
    }

    /// Accounts for the transactions since the last call, of which `own` were the agent's.
    pub(super) fn poll(&mut self, own: u32) {
        if let Some(Ok(generation)) = self.kernel.as_ref().map(generation_on) {
            self.audit.catch_up(generation, own);
        }
        self.is_suspect |= self.audit.take_gap();
    }

    /// Whether a poll since the last call has found a transaction of another process.
    pub(super) fn take_foreign_transaction(&mut self) -> bool {
        self.audit.take_firewall_change()
    }

    pub(super) fn is_suspect(&self) -> bool {
        self.is_suspect
    }

    /// Whether [`DriftDetector::compare`] has work to do.
    pub(super) fn is_due(&self, has_standby: bool) -> bool {
        let needs_reference = self.intact.is_none() && !has_standby;
        self.kernel.is_some() && (self.is_suspect || needs_reference) && Instant::now() >= self.paused_until
    }

    /// Records that the agent has written to the primary tables.
    pub(super) fn written(&mut self) {
        self.intact = None;
    }

    /// Records that the tables are about to be replaced.
    pub(super) fn reset(&mut self) {
        self.is_suspect = false;
    }

    /// Reads the tables, and remembers their fingerprint if they are intact.
    pub(super) async fn compare(&mut self, standby: Option<StandbySlot>) -> Comparison {
        let started = Instant::now();
        let mut result = self.compare_once(standby).await;
        // The kernel may list an element twice while it resizes a set.
        if result == Comparison::Changed {
            self.is_suspect = true;
            result = self.compare_once(standby).await;
        }
        self.paused_until = Instant::now() + (started.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE);
        result
    }

    async fn compare_once(&mut self, standby: Option<StandbySlot>) -> Comparison {
        let read = async |slot| blocking(move || Fingerprint::read(slot)).await.ok();
        let was_suspect = std::mem::take(&mut self.is_suspect);
        let current = read(None).await;
        self.poll(0);
        if !was_suspect {
            self.intact = current.filter(|_| !self.is_suspect);
            return Comparison::Intact;
        }
        let is_known = current.is_some() && current == self.intact;
        let expected = if is_known || standby.is_none() { self.intact } else { read(standby).await };
        if current.is_none() || expected.is_none() {
            return Comparison::Unknown;
        }
        if current != expected {
            return Comparison::Changed;
        }
        self.intact = current;
        Comparison::Intact
    }
}
