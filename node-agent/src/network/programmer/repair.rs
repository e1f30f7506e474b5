//! When the programmer looks for what other programs have changed, and what follows when it cannot restore that.
//!
//! Notifications start a repair at once; a regular check finds what sends none. A node whose repairs keep failing is not ready. A change
//! of the masters that cannot be programmed does not count: it would fail on all nodes alike, and take the whole cluster down.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use xebec_proto::causes::chain;

use super::super::NetworkError;
use super::super::host::Makes;
use super::super::links::Links;
use super::super::tables::{Damage, Tables};
use super::{Programmer, RETRY};

/// Between two regular checks.
const CHECK: Duration = Duration::from_secs(5);
/// For how long repairs may fail before the node is not ready. An address that is gone for a moment must not move pods.
const TOLERANCE: Duration = Duration::from_secs(5);
/// The least pause between two repairs, which bounds the cost of a program that undoes them at once.
const PAUSE: Duration = Duration::from_millis(20);

/// See the module's documentation.
pub(super) struct Repairs {
    next_check: Instant,
    /// Notifications wait until then.
    paused_until: Instant,
    /// When the running repair began.
    started: Option<Instant>,
    /// Damage of the tables that is not repaired yet.
    damage: Option<Damage>,
    links_error: Option<String>,
    failing_since: Option<Instant>,
    has_failed: bool,
}

impl Repairs {
    pub(super) fn new() -> Repairs {
        let now = Instant::now();
        Repairs {
            // Usually a master has sent the whole state by then.
            next_check: now + RETRY,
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

    /// Waits until there is something to look at. Cancel-safe.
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
        let is_regular = now >= self.repairs.next_check;
        if is_regular {
            self.repairs.next_check = now + CHECK;
        }
        if self.links.take_changed() || is_regular {
            self.repairs.started = Some(now);
            self.repairs.links_error = self.links.repair().await.err().map(|error| chain(&error));
        }
        if let Some(damage) = self.tables.take_damage(is_regular).await {
            self.repairs.started = Some(now);
            self.repairs.damage = self.repairs.damage.take().max(Some(damage));
            self.programmed = None;
        }
        let has_inherited = !self.is_set_up && !self.view.is_complete() && self.shared.config.makes != Makes::Nothing;
        if is_regular && has_inherited && self.repairs.damage.is_none() {
            self.tables.protect_inherited().await;
        }
    }

    /// Takes in how the programming after [`Programmer::find_damage`] went, and decides whether the node is ready.
    pub(super) async fn finish_repairs(&mut self, programmed: Result<(), NetworkError>) {
        let tables_error = self.finish_tables(programmed).await.err().map(|error| chain(&error));
        let (repairs, now) = (&mut self.repairs, Instant::now());
        if let Some(started) = repairs.started.take() {
            repairs.paused_until = now + (now - started).clamp(PAUSE, RETRY);
        }
        match tables_error.or_else(|| repairs.links_error.clone()) {
            None => (repairs.failing_since, repairs.has_failed) = (None, false),
            Some(error) => {
                repairs.next_check = repairs.next_check.min(now + RETRY);
                let is_overdue = now - *repairs.failing_since.get_or_insert(now) >= TOLERANCE;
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
