//! Tracks the heartbeats and resource usage of nodes, in memory on every master.
//!
//! A heartbeat updates two values and wakes no task. Waiters are woken when a node connects, disconnects, or resumes
//! its heartbeats; they detect timeouts with their own clocks. The leader uses `controller_manager/uptime.rs`, which
//! pauses while the leader cannot receive heartbeats. The projector waits for the network generation that all nodes
//! have programmed, and is woken when a node advances, is late, or disconnects.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use xebec_apiserver::outbound::NodeReport;
use xebec_proto::session::HeartbeatInterval;
use xebec_proto::v1::{NodeCertificate, NodeUsage, UsageWanted};
use xebec_proto::validity::Validity;

use super::applied::AppliedGenerations;

/// Older usage reports are stale. Agents measure every ten seconds.
const USAGE_MAX_AGE: Duration = Duration::from_secs(60);
/// How often a request for detailed usage is resent. The node honors it for ten minutes.
const USAGE_REQUEST_RESEND: Duration = Duration::from_secs(60);

/// The liveness of a node as seen by this master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeLiveness {
    pub name: String,
    /// When this master last received anything from the node, or another master did and relayed it.
    pub last_heard: Instant,
    /// Whether the node has a session with this master.
    pub connected: bool,
}

/// The resource usage that a node reported for itself and its pods.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeUsageReport {
    pub node: String,
    pub usage: NodeUsage,
}

/// The certificate that a node reports having.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportedCertificate {
    pub validity: Validity,
    /// Fingerprint, which distinguishes it from a renewed certificate.
    pub sha256: [u8; 32],
    /// SHA-256 of the issuing CA. Agents of older releases report neither this nor `trusted`.
    pub authority: Option<[u8; 32]>,
    /// A single SHA-256 over all CAs that the node uses to verify masters.
    pub trusted: Option<[u8; 32]>,
    /// During a rotation: whether the tokens of its pods are signed by the new ServiceAccount key.
    pub tokens_renewed: bool,
}

impl ReportedCertificate {
    /// Parses the certificate in a heartbeat. Returns `None` if it is invalid.
    pub(super) fn read(reported: &NodeCertificate) -> Option<Self> {
        let validity = Validity { from: reported.valid_from, until: reported.valid_until };
        let hash = |bytes: &[u8]| <[u8; 32]>::try_from(bytes).ok();
        let (issuer, trusted) = (hash(&reported.authority_sha256), hash(&reported.trusted_sha256));
        Some(Self {
            validity,
            sha256: hash(&reported.sha256)?,
            authority: issuer,
            trusted,
            tokens_renewed: reported.tokens_renewed,
        })
    }
}

struct NodeHealth {
    last_seen: Instant,
    /// The session has found the node's heartbeats overdue.
    is_late: bool,
    /// The current session. A later session of the same node replaces it.
    session: Option<u64>,
    disconnected_at: Option<Instant>,
    usage: Option<(NodeUsage, Instant)>,
    /// The last request for detailed usage sent on this session, and when.
    usage_request: Option<(UsageWanted, Instant)>,
    certificate: Option<ReportedCertificate>,
}

impl NodeHealth {
    /// Returns the usage and its age, unless it is stale.
    fn usage(&self, now: Instant) -> Option<(&NodeUsage, Duration)> {
        let (usage, at) = self.usage.as_ref()?;
        Some((usage, now.saturating_duration_since(*at))).filter(|(_, age)| *age < USAGE_MAX_AGE)
    }
}

#[derive(Default)]
struct LivenessState {
    health: HashMap<String, NodeHealth>,
    /// The network generation that each node with a session has acknowledged on it.
    applied: AppliedGenerations,
    /// When other masters last saw nodes that this master gets no heartbeats from. Only the leader queries them.
    relayed: BTreeMap<String, Instant>,
}

/// The liveness of all nodes that this master has ever seen.
pub(super) struct Liveness {
    nodes: Mutex<LivenessState>,
    changed: watch::Sender<u64>,
    /// Notified when [`Liveness::applied_by_all`] may have increased.
    more_applied: Notify,
    interval: HeartbeatInterval,
}

impl Liveness {
    pub(super) fn new(interval: HeartbeatInterval) -> Liveness {
        Liveness { nodes: Mutex::default(), changed: watch::Sender::new(0), more_applied: Notify::new(), interval }
    }

    /// Records a new session of the node.
    pub(super) fn connected(&self, node: &str, session: u64, now: Instant) {
        let session = Some(session);
        let health = NodeHealth {
            last_seen: now,
            is_late: false,
            session,
            disconnected_at: None,
            usage: None,
            usage_request: None,
            certificate: None,
        };
        let mut nodes = self.lock();
        nodes.health.insert(node.to_owned(), health);
        nodes.applied.set(node, 0);
        drop(nodes);
        self.wake();
    }

    /// Records the end of a session. A newer session of the same node is unaffected.
    pub(super) fn disconnected(&self, node: &str, session: u64, now: Instant) {
        let nodes = &mut *self.lock();
        if let Some(health) = nodes.health.get_mut(node).filter(|health| health.session == Some(session)) {
            health.session = None;
            health.disconnected_at = Some(now);
            nodes.applied.remove(node);
            self.more_applied.notify_one();
        }
        self.wake();
    }

    /// Returns when the node last had a session with this master, which is `now` if it still has one.
    pub(super) fn last_connected(&self, node: &str, now: Instant) -> Option<Instant> {
        self.lock().health.get(node).map(|health| health.disconnected_at.unwrap_or(now))
    }

    /// Records that a message was received from the node.
    pub(super) fn mark_seen(&self, node: &str, now: Instant) {
        let gap = self.lock().health.get_mut(node).map(|seen| {
            seen.is_late = false;
            let before = std::mem::replace(&mut seen.last_seen, now);
            now.saturating_duration_since(before)
        });
        if gap.is_some_and(|gap| gap > self.interval.late_timeout()) {
            self.wake();
        }
    }

    /// Records that two heartbeats were missed on this session while this master was able to receive them.
    pub(super) fn mark_late(&self, node: &str, session: u64) {
        if let Some(health) = self.lock().health.get_mut(node).filter(|health| health.session == Some(session)) {
            health.is_late = true;
            self.more_applied.notify_one();
        }
    }

    pub(super) fn set_usage(&self, node: &str, usage: NodeUsage, now: Instant) {
        if let Some(health) = self.lock().health.get_mut(node) {
            health.usage = Some((usage, now));
        }
    }

    /// Records a request for detailed usage. Returns whether it must be sent to the node, which may already have it.
    pub(super) fn request_usage(&self, node: &str, wanted: UsageWanted, now: Instant) -> bool {
        let mut nodes = self.lock();
        let Some(health) = nodes.health.get_mut(node) else { return false };
        let is_sent = health.usage_request.is_some_and(|(sent, at)| {
            now.saturating_duration_since(at) < USAGE_REQUEST_RESEND && (sent.files || !wanted.files)
        });
        if !is_sent {
            health.usage_request = Some((wanted, now));
        }
        !is_sent
    }

    pub(super) fn set_certificate(&self, node: &str, certificate: ReportedCertificate) {
        if let Some(health) = self.lock().health.get_mut(node) {
            health.certificate = Some(certificate);
        }
    }

    /// Returns the last reported certificate, even if the node has disconnected since.
    pub(super) fn certificate(&self, node: &str) -> Option<ReportedCertificate> {
        self.lock().health.get(node)?.certificate
    }

    pub(super) fn report(&self, node: &str, now: Instant) -> Option<NodeReport> {
        let nodes = self.lock();
        let health = nodes.health.get(node)?;
        let usage = health.usage(now).map(|(usage, age)| (usage.clone(), age));
        Some(NodeReport { connected: health.session.is_some(), usage })
    }

    /// Records that the node has programmed everything up to this generation.
    pub(super) fn set_applied(&self, node: &str, generation: u64) {
        let nodes = &mut *self.lock();
        if nodes.health.get(node).is_some_and(|health| health.session.is_some()) {
            nodes.applied.set(node, generation);
            self.more_applied.notify_one();
        }
    }

    /// Returns the generation that all connected, responsive nodes have programmed. Late nodes program nothing and are
    /// not waited for. Lateness is not derived from the clock, because after a pause of this master all nodes would
    /// appear late.
    pub(super) fn applied_by_all(&self) -> u64 {
        let nodes = self.lock();
        nodes.applied.min_generation(|node| nodes.health.get(node).is_some_and(|health| !health.is_late))
    }

    /// Waits until [`Liveness::applied_by_all`] may have increased since the last wait. Supports only one waiting task.
    pub(super) async fn more_applied(&self) {
        self.more_applied.notified().await;
    }

    pub(super) fn list(&self) -> Vec<NodeLiveness> {
        let nodes = self.lock();
        let direct = nodes.health.iter().map(|(name, health)| NodeLiveness {
            name: name.clone(),
            last_heard: nodes.relayed.get(name).map_or(health.last_seen, |relayed| health.last_seen.max(*relayed)),
            connected: health.session.is_some(),
        });
        let indirect = nodes.relayed.iter().filter(|(name, _)| !nodes.health.contains_key(*name));
        let indirect =
            indirect.map(|(name, at)| NodeLiveness { name: name.clone(), last_heard: *at, connected: false });
        let mut all: Vec<NodeLiveness> = direct.chain(indirect).collect();
        drop(nodes);
        all.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// Returns the time since this master itself last received a message from the node.
    pub(super) fn heartbeat_age(&self, node: &str, now: Instant) -> Option<Duration> {
        self.lock().health.get(node).map(|health| now.saturating_duration_since(health.last_seen))
    }

    /// Records that another master received a heartbeat from the node at this time.
    pub(super) fn relay(&self, node: &str, at: Instant) {
        let mut nodes = self.lock();
        let before = nodes.relayed.get(node).copied();
        nodes.relayed.insert(node.to_owned(), before.map_or(at, |before| before.max(at)));
        drop(nodes);
        if before.is_none_or(|before| at.saturating_duration_since(before) > self.interval.late_timeout()) {
            self.wake();
        }
    }

    /// Drops the relayed heartbeats of nodes for which `keep` is false.
    pub(super) fn retain_relayed(&self, keep: impl Fn(&str) -> bool) {
        self.lock().relayed.retain(|node, _| keep(node));
    }

    pub(super) fn usage(&self, now: Instant) -> Vec<NodeUsageReport> {
        let nodes = self.lock();
        let report = |(node, health): (&String, &NodeHealth)| {
            Some(NodeUsageReport { node: node.clone(), usage: health.usage(now)?.0.clone() })
        };
        let mut reports: Vec<NodeUsageReport> = nodes.health.iter().filter_map(report).collect();
        drop(nodes);
        reports.sort_unstable_by(|a, b| a.node.cmp(&b.node));
        reports
    }

    /// Forgets a deleted node, unless it still has a session.
    pub(super) fn forget(&self, node: &str) {
        let mut nodes = self.lock();
        if nodes.health.get(node).is_some_and(|health| health.session.is_none()) {
            nodes.health.remove(node);
        }
    }

    pub(super) fn changed(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    fn wake(&self) {
        self.changed.send_modify(|version| *version += 1);
    }

    fn lock(&self) -> MutexGuard<'_, LivenessState> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use xebec_proto::session::LATE_TIMEOUT;

    use super::*;

    fn seconds(start: Instant, seconds: u64) -> Instant {
        start + Duration::from_secs(seconds)
    }

    #[tokio::test]
    async fn waiters_wake_only_on_connect_disconnect_and_resume() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        let mut changed = liveness.changed();
        let mut woken = move || {
            let woken = changed.has_changed().unwrap();
            changed.borrow_and_update();
            woken
        };
        liveness.connected("n1", 1, start);
        assert!(woken());
        liveness.mark_seen("n1", seconds(start, 1));
        assert!(!woken());
        liveness.mark_seen("n1", seconds(start, 6));
        assert!(woken());
        liveness.disconnected("n1", 1, Instant::now());
        assert!(woken());
        assert!(!liveness.list()[0].connected);
    }

    #[tokio::test]
    async fn the_end_of_an_old_session_does_not_end_the_new_one() {
        let (liveness, now) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, now);
        liveness.connected("n1", 2, now);
        liveness.disconnected("n1", 1, Instant::now());
        assert!(liveness.list()[0].connected);
    }

    #[tokio::test]
    async fn late_node_is_excluded_from_applied_generation() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, start);
        liveness.connected("n2", 2, start);
        liveness.set_applied("n1", 7);
        assert_eq!(liveness.applied_by_all(), 0);
        liveness.mark_late("n2", 1);
        assert_eq!(liveness.applied_by_all(), 0, "an older session does not affect this one");
        liveness.mark_late("n2", 2);
        assert_eq!(liveness.applied_by_all(), 7);
        liveness.mark_seen("n2", seconds(start, 3));
        assert_eq!(liveness.applied_by_all(), 0);
    }

    #[tokio::test]
    async fn waiter_wakes_when_applied_generation_may_advance() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        let woken = || liveness.more_applied().now_or_never().is_some();
        liveness.connected("n1", 1, start);
        liveness.connected("n2", 2, start);
        liveness.mark_seen("n2", seconds(start, 1));
        assert!(!woken());
        liveness.set_applied("n1", 7);
        assert!(woken());
        assert!(!woken(), "a notification is consumed once");
        liveness.mark_late("n2", 1);
        assert!(!woken(), "an older session does not affect this one");
        liveness.mark_late("n2", 2);
        assert!(woken());
        liveness.disconnected("n1", 1, Instant::now());
        assert!(woken());
    }

    #[tokio::test]
    async fn paused_master_keeps_waiting_for_nodes() {
        let (liveness, before) =
            (Liveness::new(HeartbeatInterval::default()), Instant::now().checked_sub(LATE_TIMEOUT * 2).unwrap());
        liveness.connected("n1", 1, before);
        assert_eq!(liveness.applied_by_all(), 0, "the master was paused, and n1 has programmed nothing");
    }

    #[tokio::test]
    async fn certificate_is_retained_after_disconnect() {
        let (liveness, now) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, now);
        let hash = |byte: u8| vec![byte; 32].into();
        let reported = NodeCertificate {
            valid_from: 1,
            valid_until: 2,
            sha256: hash(7),
            trusted_sha256: hash(9),
            ..Default::default()
        };
        let certificate = ReportedCertificate::read(&reported).unwrap();
        let validity = Validity { from: 1, until: 2 };
        let trusted = Some([9; 32]);
        let expected =
            ReportedCertificate { validity, sha256: [7; 32], authority: None, trusted, tokens_renewed: false };
        assert_eq!(certificate, expected);
        liveness.set_certificate("n1", certificate);
        liveness.disconnected("n1", 1, Instant::now());
        assert_eq!((liveness.certificate("n1"), liveness.certificate("n2")), (Some(certificate), None));
        liveness.connected("n1", 2, now);
        assert_eq!(liveness.certificate("n1"), None, "the new session has reported no certificate");
        assert_eq!(ReportedCertificate::read(&NodeCertificate::default()), None);
    }

    #[tokio::test]
    async fn usage_expires_after_a_minute() {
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
    async fn usage_request_is_resent_once_a_minute() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        let must_send = |files, after| liveness.request_usage("n1", UsageWanted { files }, seconds(start, after));
        assert!(!must_send(true, 0), "the node is unknown");
        liveness.connected("n1", 1, start);
        let wanted = [(false, 0), (false, 1), (true, 2), (true, 3), (false, 61), (false, 62), (true, 63)];
        let reported = wanted.map(|(files, after)| must_send(files, after));
        assert_eq!(reported, [true, false, true, false, false, true, true]);
        liveness.connected("n1", 2, start);
        assert!(must_send(false, 64), "the new session has not received the request");
    }

    #[tokio::test]
    async fn last_seen_includes_relayed_heartbeats() {
        let (liveness, start) = (Liveness::new(HeartbeatInterval::default()), Instant::now());
        liveness.connected("n1", 1, start);
        for (node, second) in [("n1", 5), ("n1", 3), ("n2", 2)] {
            liveness.relay(node, seconds(start, second));
        }
        let last_seen = || liveness.list().iter().map(|node| (node.last_heard - start).as_secs()).collect::<Vec<_>>();
        assert_eq!(last_seen(), [5, 2]);
        assert_eq!(
            liveness.heartbeat_age("n1", seconds(start, 6)),
            Some(Duration::from_secs(6)),
            "relayed heartbeats are not relayed again"
        );
        liveness.retain_relayed(|node| node == "n1");
        assert_eq!(last_seen(), [5]);
    }
}
