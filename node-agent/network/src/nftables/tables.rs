//! Writes the agent's nftables tables, keeps their standby copies in sync, and detects changes by other processes.
//!
//! Every script is applied first to the primary tables and then to the copies, so that one of the two is intact at all
//! times. Copies that cannot be kept in sync are removed: stale policies would reject traffic that the current ones
//! allow.

use std::sync::Arc;
use std::time::{Duration, Instant};

use xebec_model::networking::family::Family;
use xebec_node_plan::network::nft::Transaction;
use xebec_node_plan::network::nft::packet_checks::deny_all_policies;
use xebec_node_plan::network::nft::standby::{StandbySlot, prerequisites};
use xebec_node_plan::network::policy;
use xebec_node_plan::network::table::TABLE;
use xebec_proto::causes::chain;

use super::drift::{Comparison, DriftDetector, POLL_INTERVAL};
use super::generation::has_table;
use super::ruleset::nft_output;
use super::standby::{Standby, stop_standby_in_slot};
use crate::config::NetworkScope;
use crate::netlink::raw_socket::blocking;
use crate::state::NetworkState;
use crate::{NetworkError, RulesetWriter};

/// Initial and maximum delay between attempts to create the copies; it doubles each time. Kernels before 5.13 never
/// accept them.
const STANDBY_RETRY: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(300)];
/// All tables that the agent may have.
const TABLES: [(Family, &str); 4] =
    [(Family::V4, policy::TABLE), (Family::V4, TABLE), (Family::V6, policy::TABLE), (Family::V6, TABLE)];

/// Why the tables must be replaced, in ascending order of certainty.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Damage {
    /// A transaction is not accounted for.
    Possible,
    /// A table is missing or differs.
    Certain,
}

impl Damage {
    /// Describes the damage for an event; `None` if it is only suspected.
    pub(crate) fn describe(self) -> Option<String> {
        match self {
            Damage::Possible => None,
            Damage::Certain => Some("nftables rules".to_owned()),
        }
    }
}

/// One transaction.
#[derive(Clone, Copy)]
enum TableWrite<'a> {
    Script(&'a str),
    Change(&'a Transaction),
    /// A script that the standby process loads.
    Standby(&'a str),
}

pub(crate) struct Tables {
    shared: Arc<NetworkState>,
    writer: Box<dyn RulesetWriter>,
    drift: DriftDetector,
    /// Whether the tables could not be compared after a transaction of another process.
    is_unverified: bool,
    standby: Option<Standby>,
    /// When the copies last failed, and the delay before the next attempt.
    standby_failure: Option<(Instant, Duration)>,
}

impl Tables {
    pub(crate) fn new(shared: Arc<NetworkState>, writer: Box<dyn RulesetWriter>) -> Tables {
        Tables {
            shared,
            writer,
            drift: DriftDetector::new(),
            is_unverified: false,
            standby: None,
            standby_failure: None,
        }
    }

    /// Whether a previous agent has left the Services' table.
    pub(crate) async fn exists(&self) -> Result<bool, NetworkError> {
        self.writer.exists().await
    }

    pub(crate) async fn load(&mut self, script: &str) -> Result<(), NetworkError> {
        self.write(TableWrite::Script(script)).await?;
        self.mirror(script).await;
        Ok(())
    }

    pub(crate) async fn change(&mut self, transaction: &Transaction) -> Result<(), NetworkError> {
        let (first, script) = (prerequisites(transaction), transaction.script());
        if !first.is_empty() {
            self.mirror(&first.script()).await;
        }
        self.write(TableWrite::Change(transaction)).await?;
        self.mirror(&script).await;
        Ok(())
    }

    /// Whether [`Tables::start_standby`] is due.
    pub(crate) fn needs_standby(&mut self) -> bool {
        let may_try = self.standby_failure.is_none_or(|(failed, pause)| failed.elapsed() >= pause);
        self.standby.as_mut().map_or(may_try, Standby::needs_replacement)
    }

    /// Creates new copies from a script that replaces all tables. The previous copies, which may be an earlier agent's,
    /// remain until then.
    pub(crate) async fn start_standby(&mut self, full_script: &str) {
        let slot = self.occupied_slot().await.map_or(StandbySlot::First, StandbySlot::other);
        let previous = self.standby.take();
        match Standby::start(&self.shared.config.data_dir, slot).await {
            Ok(standby) => self.standby = Some(standby),
            Err(error) => self.record_standby_failure(&error),
        }
        self.mirror(full_script).await;
        if self.standby.is_some() {
            self.standby_failure = None;
        }
        // Remove the previous copies even after a failure, because nothing updates them any more.
        match previous {
            Some(previous) => previous.stop().await,
            None => self.remove_inherited_standby(slot.other()).await,
        }
    }

    /// Removes the copies that an earlier agent has left in this slot.
    pub(crate) async fn remove_inherited_standby(&mut self, slot: StandbySlot) {
        if let Err(error) = stop_standby_in_slot(&self.shared.config.data_dir, slot).await {
            tracing::warn!(
                error = chain(&error),
                table = slot.table(TABLE),
                "outdated standby tables may drop traffic; kill the `nft --interactive` process that owns them"
            );
        }
    }

    /// Returns the slot that holds the copies: this agent's, or else those left by an earlier agent.
    async fn occupied_slot(&mut self) -> Option<StandbySlot> {
        if let Some(standby) = &mut self.standby {
            return (!standby.has_exited()).then_some(standby.slot());
        }
        for slot in StandbySlot::ALL {
            if table_exists(Family::V4, slot.table(TABLE)).await.unwrap_or_default() {
                return Some(slot);
            }
        }
        None
    }

    /// Copies the rules that an earlier agent has left, since they are all that the node has until a master is reached.
    pub(crate) async fn protect_inherited(&mut self) {
        if !self.needs_standby() {
            return;
        }
        match self.isolate_if_policies_missing().await.and(list(None).await) {
            Ok(listing) => self.start_standby(&listing).await,
            Err(error) => self.record_standby_failure(&error),
        }
    }

    /// Replaces the primary tables with their copies. Without copies, pods are isolated if their policy table is
    /// missing.
    pub(crate) async fn restore_from_standby(&mut self) -> Result<(), NetworkError> {
        let Some(slot) = self.occupied_slot().await else {
            return self.isolate_if_policies_missing().await.and(Err(NetworkError::RulesUnknown));
        };
        let script = slot.original(&list(Some(slot)).await?);
        self.write(TableWrite::Script(&script)).await?;
        // nft may compile its own listing to other expressions than those in the copies.
        self.is_unverified |= self.drift.compare(None).await != Comparison::Intact;
        Ok(())
    }

    /// Restores the primary tables if one was removed while no agent was running, and the previous agent's copies still
    /// exist.
    pub(crate) async fn restore_inherited(&mut self) -> Result<(), NetworkError> {
        let Some(slot) = self.occupied_slot().await else { return Ok(()) };
        for (family, table) in TABLES {
            if table_exists(family, slot.table(table)).await? && !table_exists(family, table.to_owned()).await? {
                self.restore_from_standby().await?;
                self.shared.warnings.restored(Damage::Certain.describe());
                break;
            }
        }
        Ok(())
    }

    /// Isolates all pods in the IP families whose policy table is missing.
    pub(crate) async fn isolate_if_policies_missing(&mut self) -> Result<(), NetworkError> {
        for pods in self.shared.pod_ranges() {
            if !table_exists(Family::of(pods.ip()), policy::TABLE.to_owned()).await? {
                let script = deny_all_policies(pods);
                self.write(TableWrite::Script(&script)).await?;
            }
        }
        Ok(())
    }

    /// Waits until another process may have changed the tables. Cancel-safe.
    pub(crate) async fn changed(&mut self) {
        if self.shared.config.makes == NetworkScope::Nothing {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if self.poll(0) || self.drift.is_due(self.standby.is_some()) {
                return;
            }
        }
    }

    /// Returns the damage to the tables since the last call. Possible damage only counts in a periodic check, which
    /// limits how often a busy process can make the agent replace its tables needlessly.
    pub(crate) async fn take_damage(&mut self, is_periodic: bool) -> Option<Damage> {
        if self.shared.config.makes == NetworkScope::Nothing {
            return None;
        }
        self.poll(0);
        let damage = match self.compare().await {
            Comparison::Changed => Damage::Certain,
            other => {
                self.is_unverified |= other == Comparison::Unknown;
                (is_periodic && self.is_unverified).then_some(Damage::Possible)?
            }
        };
        self.is_unverified = false;
        self.drift.reset();
        Some(damage)
    }

    async fn compare(&mut self) -> Comparison {
        // A flush is cheap to detect, so it does not wait for the next full comparison.
        if self.drift.is_suspect() && table_exists(Family::V4, TABLE.to_owned()).await.is_ok_and(|exists| !exists) {
            return Comparison::Changed;
        }
        let standby = self.standby.as_mut().and_then(|standby| (!standby.has_exited()).then_some(standby.slot()));
        if self.drift.is_due(standby.is_some()) { self.drift.compare(standby).await } else { Comparison::Intact }
    }

    /// Whether another process has committed a transaction since the last call, besides the agent's `own`.
    fn poll(&mut self, own: u32) -> bool {
        self.drift.poll(own);
        let is_foreign = self.drift.take_foreign_transaction();
        if is_foreign {
            self.shared.firewall_changed.notify_one();
        }
        is_foreign
    }

    async fn mirror(&mut self, script: &str) {
        if self.standby.is_some()
            && let Err(error) = self.write(TableWrite::Standby(script)).await
        {
            self.stop_standby().await;
            self.record_standby_failure(&error);
        }
    }

    async fn stop_standby(&mut self) {
        if let Some(standby) = self.standby.take() {
            standby.stop().await;
        }
    }

    fn record_standby_failure(&mut self, error: &NetworkError) {
        let [first, max] = STANDBY_RETRY;
        if self.standby_failure.is_none() {
            tracing::warn!(
                error = chain(error),
                "failed to maintain standby tables; without them `nft flush ruleset` briefly interrupts \
                 Services and policies"
            );
        }
        let pause = self.standby_failure.map_or(first, |(_, pause)| xebec_backoff::next(first, max, pause));
        self.standby_failure = Some((Instant::now(), pause));
    }

    /// Runs a transaction, and accounts for it.
    async fn write(&mut self, write: TableWrite<'_>) -> Result<(), NetworkError> {
        self.poll(0);
        let written = match (write, &mut self.standby) {
            (TableWrite::Script(script), _) => self.writer.load(script).await,
            (TableWrite::Change(transaction), _) => self.writer.change(transaction).await,
            (TableWrite::Standby(script), Some(standby)) => standby.load(script).await,
            (TableWrite::Standby(_), None) => Ok(()),
        };
        if !matches!(write, TableWrite::Standby(_)) {
            self.drift.written();
        }
        self.poll(u32::from(written.is_ok()));
        written
    }
}

async fn table_exists(family: Family, table: String) -> Result<bool, NetworkError> {
    let found = blocking(move || has_table(family, &table)).await;
    found.map_err(|source| NetworkError::Io { operation: "look up a table of", path: "nftables".into(), source })
}

/// Returns a script that recreates the primary tables, or their copies in `slot`, in their current state.
async fn list(slot: Option<StandbySlot>) -> Result<String, NetworkError> {
    let mut script = String::new();
    for (family, table) in TABLES {
        let family_name = if family == Family::V4 { "ip" } else { "ip6" };
        let table = slot.map_or_else(|| table.to_owned(), |slot| slot.table(table));
        if table_exists(family, table.clone()).await? {
            script += &format!("table {family_name} {table}\ndelete table {family_name} {table}\n");
            script += &nft_output(&["--numeric-priority", "list", "table", family_name, &table]).await?;
        }
    }
    Ok(script)
}
