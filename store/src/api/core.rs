//! Connects the components of a running member. Each of them receives only the others that it needs.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{Mutex, watch};

use crate::config::StoreConfig;
use crate::disk::Space;
use crate::maintenance::Maintenance;
use crate::member::{Member, MemberNode};
use crate::membership::comparison::Comparison;
use crate::membership::{MembershipChanges, Removal};
use crate::metrics::Instruments;
use crate::peer_service::PeerService;
use crate::raft::RaftNode;
use crate::raft::metrics::{Metrics, matched_index, member_age};
use crate::requests::{HashCheck, Limits, Proposer, ReadQueue, Reader, Session, WriteQueue};
use crate::snapshot::SnapshotDir;
use crate::state::AppliedState;
use crate::status::{Leadership, MemberStatus, StoreStatus};
use crate::transport::{Forwarder, Peers};
use crate::tuning::Tuning;
use crate::wal::Wal;

/// A running member.
pub(crate) struct Core {
    pub(super) data_dir: PathBuf,
    pub(super) cluster_id: String,
    pub(crate) node: Arc<RaftNode>,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) wal: Wal,
    pub(super) snapshots: Arc<SnapshotDir>,
    peers: Arc<Peers>,
    pub(super) space: Arc<Space>,
    pub(super) removal: Arc<Removal>,
    pub(super) comparison: Arc<Comparison>,
    pub(crate) membership: Arc<MembershipChanges>,
    pub(super) proposer: Arc<Proposer>,
    pub(crate) reader: Arc<Reader>,
    pub(super) instruments: Instruments,
}

/// The components that exist once openraft has started.
pub(super) struct CoreParts {
    pub(super) node: Arc<RaftNode>,
    pub(super) applied_state: Arc<AppliedState>,
    pub(super) wal: Wal,
    pub(super) snapshots: Arc<SnapshotDir>,
    pub(super) peers: Arc<Peers>,
    pub(super) reads: ReadQueue,
    pub(super) writes: WriteQueue,
    pub(super) instruments: Instruments,
}

impl Core {
    pub(super) fn new(config: &StoreConfig, parts: CoreParts) -> Core {
        let CoreParts { node, applied_state, wal, snapshots, peers, reads, writes, instruments } = parts;
        let removal = Arc::new(Removal::new(node.clone(), applied_state.clone(), peers.clone()));
        let reader = Arc::new(Reader {
            node: node.clone(),
            removal: removal.clone(),
            applied_state: applied_state.clone(),
            wal: wal.clone(),
            recovered_index: wal.extent().last.map_or(0, |last| last.index),
            peers: peers.clone(),
            queue: reads,
            instruments: instruments.clone(),
        });
        let space = Arc::new(Space::new(config.world.disk.clone(), &config.data_dir, config.tuning.space_reserve));
        let proposer = Arc::new(Proposer {
            node: node.clone(),
            removal: removal.clone(),
            applied_state: applied_state.clone(),
            space: space.clone(),
            session: Session::begin(config.world.session),
            limits: Limits::new(&config.tuning),
            writes,
            forwarder: Forwarder::new(peers.clone()),
            instruments: instruments.clone(),
        });
        let membership = Arc::new(MembershipChanges {
            node: node.clone(),
            me: me(config),
            applied_state: applied_state.clone(),
            peers: peers.clone(),
            lock: Mutex::default(),
        });
        let (data_dir, cluster_id) = (config.data_dir.clone(), config.cluster_id.clone());
        Core {
            comparison: Arc::new(Comparison::new(node.clone(), peers.clone())),
            data_dir,
            cluster_id,
            node,
            applied_state,
            wal,
            snapshots,
            peers,
            space,
            removal,
            membership,
            proposer,
            reader,
            instruments,
        }
    }

    pub(super) fn peer_service(&self, stop: watch::Receiver<bool>) -> PeerService {
        PeerService {
            cluster_id: self.cluster_id.clone(),
            node: self.node.clone(),
            applied_state: self.applied_state.clone(),
            snapshots: self.snapshots.clone(),
            space: self.space.clone(),
            removal: self.removal.clone(),
            comparison: self.comparison.clone(),
            proposer: self.proposer.clone(),
            reader: self.reader.clone(),
            stop,
        }
    }

    pub(super) fn maintenance(&self, tuning: &Tuning) -> Maintenance {
        Maintenance {
            tuning: tuning.clone(),
            node: self.node.clone(),
            applied_state: self.applied_state.clone(),
            wal: self.wal.clone(),
            snapshots: self.snapshots.clone(),
            space: self.space.clone(),
            peers: self.peers.clone(),
            membership: self.membership.clone(),
            proposer: self.proposer.clone(),
            instruments: self.instruments.clone(),
        }
    }

    pub(super) fn hash_check(&self) -> HashCheck<'_> {
        HashCheck { node: &self.node, proposer: &self.proposer, applied_state: &self.applied_state, peers: &self.peers }
    }

    /// Returns the highest log index known to be committed.
    pub(super) fn committed_index(&self) -> u64 {
        self.wal.committed().map_or(0, |id| id.index)
    }

    pub(super) fn status(&self) -> StoreStatus {
        let metrics = self.node.metrics();
        let image = self.applied_state.image();
        let leadership = *self.node.leadership.borrow();
        StoreStatus {
            cluster_id: self.cluster_id.clone(),
            node_id: self.node.id,
            leadership,
            revision: image.state.revision(),
            compact_revision: image.state.compact_revision(),
            last_log_index: metrics.last_log_index.unwrap_or_default(),
            applied_index: image.applied_index(),
            snapshot_index: metrics.snapshot.map_or(0, |id| id.index),
            purged_index: metrics.purged.map_or(0, |id| id.index),
            members: self.member_statuses(&metrics, leadership),
            committed_members: image.membership.nodes().map(|(id, _)| *id).collect(),
            leader_heard: self.node.elections.last_leader_contact().map(|contact| contact.elapsed()),
            no_space: self.space.is_low(),
            removed: self.removal.is_known(),
        }
    }

    fn member_statuses(&self, metrics: &Metrics, leadership: Leadership) -> Vec<MemberStatus> {
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        let status = |(id, node): (&u64, &MemberNode)| MemberStatus {
            member: Member::from_node(*id, node),
            voter: voters.contains(id),
            leader: leadership.leader == Some(*id),
            reachable: self.reachable(metrics, *id),
            matched_index: matched_index(metrics, *id),
        };
        metrics.membership_config.nodes().map(status).collect()
    }

    /// Whether a member responded within 1.5 of its election timeouts. Known only on the leader.
    fn reachable(&self, metrics: &Metrics, id: u64) -> Option<bool> {
        metrics.heartbeat.as_ref()?;
        let age = member_age(metrics, id);
        Some(id == self.node.id || age.is_some_and(|age| age < self.node.elections.timeout_of(id) * 3 / 2))
    }
}

fn me(config: &StoreConfig) -> Member {
    Member {
        id: config.node_id,
        name: config.name.clone(),
        peer_address: config.peer_address.clone(),
        api_address: config.api_address.clone(),
    }
}
