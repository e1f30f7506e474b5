//! Compares this member's state with the others', at its start and then every few seconds. A comparison is one small
//! message each way, and writes only after a difference or an election. `raft/agreement.rs` has the consequences.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{sleep, timeout};
use xebec_proto::log_retry;
use xebec_proto::peer::{AppliedEntry, StateReport};
use xebec_proto::retries::FailureStreak;

use crate::disk::{Disk, small_file};
use crate::error::StoreError;
use crate::member::Member;
use crate::raft::RaftNode;
use crate::raft::agreement::Findings;
use crate::state::{Position, TermBounds, Verdict};
use crate::status::{Divergence, Side};
use crate::transport::{ChannelKind, Peers};
use crate::wal::EntryId;

const FILE: &str = "diverged.json";
const TERMS_FILE: &str = "terms";
const INTERVAL: Duration = Duration::from_secs(2);
/// Nothing else dials a member that differs, and a reinstalled one listens only briefly for its cluster.
const INTERVAL_WHILE_DIVERGED: Duration = Duration::from_millis(300);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) fn saved_findings(disk: &dyn Disk, dir: &Path) -> Result<Findings, StoreError> {
    let Some(bytes) = small_file::read(disk, dir, FILE)? else { return Ok(Findings::default()) };
    serde_json::from_slice(&bytes)
        .map_err(|error| StoreError::Corrupt { path: dir.join(FILE), reason: error.to_string() })
}

pub(crate) fn saved_terms(disk: &dyn Disk, dir: &Path) -> TermBounds {
    let bytes = small_file::read(disk, dir, TERMS_FILE).ok().flatten();
    bytes.and_then(|bytes| TermBounds::decode(&bytes)).unwrap_or_default()
}

pub(crate) struct Comparison {
    node: Arc<RaftNode>,
    peers: Arc<Peers>,
}

impl Comparison {
    pub(crate) fn new(node: Arc<RaftNode>, peers: Arc<Peers>) -> Comparison {
        let comparison = Comparison { node, peers };
        comparison.node.agreement.unasked.send_replace(comparison.others().iter().map(|other| other.id).collect());
        comparison
    }

    /// Runs until it is aborted. `saved` is what `dir` holds.
    pub(crate) async fn run(self: Arc<Self>, disk: Arc<dyn Disk>, dir: PathBuf, mut saved: Findings) {
        let mut findings = self.node.agreement.findings.subscribe();
        let mut leadership = self.node.leadership.clone();
        let mut save_failures = FailureStreak::default();
        let mut behind = FailureStreak::default();
        let mut terms = saved_terms(&*disk, &dir);
        loop {
            let current = findings.borrow_and_update().clone();
            if current != saved {
                let bytes = serde_json::to_vec(&current).expect("numbers always serialize");
                match save(disk.clone(), dir.clone(), FILE, bytes).await {
                    Ok(()) => saved = current,
                    Err(error) => log_retry!(save_failures, ?error, "cannot record which members have diverged"),
                }
            }
            join_all(self.others().iter().map(|other| self.compare_with(other))).await;
            self.warn_if_behind(&mut behind);
            let current = self.node.agreement.terms();
            if current != terms {
                match save(disk.clone(), dir.clone(), TERMS_FILE, current.encode()).await {
                    Ok(()) => terms = current,
                    Err(error) => log_retry!(save_failures, ?error, "cannot record the changes of leader"),
                }
            }
            tokio::select! {
                () = sleep(if self.divergence().is_some() { INTERVAL_WHILE_DIVERGED } else { INTERVAL }) => {}
                Ok(()) = findings.changed() => {}
                Ok(()) = leadership.changed() => {}
            }
        }
    }

    fn warn_if_behind(&self, streak: &mut FailureStreak) {
        let ahead = self.node.agreement.member_ahead().filter(|_| self.node.is_leaderless());
        let Some(ahead) = self.others().into_iter().find(|other| Some(other.id) == ahead) else {
            return streak.reset();
        };
        log_retry!(
            streak,
            other = ahead.name,
            "this master cannot lead: it lacks committed writes that another one has"
        );
    }

    async fn compare_with(&self, other: &Member) {
        let request = StateReport { envelope: Some(self.peers.envelope(other.id)), ..self.report_for(other.id) };
        let own_index = request.applied.map_or(0, |applied| applied.index);
        if let Ok(mut client) = self.peers.checks(other.id, &other.peer_address, ChannelKind::Comparison)
            && let Ok(Ok(response)) = timeout(CALL_TIMEOUT, client.compare(request)).await
        {
            if response.get_ref().agrees {
                self.node.agreement.record_same(other.id, own_index);
            }
            self.take(other.id, response.get_ref());
        }
        self.node.agreement.unasked.send_if_modified(|unasked| unasked.remove(&other.id));
    }

    pub(crate) fn answer(&self, from: u64, request: &StateReport) -> StateReport {
        let agrees = self.take(from, request) == Verdict::Same;
        StateReport { agrees, ..self.report_for(from) }
    }

    /// Takes in another member's report. A member on an old disk may not know the sender.
    fn take(&self, from: u64, report: &StateReport) -> Verdict {
        let agreement = &self.node.agreement;
        let Some(AppliedEntry { term, node, index, content_hash }) = report.applied else { return Verdict::Unknown };
        let id = EntryId { term, node, index };
        let verdict =
            if report.differs { Verdict::Different } else { agreement.judge(Position { id, hash: content_hash }) };
        match verdict {
            Verdict::Same => agreement.record_same(from, index),
            Verdict::Different => agreement.record_different(from),
            Verdict::Unknown => agreement.record_committed(from, id),
        }
        if report.outvotes || self.side() == Side::Minority {
            agreement.findings.send_if_modified(|findings| !std::mem::replace(&mut findings.is_outvoted, true));
        }
        verdict
    }

    fn report_for(&self, member: u64) -> StateReport {
        let applied = self.node.agreement.position().map(|Position { id, hash }| AppliedEntry {
            term: id.term,
            node: id.node,
            index: id.index,
            content_hash: hash,
        });
        let differs = self.node.agreement.findings.borrow().differing.contains(&member);
        // A copy from when the cluster had one member is its own majority, but not one over those who joined later.
        let outvotes = differs && self.side() == Side::Majority && self.node.peer_address(member).is_some();
        StateReport { envelope: None, applied, agrees: false, differs, outvotes }
    }

    pub(crate) fn divergence(&self) -> Option<Divergence> {
        let differing = self.node.agreement.findings.borrow().differing.clone();
        if differing.is_empty() {
            return None;
        }
        let others: Vec<Member> = self.others().into_iter().filter(|other| differing.contains(&other.id)).collect();
        let side = self.side();
        (side == Side::Minority || !others.is_empty()).then_some(Divergence { others, side })
    }

    fn side(&self) -> Side {
        let voters: BTreeSet<u64> = self.node.roles.with_latest(|roles| roles.membership_config.voter_ids().collect());
        self.node.agreement.findings.borrow().side(self.node.id, &voters)
    }

    fn others(&self) -> Vec<Member> {
        let members = self.node.roles.with_latest(|roles| roles.membership_config.clone());
        members.nodes().filter(|(id, _)| **id != self.node.id).map(|(id, node)| Member::from_node(*id, node)).collect()
    }
}

async fn save(disk: Arc<dyn Disk>, dir: PathBuf, name: &'static str, bytes: Vec<u8>) -> std::io::Result<()> {
    let workers = disk.workers();
    workers.run(move || small_file::write(&*disk, &dir, name, &bytes)).await?.map_err(std::io::Error::other)
}
