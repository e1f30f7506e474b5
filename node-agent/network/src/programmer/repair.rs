//! Decides when the programmer checks for changes by other processes, and what happens if it cannot revert them.
//!
//! Notifications trigger a repair at once; a periodic check finds changes that send none. A node whose repairs keep
//! failing becomes NotReady. An update from the masters that cannot be programmed does not count: it would fail on all
//! nodes alike, and take the whole cluster down.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use xebec_proto::causes::chain;

use super::super::NetworkError;
use super::super::links::Links;
use super::{Programmer, RETRY_INTERVAL};
use crate::config::NetworkScope;
use crate::nftables::tables::{Damage, Tables};

/// Interval between periodic checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long repairs may fail before the node becomes NotReady. An address that is briefly missing must not cause pods
/// to be moved.
const FAILURE_TOLERANCE: Duration = Duration::from_secs(5);
/// Minimum pause between repairs, which bounds the cost of a process that undoes them at once.
const MIN_REPAIR_INTERVAL: Duration = Duration::from_millis(20);

/// The schedule and failure state of repairs.
pub(super) struct Repairs {
    next_check: Instant,
    /// Notifications are not handled before this time.
    paused_until: Instant,
    /// When the current repair started.
    started: Option<Instant>,
    /// Damage to the tables that is not repaired yet.
    damage: Option<Damage>,
    links_error: Option<String>,
    failing_since: Option<Instant>,
    has_failed: bool,
}

impl Repairs {
    pub(super) fn new() -> Repairs {
        let now = Instant::now();
        Repairs {
            // A master has usually sent the full state by then.
            next_check: now + RETRY_INTERVAL,
            paused_until: now,
            started: None,
            damage: None,
            links_error: None,
            failing_since: None,
            has_failed: false,
        }
    }

    /// Whether repairs have failed for too long.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Waits until there is something to check. Cancel-safe.
    pub(super) async fn due(&self, links: &mut Links, tables: &mut Tables) {
        sleep_until(self.paused_until).await;
        tokio::select! {
            () = sleep_until(self.next_check) => {}
            () = links.changed() => {}
            () = tables.changed() => {}
        }
    }
}

impl Programmer {
    /// Repairs devices, addresses, routes and sysctls. Damaged tables are replaced by the programming that follows.
    pub(super) async fn find_damage(&mut self) {
        let now = Instant::now();
        if now < self.repairs.paused_until {
            return;
        }
        let is_periodic = now >= self.repairs.next_check;
        if is_periodic {
            self.repairs.next_check = now + CHECK_INTERVAL;
        }
        if self.links.take_changed() || is_periodic {
            self.repairs.started = Some(now);
            self.repairs.links_error = self.links.repair().await.err().map(|error| chain(&error));
        }
        if let Some(damage) = self.tables.take_damage(is_periodic).await {
            self.repairs.started = Some(now);
            self.repairs.damage = self.repairs.damage.take().max(Some(damage));
            self.programmed = None;
        }
        let has_inherited =
            !self.is_set_up && !self.view.is_complete() && self.shared.config.makes != NetworkScope::Nothing;
        if is_periodic && has_inherited && self.repairs.damage.is_none() {
            self.tables.protect_inherited().await;
        }
    }

    /// Records the result of the programming that followed [`Programmer::find_damage`], and decides whether the node is
    /// ready.
    pub(super) async fn finish_repairs(&mut self, programmed: Result<(), NetworkError>) {
        let tables_error = self.finish_tables(programmed).await.err().map(|error| chain(&error));
        let (repairs, now) = (&mut self.repairs, Instant::now());
        if let Some(started) = repairs.started.take() {
            repairs.paused_until = now + (now - started).clamp(MIN_REPAIR_INTERVAL, RETRY_INTERVAL);
        }
        match tables_error.or_else(|| repairs.links_error.clone()) {
            None => (repairs.failing_since, repairs.has_failed) = (None, false),
            Some(error) => {
                repairs.next_check = repairs.next_check.min(now + RETRY_INTERVAL);
                let is_overdue = now - *repairs.failing_since.get_or_insert(now) >= FAILURE_TOLERANCE;
                if is_overdue && !std::mem::replace(&mut repairs.has_failed, true) {
                    let message = format!("the node is not ready, because its network cannot be restored: {error}");
                    self.shared.warnings.warn("NetworkRepairFailed", &message);
                }
            }
        }
        self.publish_readiness();
    }

    async fn finish_tables(&mut self, programmed: Result<(), NetworkError>) -> Result<(), NetworkError> {
        if self.repairs.damage.is_none() {
            return Ok(());
        }
        programmed?;
        if !self.view.is_complete() {
            self.tables.restore_from_standby().await?;
        }
        self.shared.warnings.restored(self.repairs.damage.take().and_then(Damage::describe));
        Ok(())
    }
}
