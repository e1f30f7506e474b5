//! Which nodes are heard, when last, and what they use: in memory, on every master.
//!
//! A heartbeat changes two numbers and wakes nobody. Waiters are woken when a node connects, when it leaves, and when one is
//! heard again after a silence; that a silence lasts too long is for them to see by their own clock. The leader's is `runtime/uptime.rs`,
//! which stands still while the leader cannot hear. The projector waits for what all nodes have programmed, and is woken when one has
//! programmed more, is late, or leaves.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::v1::{NodeCertificate, NodeUsage, UsageWanted};
use xebec_proto::validity::Validity;

use super::applied::Applied;

/// What was measured longer ago says nothing of the present. Agents measure every ten seconds.
const MEASURED: Duration = Duration::from_secs(60);
/// When a node is told again what is wanted of its usage. It goes by that for ten minutes.
const TELL_AGAIN: Duration = Duration::from_secs(60);

/// What this master has heard of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeLiveness {
    /// The node.
    pub name: String,
    /// When anything came from it, here or, as far as known, to another master.
    pub last_heard: Instant,
    /// Whether it has a session with this master.
    pub connected: bool,
}

/// What a node said it and its pods use.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeUsageReport {
    /// The node.
    pub node: String,
    /// Its report.
    pub usage: NodeUsage,
}

/// What this master knows of a node by the node's own word.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeReport {
    /// Whether it has a session with this master.
    pub connected: bool,
    /// What it and its pods use, and how long ago it said so, if that is not too long.
    pub usage: Option<(NodeUsage, Duration)>,
}

/// The certificate that a node says it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeldCertificate {
    /// From when to when it is good.
    pub validity: Validity,
    /// By which it is told from the next.
    pub sha256: [u8; 32],
    /// SHA-256 of who signed it. Agents of older releases do not say it, nor the next.
    pub authority: Option<[u8; 32]>,
    /// By which authorities the node knows masters: one SHA-256 for all of them.
    pub trusted: Option<[u8; 32]>,
    /// During a rotation: whether the tokens of its pods are signed by the new ServiceAccount key.
    pub tokens_renewed: bool,
}

impl HeldCertificate {
    /// What a heartbeat says, if it makes sense.
    pub(super) fn read(told: &NodeCertificate) -> Option<Self> {
        let validity = Validity { from: told.valid_from, until: told.valid_until };
        let hash = |bytes: &[u8]| <[u8; 32]>::try_from(bytes).ok();
        let (authority, trusted) = (hash(&told.authority_sha256), hash(&told.trusted_sha256));
        Some(Self { validity, sha256: hash(&told.sha256)?, authority, trusted, tokens_renewed: told.tokens_renewed })
    }
}

/// Tells what is known of the node of that name; `None` of one that was never heard. Who wants to know its usage in detail says so, and
/// finds it in later reports.
pub type NodeReports = dyn Fn(&str, Option<UsageWanted>) -> Option<NodeReport> + Send + Sync;

struct NodeHealth {
    last: Instant,
    /// Its session has found it late.
    is_late: bool,
    /// The session that counts. A later one of the same node takes its place.
    session: Option<u64>,
    usage: Option<(NodeUsage, Instant)>,
    /// What the session was told last that is wanted of it.
    wanted: Option<(UsageWanted, Instant)>,
    certificate: Option<HeldCertificate>,
}

impl NodeHealth {
    /// What is used, and how long ago it was said.
    fn usage(&self, now: Instant) -> Option<(&NodeUsage, Duration)> {
        let (usage, at) = self.usage.as_ref()?;
        Some((usage, now.saturating_duration_since(*at))).filter(|(_, age)| *age < MEASURED)
    }
}

#[derive(Default)]
struct Nodes {
    heard: BTreeMap<String, NodeHealth>,
    /// The network generation that each node with a session has acknowledged on it.
    applied: Applied,
    /// When other masters last heard nodes that this one does not hear. Only the leader asks them.
    relayed: BTreeMap<String, Instant>,
}

/// All nodes that this master has ever heard.
pub(super) struct Liveness {
    nodes: Mutex<Nodes>,
    changed: watch::Sender<u64>,
    /// Told when [`Liveness::applied_by_all`] may have grown.
    more_applied: Notify,
    interval: HeartbeatInterval,
}

impl Liveness {
    pub(super) fn new(interval: HeartbeatInterval) -> Liveness {
        Liveness { nodes: Mutex::default(), changed: watch::Sender::new(0), more_applied: Notify::new(), interval }
    }

    /// The node has a session.
    pub(super) fn connected(&self, node: &str, session: u64, now: Instant) {
        let session = Some(session);
        let heard = NodeHealth { last: now, is_late: false, session, usage: None, wanted: None, certificate: None };
        let mut nodes = self.lock();
        nodes.heard.insert(node.to_owned(), heard);
        nodes.applied.set(node, 0);
        drop(nodes);
        self.wake();
    }

    /// The session has ended; says nothing about a newer one of the same node.
    pub(super) fn disconnected(&self, node: &str, session: u64) {
        let nodes = &mut *self.lock();
        if let Some(heard) = nodes.heard.get_mut(node).filter(|heard| heard.session == Some(session)) {
            heard.session = None;
            nodes.applied.remove(node);
            self.more_applied.notify_one();
        }
        self.wake();
    }

    /// Something came from the node.
    pub(super) fn heard(&self, node: &str, now: Instant) {
        let silent = self.lock().heard.get_mut(node).map(|heard| {
            heard.is_late = false;
            let before = std::mem::replace(&mut heard.last, now);
            now.saturating_duration_since(before)
        });
        if silent.is_some_and(|silent| silent > self.interval.late()) {
            self.wake();
        }
    }

    /// Two heartbeats have not come on this session, though this master listened.
    pub(super) fn late(&self, node: &str, session: u64) {
        if let Some(heard) = self.lock().heard.get_mut(node).filter(|heard| heard.session == Some(session)) {
            heard.is_late = true;
            self.more_applied.notify_one();
        }
    }

    pub(super) fn set_usage(&self, node: &str, usage: NodeUsage, now: Instant) {
        if let Some(heard) = self.lock().heard.get_mut(node) {
            heard.usage = Some((usage, now));
        }
    }

    /// Somebody wants to know this of the node's usage. Whether the node is to be told: it may know already.
    pub(super) fn want_usage(&self, node: &str, wanted: UsageWanted, now: Instant) -> bool {
        let mut nodes = self.lock();
        let Some(heard) = nodes.heard.get_mut(node) else { return false };
        let is_told = heard
            .wanted
            .is_some_and(|(told, at)| now.saturating_duration_since(at) < TELL_AGAIN && (told.files || !wanted.files));
        if !is_told {
            heard.wanted = Some((wanted, now));
        }
        !is_told
    }

    pub(super) fn set_certificate(&self, node: &str, certificate: HeldCertificate) {
        if let Some(heard) = self.lock().heard.get_mut(node) {
            heard.certificate = Some(certificate);
        }
    }

    /// What the node said last, also if it has gone since.
    pub(super) fn certificate(&self, node: &str) -> Option<HeldCertificate> {
        self.lock().heard.get(node)?.certificate
    }

    pub(super) fn report(&self, node: &str, now: Instant) -> Option<NodeReport> {
        let nodes = self.lock();
        let heard = nodes.heard.get(node)?;
        let usage = heard.usage(now).map(|(usage, age)| (usage.clone(), age));
        Some(NodeReport { connected: heard.session.is_some(), usage })
    }

    /// The node has programmed everything up to this generation.
    pub(super) fn set_applied(&self, node: &str, generation: u64) {
        let nodes = &mut *self.lock();
        if nodes.heard.get(node).is_some_and(|heard| heard.session.is_some()) {
            nodes.applied.set(node, generation);
            self.more_applied.notify_one();
        }
    }

    /// The generation that every node that is connected and heard has programmed. A node that is silent programs nothing, and
    /// nobody waits for it. The clock does not say who is: after a pause of this master all nodes would be.
    pub(super) fn applied_by_all(&self) -> u64 {
        let nodes = self.lock();
        nodes.applied.by_all(|node| nodes.heard.get(node).is_some_and(|heard| !heard.is_late))
    }

    /// Waits until [`Liveness::applied_by_all`] may have grown since the last wait. It is for one task: of several, one would be woken.
    pub(super) async fn more_applied(&self) {
        self.more_applied.notified().await;
    }

    pub(super) fn list(&self) -> Vec<NodeLiveness> {
        let nodes = self.lock();
        let direct = nodes.heard.iter().map(|(name, heard)| NodeLiveness {
            name: name.clone(),
            last_heard: nodes.relayed.get(name).map_or(heard.last, |relayed| heard.last.max(*relayed)),
            connected: heard.session.is_some(),
        });
        let indirect = nodes.relayed.iter().filter(|(name, _)| !nodes.heard.contains_key(*name));
        let indirect =
            indirect.map(|(name, at)| NodeLiveness { name: name.clone(), last_heard: *at, connected: false });
        direct.chain(indirect).collect()
    }

    /// How long ago this master itself heard the node.
    pub(super) fn silence(&self, node: &str, now: Instant) -> Option<Duration> {
        self.lock().heard.get(node).map(|heard| now.saturating_duration_since(heard.last))
    }

    /// Another master heard the node at this moment.
    pub(super) fn relay(&self, node: &str, at: Instant) {
        let mut nodes = self.lock();
        let before = nodes.relayed.get(node).copied();
        nodes.relayed.insert(node.to_owned(), before.map_or(at, |before| before.max(at)));
        drop(nodes);
        if before.is_none_or(|before| at.saturating_duration_since(before) > self.interval.late()) {
            self.wake();
        }
    }

    /// Drops what other masters reported of all nodes but these.
    pub(super) fn retain_relayed(&self, keeps: impl Fn(&str) -> bool) {
        self.lock().relayed.retain(|node, _| keeps(node));
    }

    pub(super) fn usage(&self, now: Instant) -> Vec<NodeUsageReport> {
        let nodes = self.lock();
        let report = |(node, heard): (&String, &NodeHealth)| {
            Some(NodeUsageReport { node: node.clone(), usage: heard.usage(now)?.0.clone() })
        };
        nodes.heard.iter().filter_map(report).collect()
    }

    /// Forgets a node whose object is gone and which has no session.
    pub(super) fn forget(&self, node: &str) {
        let mut nodes = self.lock();
        if nodes.heard.get(node).is_some_and(|heard| heard.session.is_none()) {
            nodes.heard.remove(node);
        }
    }

    pub(super) fn changed(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    fn wake(&self) {
        self.changed.send_modify(|turn| *turn += 1);
    }

    fn lock(&self) -> MutexGuard<'_, Nodes> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use xebec_proto::session::LATE;

    use futures::FutureExt;

    use super::*;

    fn seconds(start: Instant, seconds: u64) -> Instant {
        start + Duration::from_secs(seconds)
    }

    #[tokio::test]
    async fn waiters_hear_of_coming_going_and_returning_only() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        let mut changed = liveness.changed();
        let mut woken = move || {
            let woken = changed.has_changed().unwrap();
            changed.borrow_and_update();
            woken
        };
        liveness.connected("n1", 1, start);
        assert!(woken());
        liveness.heard("n1", seconds(start, 1));
        assert!(!woken());
        liveness.heard("n1", seconds(start, 6));
        assert!(woken());
        liveness.disconnected("n1", 1);
        assert!(woken());
        assert!(!liveness.list()[0].connected);
    }

    #[tokio::test]
    async fn the_end_of_an_old_session_does_not_end_the_new_one() {
        let (liveness, now) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, now);
        liveness.connected("n1", 2, now);
        liveness.disconnected("n1", 1);
        assert!(liveness.list()[0].connected);
    }

    #[tokio::test]
    async fn nobody_waits_for_a_silent_node() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, start);
        liveness.connected("n2", 2, start);
        liveness.set_applied("n1", 7);
        assert_eq!(liveness.applied_by_all(), 0);
        liveness.late("n2", 1);
        assert_eq!(liveness.applied_by_all(), 0, "an older session says nothing of this one");
        liveness.late("n2", 2);
        assert_eq!(liveness.applied_by_all(), 7);
        liveness.heard("n2", seconds(start, 3));
        assert_eq!(liveness.applied_by_all(), 0);
    }

    #[tokio::test]
    async fn who_waits_for_all_nodes_is_woken_when_there_is_less_to_wait_for() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        let woken = || liveness.more_applied().now_or_never().is_some();
        liveness.connected("n1", 1, start);
        liveness.connected("n2", 2, start);
        liveness.heard("n2", seconds(start, 1));
        assert!(!woken());
        liveness.set_applied("n1", 7);
        assert!(woken());
        assert!(!woken(), "once is enough");
        liveness.late("n2", 1);
        assert!(!woken(), "an older session says nothing of this one");
        liveness.late("n2", 2);
        assert!(woken());
        liveness.disconnected("n1", 1);
        assert!(woken());
    }

    #[tokio::test]
    async fn a_master_that_stood_still_goes_on_waiting_for_nodes() {
        let (liveness, before) =
            (Liveness::new(HeartbeatInterval::default()), Instant::now().checked_sub(LATE * 2).unwrap());
        liveness.connected("n1", 1, before);
        assert_eq!(liveness.applied_by_all(), 0, "n1 could not be heard, and has programmed nothing");
    }

    #[tokio::test]
    async fn a_lost_nodes_certificate_is_remembered() {
        let (liveness, now) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, now);
        let hash = |byte: u8| vec![byte; 32].into();
        let told = NodeCertificate {
            valid_from: 1,
            valid_until: 2,
            sha256: hash(7),
            trusted_sha256: hash(9),
            ..Default::default()
        };
        let held = HeldCertificate::read(&told).unwrap();
        let validity = Validity { from: 1, until: 2 };
        let trusted = Some([9; 32]);
        let expected = HeldCertificate { validity, sha256: [7; 32], authority: None, trusted, tokens_renewed: false };
        assert_eq!(held, expected);
        liveness.set_certificate("n1", held);
        liveness.disconnected("n1", 1);
        assert_eq!((liveness.certificate("n1"), liveness.certificate("n2")), (Some(held), None));
        liveness.connected("n1", 2, now);
        assert_eq!(liveness.certificate("n1"), None, "this agent has not told of any");
        assert_eq!(HeldCertificate::read(&NodeCertificate::default()), None);
    }

    #[tokio::test]
    async fn what_a_lost_node_used_is_forgotten() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, start);
        liveness.set_usage("n1", NodeUsage { cpu_nanocores: 7, ..NodeUsage::default() }, start);
        let used = |after: u64| {
            let now = seconds(start, after);
            let of_node = liveness.report("n1", now).unwrap().usage.map(|(usage, _)| usage.cpu_nanocores);
            (liveness.usage(now).len(), of_node)
        };
        assert_eq!((used(59), used(60)), ((1, Some(7)), (0, None)));
    }

    #[tokio::test]
    async fn a_node_is_told_once_a_minute_what_is_wanted_of_it() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        let is_to_hear = |files, after| liveness.want_usage("n1", UsageWanted { files }, seconds(start, after));
        assert!(!is_to_hear(true, 0), "nobody knows it");
        liveness.connected("n1", 1, start);
        let wanted = [(false, 0), (false, 1), (true, 2), (true, 3), (false, 61), (false, 62), (true, 63)];
        let told = wanted.map(|(files, after)| is_to_hear(files, after));
        assert_eq!(told, [true, false, true, false, false, true, true]);
        liveness.connected("n1", 2, start);
        assert!(is_to_hear(false, 64), "this session has heard nothing");
    }

    #[tokio::test]
    async fn a_node_was_last_heard_when_any_master_last_heard_it() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, start);
        for (node, second) in [("n1", 5), ("n1", 3), ("n2", 2)] {
            liveness.relay(node, seconds(start, second));
        }
        let heard = || liveness.list().iter().map(|node| (node.last_heard - start).as_secs()).collect::<Vec<_>>();
        assert_eq!(heard(), [5, 2]);
        assert_eq!(liveness.silence("n1", seconds(start, 6)), Some(Duration::from_secs(6)), "it is not relayed again");
        liveness.retain_relayed(|node| node == "n1");
        assert_eq!(heard(), [5]);
    }
}
