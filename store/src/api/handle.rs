//! [`Store`], the public handle of a store member.
//!
//! Write path: [`Store::txn`] checks the size and proposes the transaction (`requests/propose.rs`). On the leader,
//! openraft appends it to the log (`wal/`) and replicates it. Once a majority has it on disk, each member applies it
//! (`raft/machine.rs`, `xebec_kv::State::apply`) and the proposer receives the outcome.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prometheus_client::registry::Registry;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use xebec_kv::{Body, KeyRange, Outcome, Rejection, Revision, SharedLease, State, Txn, TxnOutcome};

use super::collector;
use crate::api::core::Core;
use crate::api::running::Running;
use crate::archive;
use crate::config::StoreConfig;
use crate::error::StoreError;
use crate::member::Member;
use crate::requests::{HashReport, ProposalPurpose};
use crate::status::{Divergence, Leadership, StoreStatus};
use crate::watch::{Watch, WatchError, WatchOptions};

/// Timeout for the leadership transfer on shutdown.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1500);

/// A member of a replicated store. Cheap to clone.
#[derive(Clone)]
pub struct Store {
    core: Arc<Core>,
    running: Arc<Running>,
}

impl Store {
    /// Opens the data directory, recovers its state and starts participating in the cluster.
    pub async fn open(config: StoreConfig) -> Result<Store, StoreError> {
        let (core, running) = crate::api::open::open(config).await?;
        Ok(Store { core, running: Arc::new(running) })
    }

    /// Creates a new cluster with this member as its only voter.
    pub async fn initialize(&self) -> Result<(), StoreError> {
        self.core.membership.initialize().await
    }

    /// Whether this member belongs to a cluster.
    pub fn is_initialized(&self) -> bool {
        self.core.wal.extent().last.is_some() || self.core.applied_state.image().applied.is_some()
    }

    /// Runs a transaction on any member; followers forward it to the leader. On return, a majority has it on disk. On
    /// the leader, [`Store::state`] and the observer already reflect it; on a follower they will soon (see
    /// [`Store::wait_revision`]).
    pub async fn txn(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        self.run(txn, ProposalPurpose::Any, deadline).await
    }

    /// Like [`Store::txn`], for a transaction that leads to a deletion. It is accepted even when the leader's disk is
    /// nearly full, as are all transactions without a put.
    pub async fn txn_freeing(&self, txn: Txn, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        self.run(txn, ProposalPurpose::Freeing, deadline).await
    }

    async fn run(&self, txn: Txn, purpose: ProposalPurpose, deadline: Instant) -> Result<TxnOutcome, StoreError> {
        self.core.proposer.limits.check(&txn)?;
        match self.core.proposer.propose_for(Body::Txn(txn), purpose, deadline).await? {
            Outcome::Txn(outcome) => Ok(outcome),
            _ => Err(StoreError::Rejected(Rejection::Malformed)),
        }
    }

    /// Compacts history before `revision`, in steps. Compaction also runs automatically (see [`crate::Tuning`]); this
    /// forces it earlier.
    pub async fn compact(&self, revision: u64, deadline: Instant) -> Result<(), StoreError> {
        self.core.proposer.compact(revision, u32::MAX, deadline).await
    }

    /// Creates a lease. Its keys are deleted unless it is renewed within `ttl`.
    pub async fn lease_grant(&self, id: u64, ttl: Duration, deadline: Instant) -> Result<(), StoreError> {
        self.core.proposer.propose(Body::LeaseGrant { id, ttl_ms: ttl.as_millis() as u64 }, deadline).await.map(drop)
    }

    /// Restarts a lease's TTL.
    pub async fn lease_renew(&self, id: u64, deadline: Instant) -> Result<(), StoreError> {
        self.core.proposer.propose(Body::LeaseRenew { id }, deadline).await.map(drop)
    }

    /// Revokes a lease and deletes its keys.
    pub async fn lease_revoke(&self, id: u64, deadline: Instant) -> Result<(), StoreError> {
        self.core.proposer.propose(Body::LeaseRevoke { id }, deadline).await.map(drop)
    }

    /// Returns a lease for keys that should expire `ttl` after they are written, or up to a minute later. Many keys
    /// share one lease, so most calls reuse an existing one without a proposal.
    pub async fn shared_lease(&self, ttl: Duration, deadline: Instant) -> Result<u64, StoreError> {
        match self.state().shared_lease(self.core.applied_state.time_ms(), ttl.as_millis() as u64) {
            SharedLease::There { id } => Ok(id),
            SharedLease::Grant { id, ttl_ms } => {
                self.core.proposer.propose(Body::LeaseGrant { id, ttl_ms }, deadline).await?;
                Ok(id)
            }
        }
    }

    /// Waits until [`Store::state`] contains every write that any member acknowledged before the call. Returns the
    /// revision.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<u64, StoreError> {
        self.core.reader.read_barrier(deadline).await
    }

    /// Waits until this member has applied `revision`.
    pub async fn wait_revision(&self, revision: u64, deadline: Instant) -> Result<(), StoreError> {
        let mut applied = self.core.applied_state.applied();
        let reached = applied.wait_for(|_| self.core.applied_state.image().state.revision() >= revision);
        let reached = tokio::time::timeout_at(deadline, reached).await.map_err(|_| StoreError::Timeout)?;
        reached.map(drop).map_err(|_| StoreError::Stopped { reason: "shut down".to_owned() })
    }

    /// Returns this member's applied state, without locking.
    pub fn state(&self) -> Arc<State> {
        self.core.applied_state.image().state.clone()
    }

    /// Watches a key range on any member, starting at revision `from`, which may be past or future. Zero means the next
    /// change. Fails if `from` has been compacted.
    pub fn watch(&self, range: KeyRange, from: Revision, options: WatchOptions) -> Result<Watch, WatchError> {
        Watch::new(self.core.applied_state.clone(), range, from, options)
    }

    /// Compares the state hashes of all members at one log entry. Fails without a majority.
    pub async fn hash_check(&self, deadline: Instant) -> Result<HashReport, StoreError> {
        self.core.hash_check().run(deadline).await
    }

    /// Returns what the members' own comparisons have found, or `None` if all agree.
    pub fn divergence(&self) -> Option<Divergence> {
        self.core.comparison.divergence()
    }

    /// Waits until Raft has stopped, and returns why. After a failure, opening the store again repairs it or names the
    /// damage.
    pub async fn stopped(&self) -> StoreError {
        let mut leadership = self.leadership();
        while leadership.changed().await.is_ok() {}
        let failure = self.core.node.metrics().running_state.err();
        StoreError::Stopped {
            reason: failure.map_or_else(|| "an internal error".to_owned(), |fatal| fatal.to_string()),
        }
    }

    /// Subscribes to leadership changes.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.core.node.leadership.clone()
    }

    /// Whether this member leads, or has heard from the leader within the time that an election takes.
    pub fn is_in_contact_with_leader(&self) -> bool {
        let node = &self.core.node;
        let knows_leader = node.leadership.borrow().leader.is_some();
        knows_leader && node.leaderless_for() < node.max_election_time()
    }

    /// Returns this member's view of the cluster.
    pub fn status(&self) -> StoreStatus {
        self.core.status()
    }

    /// Streams the state in the snapshot file format, which [`crate::SavedState::read`] reads.
    pub fn export(&self) -> mpsc::Receiver<io::Result<Bytes>> {
        self.export_with_revision().1
    }

    /// Like [`Store::export`], but also returns the state's revision.
    pub fn export_with_revision(&self) -> (Revision, mpsc::Receiver<io::Result<Bytes>>) {
        let image = self.core.applied_state.image();
        (image.state.revision(), archive::export(image, &self.core.cluster_id))
    }

    /// Like [`Store::export`], but includes the log entries that are not known to be committed. For a member that has
    /// diverged and can never learn that. Blocking.
    pub fn export_whole_log(&self) -> Result<mpsc::Receiver<io::Result<Bytes>>, StoreError> {
        let mut image = self.core.applied_state.image();
        archive::replay_log(&self.core.wal, Arc::make_mut(&mut image))?;
        Ok(archive::export(image, &self.core.cluster_id))
    }

    /// Registers this member's metrics, under etcd's names where the meaning is the same.
    pub fn register_metrics(&self, registry: &mut Registry) {
        collector::register(&self.core, registry);
    }

    /// Adds a member as a learner and promotes it to voter once it has caught up. Leader only.
    pub async fn add_member(&self, member: Member, deadline: Instant) -> Result<(), StoreError> {
        self.core.membership.add_member(member, deadline).await
    }

    /// Checks that a present or future member is reachable at its peer address. The error is the cause.
    pub async fn probe_member(&self, member: &Member) -> Result<(), String> {
        self.core.membership.peers.probe(member.id, &member.peer_address).await
    }

    /// Changes the addresses of a member. Leader only.
    pub async fn move_member(&self, member: Member, deadline: Instant) -> Result<(), StoreError> {
        self.core.membership.move_member(member, deadline).await
    }

    /// Removes a member. Leader only.
    pub async fn remove_member(&self, id: u64, deadline: Instant) -> Result<(), StoreError> {
        self.core.membership.remove_member(id, deadline).await
    }

    /// Transfers leadership to another voter. Leader only.
    pub async fn transfer_leader(&self, to: u64, deadline: Instant) -> Result<(), StoreError> {
        self.core.node.transfer_leader(to, deadline).await
    }

    /// Transfers leadership and stops, leaving all data on disk. Other handles of this store fail afterwards.
    pub async fn shutdown(self) {
        if let Some(successor) = self.core.membership.best_successor()
            && let Err(error) = self.core.node.transfer_leader(successor, Instant::now() + TRANSFER_TIMEOUT).await
        {
            tracing::debug!(%error, "failed to transfer leadership before shutdown");
        }
        self.running.stop(&self.core).await;
    }

    #[cfg(test)]
    pub(crate) fn core(&self) -> &Core {
        &self.core
    }

    /// Overrides the reported free disk space. `u64::MAX` removes the override.
    #[cfg(test)]
    pub(crate) fn pretend_free_space(&self, bytes: u64) {
        self.core.space.override_free(bytes);
    }

    /// Stops immediately, as if the process were killed, without a leadership transfer or final checkpoint.
    #[cfg(test)]
    pub(crate) async fn kill(self) {
        self.running.stop(&self.core).await;
    }
}
