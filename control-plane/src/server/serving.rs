//! Decides which masters receive connections from the Service `default/kubernetes`.
//!
//! The leader excludes learners and the masters that miss its Raft heartbeats. A master that is about to stop says so in
//! the store, and keeps serving until the nodes have updated their rules.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::ENDPOINT_SLICE;
use xebec_kv::{Op, Txn};
use xebec_proto::retries::FailureStreak;
use xebec_proto::ticks::every;
use xebec_store::{Member, MemberStatus, Store, StoreError, StoreStatus};

use super::leader::default_objects::KUBERNETES;
use crate::agent_sessions::NodeHub;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A new leader has no responses yet at its first check.
const MISSES_UNTIL_UNREADY: u32 = 2;
/// Ten seconds, which is longer than a restart.
const MISSES_UNTIL_WARNING: u32 = 40;
/// A master that comes back serves once it is within this many log entries of the leader.
const MAX_LAG: u64 = 1000;
/// Removes the mark of a master that never comes back, or does so with a release that does not know it.
const STOPPING_TTL: Duration = Duration::from_secs(30);
/// For each step of stopping. A leader of an earlier release never updates the endpoints.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// For connections that were routed just before the rules changed.
const IN_FLIGHT_GRACE: Duration = Duration::from_millis(250);

fn stopping_key(member: u64) -> Bytes {
    format!("/masters/stopping/{member:x}").into()
}

/// Whether the member has announced that it stops.
pub(super) fn is_stopping(store: &Store, member: u64) -> bool {
    store.state().get(&stopping_key(member)).is_some()
}

/// Runs on every master.
pub(super) struct ServingMonitor {
    store: Store,
    cache: Arc<Cache>,
    pub(super) hub: NodeHub,
    /// The API addresses of the masters that must get no connections. `None` until this master, as the leader, knows.
    pub(super) unready: watch::Sender<Option<Vec<String>>>,
}

impl ServingMonitor {
    /// Has the leader write the endpoints of the `kubernetes` Service again after each change.
    pub(super) fn republish_on<T>(&self, mut changes: watch::Receiver<T>) -> impl Future<Output = ()> + use<T> {
        let unready = self.unready.clone();
        async move {
            while changes.changed().await.is_ok() {
                unready.send_modify(|_| ());
            }
        }
    }

    pub(super) fn new(store: &Store, cache: &Arc<Cache>, hub: &NodeHub) -> Self {
        Self { store: store.clone(), cache: cache.clone(), hub: hub.clone(), unready: watch::Sender::default() }
    }

    /// Runs until `stop` is cancelled and this master receives no more new connections.
    pub(super) async fn run(self, stop: CancellationToken) {
        let serve_then_drain = async {
            stop.run_until_cancelled(self.watch_self()).await;
            if let Err(error) = self.drain().await {
                tracing::warn!(%error, "stopping without leaving the kubernetes Service first");
            }
        };
        tokio::select! {
            () = serve_then_drain => {}
            () = self.watch_members() => {}
        }
    }

    async fn watch_members(&self) {
        let mut leadership = self.store.leadership();
        while leadership.wait_for(|now| now.is_leader).await.is_ok() {
            let mut health = MemberHealth::default();
            let mut ticks = every(CHECK_INTERVAL);
            while leadership.borrow().is_leader {
                ticks.tick().await;
                self.check_members(&mut health);
            }
            self.unready.send_replace(None);
        }
    }

    fn check_members(&self, health: &mut MemberHealth) {
        let status = self.store.status();
        let unready = health.check(&status.members, status.last_log_index, |id| is_stopping(&self.store, id));
        self.unready.send_if_modified(|known| std::mem::replace(known, unready.clone()) != unready);
        let diverged = self.store.divergence().map(|found| found.others).unwrap_or_default();
        let missing = status.members.iter().filter(|entry| health.misses(entry) >= MISSES_UNTIL_WARNING);
        for entry in missing.filter(|entry| !diverged.contains(&entry.member)) {
            self.hub.warnings().about_masters("MasterUnreachable", &unreachable_message(&entry.member));
        }
    }

    /// Removes the mark of the previous stop, and warns while there is no leader.
    async fn watch_self(&self) {
        let id = self.store.status().node_id;
        let mut ticks = every(CHECK_INTERVAL);
        let mut leaderless = FailureStreak::default();
        loop {
            ticks.tick().await;
            if self.store.is_in_contact_with_leader()
                || !self.store.is_initialized()
                || self.store.divergence().is_some()
            {
                leaderless.reset();
            } else if leaderless.failed() {
                tracing::warn!(
                    "this master has no leader: start the other masters, and check that their Raft ports are open; \
                     `xebec cluster status` shows which respond"
                );
            }
            if is_stopping(&self.store, id) {
                // A failure is retried at the next tick, until the mark expires.
                self.write(Op::Delete { key: stopping_key(id) }).await.ok();
            }
        }
    }

    async fn drain(&self) -> Result<(), StoreError> {
        let status = self.store.status();
        let has_alternative = status.is_voter() && status.members.len() > 1 && self.endpoints_revision() > 0;
        if !has_alternative || !self.store.is_in_contact_with_leader() {
            return Ok(());
        }
        let lease = self.store.shared_lease(STOPPING_TTL, Instant::now() + STEP_TIMEOUT).await?;
        let marked_at = self.write(Op::Put { key: stopping_key(status.node_id), value: Bytes::new(), lease }).await?;
        if wait_for(|| self.endpoints_revision() > marked_at).await {
            wait_for(|| self.hub.is_applied_by_all(self.endpoints_revision())).await;
        }
        // The virtual address follows the leader, and must move before the listener closes.
        if let Some(successor) = self.successor(&self.store.status()) {
            self.store.transfer_leader(successor, Instant::now() + STEP_TIMEOUT).await?;
        }
        sleep(IN_FLIGHT_GRACE).await;
        Ok(())
    }

    /// On the leader, returns the best voter to take over.
    fn successor(&self, status: &StoreStatus) -> Option<u64> {
        let voters =
            status.members.iter().filter(|entry| entry.voter && !entry.leader && entry.reachable == Some(true));
        let staying = voters.filter(|entry| !is_stopping(&self.store, entry.member.id));
        staying.max_by_key(|entry| entry.matched_index).map(|entry| entry.member.id)
    }

    /// Returns 0 if the Service has no endpoints, as with masters on loopback.
    fn endpoints_revision(&self) -> u64 {
        self.cache.get(&ENDPOINT_SLICE, Some("default"), KUBERNETES).map_or(0, |slice| slice.revision)
    }

    async fn write(&self, op: Op) -> Result<u64, StoreError> {
        let txn = Txn { compares: Vec::new(), success: vec![op], failure: Vec::new() };
        Ok(self.store.txn(txn, Instant::now() + STEP_TIMEOUT).await?.revision)
    }
}

/// Returns whether the condition became true in time.
async fn wait_for(condition: impl Fn() -> bool) -> bool {
    let polling = async {
        while !condition() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(STEP_TIMEOUT, polling).await.is_ok()
}

fn unreachable_message(Member { name, peer_address, .. }: &Member) -> String {
    format!(
        "master {name} at {peer_address} is unreachable or far behind: start it, open that port, or correct its \
         --advertise-address; if it is lost, run `xebec cluster remove-member {name}`"
    )
}

/// A leader's record of how many consecutive checks each member has failed.
#[derive(Default)]
struct MemberHealth(BTreeMap<u64, u32>);

impl MemberHealth {
    fn misses(&self, entry: &MemberStatus) -> u32 {
        self.0.get(&entry.member.id).copied().unwrap_or(0)
    }

    /// Returns the API addresses of the unready masters, or `None` if it is too early to say.
    fn check(
        &mut self,
        members: &[MemberStatus],
        last_index: u64,
        is_stopping: impl Fn(u64) -> bool,
    ) -> Option<Vec<String>> {
        let is_first_check = self.0.is_empty();
        let count = |entry: &MemberStatus| {
            let is_caught_up = entry.matched_index.is_some_and(|matched| matched + MAX_LAG >= last_index);
            let was_ready = self.misses(entry) < MISSES_UNTIL_UNREADY;
            let passes = entry.reachable == Some(true) && (was_ready || is_caught_up);
            (entry.member.id, if passes { 0 } else { self.misses(entry).saturating_add(1) })
        };
        self.0 = members.iter().map(count).collect();
        if is_first_check && self.0.values().any(|misses| *misses > 0) {
            return None;
        }
        let is_healthy = |entry: &MemberStatus| entry.voter && self.misses(entry) < MISSES_UNTIL_UNREADY;
        let any_stays = members.iter().any(|entry| is_healthy(entry) && !is_stopping(entry.member.id));
        let unready = members.iter().filter(|entry| !is_healthy(entry) || (any_stays && is_stopping(entry.member.id)));
        Some(unready.map(|entry| entry.member.api_address.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST_INDEX: u64 = 5000;

    fn member(id: u64) -> MemberStatus {
        let member = Member { id, name: String::new(), peer_address: String::new(), api_address: format!("m{id}") };
        MemberStatus { member, voter: true, leader: id == 1, reachable: Some(true), matched_index: Some(LAST_INDEX) }
    }

    fn unready(health: &mut MemberHealth, third: &MemberStatus, stopping: &[u64]) -> Option<String> {
        let members = [member(1), member(2), third.clone()];
        health.check(&members, LAST_INDEX, |id| stopping.contains(&id)).map(|addresses| addresses.join(" "))
    }

    #[test]
    fn master_is_unready_from_its_second_miss_until_it_has_caught_up() {
        let dead = MemberStatus { reachable: Some(false), ..member(3) };
        let behind = MemberStatus { matched_index: Some(1), ..member(3) };
        let mut health = MemberHealth::default();
        let seen = [&behind, &dead, &dead, &behind, &member(3)].map(|third| unready(&mut health, third, &[]).unwrap());
        assert_eq!(seen, ["", "", "m3", "m3", ""]);
        assert_eq!(unready(&mut MemberHealth::default(), &dead, &[]), None, "a new leader must not call it ready");
    }

    #[test]
    fn learners_and_stopping_masters_are_unready_unless_all_stop() {
        let learner = MemberStatus { voter: false, ..member(3) };
        let seen = [&[][..], &[1], &[1, 2]].map(|ids| unready(&mut MemberHealth::default(), &learner, ids).unwrap());
        assert_eq!(seen, ["m3", "m1 m3", "m3"]);
    }
}
