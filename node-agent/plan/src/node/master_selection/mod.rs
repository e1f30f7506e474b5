//! Decides which master the agent subscribes to, and when to reconnect.
//!
//! [`Masters::step`] maps an event to actions, and uses no clock or randomness of its own. The agent keeps a session
//! with every master and subscribes to one that is connected. Nodes are spread over the masters by rendezvous hashing,
//! and stay with their master while it works: a master that recovers does not take nodes back.

pub mod identity;

use std::collections::BTreeMap;
use std::time::Duration;

use xebec_model::encoding::fnv;

/// A monotonic time or a duration, in milliseconds.
pub type Millis = u64;

/// The initial reconnect backoff, doubled with each failure.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
/// The maximum backoff. A higher value would delay nodes in rejoining a recovered cluster.
const MAX_BACKOFF: Duration = Duration::from_secs(3);
/// A session that lasted this long resets the backoff.
const BACKOFF_RESET_AFTER: Millis = 5_000;
/// Timeout for the subscribed master to send the full state. With a lower value, a large cluster would never sync.
const SYNC_TIMEOUT: Millis = 10_000;

/// An input to the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The session with this master is established.
    Connected(String),
    /// The session failed to connect or was lost.
    Lost(String),
    /// The subscribed master has sent the full state.
    Synced(String),
    /// The current list of masters.
    Masters(Vec<String>),
    /// A timer tick.
    Tick,
}

/// An action for the agent. Actions must be executed in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionAction {
    /// Connect after a delay.
    Dial {
        /// `host:port`
        master: String,
        /// The delay.
        after: Millis,
    },
    /// Close the session or cancel the attempt.
    Close(String),
    /// Subscribe to this master for the node's desired state.
    Subscribe(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Session {
    /// A connection attempt is in progress.
    Dialling {
        failures: u32,
    },
    Connected {
        since: Millis,
        failures: u32,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Subscription {
    master: String,
    since: Millis,
    synced: bool,
}

/// The state of this node's sessions with all masters.
#[derive(Debug, Clone)]
pub struct Masters {
    node: String,
    sessions: BTreeMap<String, Session>,
    subscription: Option<Subscription>,
}

impl Masters {
    /// Starts without masters. The first event must be [`Event::Masters`].
    pub fn new(node: &str) -> Masters {
        Masters { node: node.to_owned(), sessions: BTreeMap::new(), subscription: None }
    }

    /// Returns the master that the node is subscribed to.
    pub fn subscribed(&self) -> Option<&str> {
        self.subscription.as_ref().map(|subscription| subscription.master.as_str())
    }

    /// Handles an event. `jitter` is in `0.0..1.0` and spreads out the nodes that lost the same master.
    pub fn step(&mut self, event: Event, now: Millis, jitter: f64) -> Vec<SessionAction> {
        let mut actions = match event {
            Event::Connected(master) => self.connected(master, now),
            Event::Lost(master) => self.lost(&master, now, jitter),
            Event::Synced(master) => self.synced(&master),
            Event::Masters(masters) => self.masters(&masters),
            Event::Tick => self.tick(now, jitter),
        };
        actions.extend(self.choose(now));
        actions
    }

    fn connected(&mut self, master: String, now: Millis) -> Vec<SessionAction> {
        if let Some(session) = self.sessions.get_mut(&master) {
            let failures = session.failures();
            *session = Session::Connected { since: now, failures };
        }
        Vec::new()
    }

    fn lost(&mut self, master: &str, now: Millis, jitter: f64) -> Vec<SessionAction> {
        if self.subscribed() == Some(master) {
            self.subscription = None;
        }
        let Some(session) = self.sessions.get_mut(master) else { return Vec::new() };
        let failures = session.failures_after(now);
        *session = Session::Dialling { failures };
        vec![SessionAction::Dial { master: master.to_owned(), after: backoff(failures, jitter) }]
    }

    fn synced(&mut self, master: &str) -> Vec<SessionAction> {
        if let Some(subscription) = self.subscription.as_mut().filter(|s| s.master == master) {
            subscription.synced = true;
        }
        Vec::new()
    }

    /// An empty list cannot be correct and is ignored.
    fn masters(&mut self, masters: &[String]) -> Vec<SessionAction> {
        if masters.is_empty() {
            return Vec::new();
        }
        let removed: Vec<String> = self.sessions.keys().filter(|known| !masters.contains(known)).cloned().collect();
        let mut actions: Vec<SessionAction> = removed.iter().cloned().map(SessionAction::Close).collect();
        self.sessions.retain(|known, _| masters.contains(known));
        self.subscription.take_if(|subscription| removed.contains(&subscription.master));
        for master in masters {
            if !self.sessions.contains_key(master) {
                self.sessions.insert(master.clone(), Session::Dialling { failures: 0 });
                actions.push(SessionAction::Dial { master: master.clone(), after: 0 });
            }
        }
        actions
    }

    fn tick(&mut self, now: Millis, jitter: f64) -> Vec<SessionAction> {
        let is_overdue = |s: &mut Subscription| !s.synced && now.saturating_sub(s.since) >= SYNC_TIMEOUT;
        let Some(subscription) = self.subscription.take_if(is_overdue) else { return Vec::new() };
        let mut actions = vec![SessionAction::Close(subscription.master.clone())];
        actions.extend(self.lost(&subscription.master, now, jitter));
        actions
    }

    fn choose(&mut self, now: Millis) -> Option<SessionAction> {
        if self.subscription.is_some() {
            return None;
        }
        let connected = self.sessions.iter().filter(|(_, session)| matches!(session, Session::Connected { .. }));
        let master = connected.map(|(master, _)| master).max_by_key(|master| weight(&self.node, master))?.clone();
        self.subscription = Some(Subscription { master: master.clone(), since: now, synced: false });
        Some(SessionAction::Subscribe(master))
    }
}

impl Session {
    fn failures(self) -> u32 {
        match self {
            Session::Dialling { failures } | Session::Connected { failures, .. } => failures,
        }
    }

    fn failures_after(self, now: Millis) -> u32 {
        match self {
            Session::Connected { since, .. } if now.saturating_sub(since) >= BACKOFF_RESET_AFTER => 0,
            other => other.failures().saturating_add(1),
        }
    }
}

/// Returns the delay after consecutive failures: half is fixed and half is jitter.
pub fn backoff(failures: u32, jitter: f64) -> Millis {
    let half = xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, failures).as_millis() as Millis / 2;
    half + (half as f64 * jitter.clamp(0.0, 1.0)) as Millis
}

/// The rendezvous hash of both names, with a final mix so that similar names differ widely.
fn weight(node: &str, master: &str) -> u64 {
    let hash = fnv::of_bytes(node.bytes().chain([0]).chain(master.bytes()));
    let mixed = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    mixed ^ (mixed >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "a:6443";
    const B: &str = "b:6443";

    /// Connects two masters. Returns the state, the subscribed master and the other one.
    fn two_connected() -> (Masters, String, String) {
        let mut masters = Masters::new("n1");
        masters.step(Event::Masters(vec![A.into(), B.into()]), 0, 0.0);
        masters.step(Event::Connected(A.into()), 1, 0.0);
        masters.step(Event::Connected(B.into()), 1, 0.0);
        let first = masters.subscribed().expect("a master is subscribed").to_owned();
        let other = if first == A { B } else { A };
        (masters, first, other.to_owned())
    }

    fn dial(master: &str, after: Millis) -> SessionAction {
        SessionAction::Dial { master: master.into(), after }
    }

    #[test]
    fn all_masters_are_dialled_and_the_first_that_answers_is_subscribed() {
        let mut masters = Masters::new("n1");
        let actions = masters.step(Event::Masters(vec![A.into(), B.into()]), 0, 0.0);
        assert_eq!(actions, [dial(A, 0), dial(B, 0)]);
        assert_eq!(masters.step(Event::Connected(B.into()), 5, 0.0), [SessionAction::Subscribe(B.into())]);
        assert_eq!(masters.step(Event::Connected(A.into()), 6, 0.0), []);
    }

    #[test]
    fn lost_master_is_replaced_immediately_without_failback() {
        let (mut masters, first, other) = two_connected();
        let actions = masters.step(Event::Lost(first.clone()), 10_000, 0.0);
        assert_eq!(actions, [dial(&first, 100), SessionAction::Subscribe(other.clone())]);
        assert_eq!(masters.step(Event::Connected(first), 10_200, 0.0), []);
        assert_eq!(masters.subscribed(), Some(other.as_str()));
    }

    #[test]
    fn with_no_other_master_the_agent_waits_for_one() {
        let (mut masters, first, other) = two_connected();
        masters.step(Event::Lost(other), 10, 0.0);
        assert_eq!(masters.step(Event::Lost(first.clone()), 10, 0.0), [dial(&first, 200)]);
        assert_eq!(masters.step(Event::Connected(first.clone()), 20, 0.0), [SessionAction::Subscribe(first)]);
    }

    #[test]
    fn master_that_never_syncs_is_abandoned() {
        let (mut masters, first, other) = two_connected();
        assert_eq!(masters.step(Event::Tick, 9_000, 0.0), []);
        let actions = masters.step(Event::Tick, 10_001, 0.0);
        assert_eq!(
            actions,
            [SessionAction::Close(first.clone()), dial(&first, 100), SessionAction::Subscribe(other.clone())]
        );
        masters.step(Event::Synced(other), 10_500, 0.0);
        assert_eq!(masters.step(Event::Tick, 60_000, 0.0), []);
    }

    #[test]
    fn membership_changes_close_and_dial() {
        let (mut masters, first, other) = two_connected();
        let actions = masters.step(Event::Masters(vec![other.clone(), "c:6443".into()]), 50, 0.0);
        assert_eq!(actions, [SessionAction::Close(first), dial("c:6443", 0), SessionAction::Subscribe(other)]);
        assert_eq!(masters.step(Event::Masters(Vec::new()), 60, 0.0), []);
    }

    #[test]
    fn backoff_is_capped_and_jittered() {
        let waits: Vec<Millis> = (1..8).map(|failures| backoff(failures, 0.0)).collect();
        assert_eq!(waits, [200, 400, 800, 1500, 1500, 1500, 1500]);
        assert_eq!((backoff(1, 0.5), backoff(40, 1.0)), (300, 3_000));
    }

    #[test]
    fn nodes_spread_over_the_masters() {
        let chosen = |node: &str| weight(node, A) > weight(node, B);
        let to_a = (0..1000).filter(|n| chosen(&format!("node-{n}"))).count();
        assert!((400..600).contains(&to_a), "{to_a}");
    }
}
