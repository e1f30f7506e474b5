//! Decides whether a master belongs to this node's cluster.
//!
//! TLS cannot decide this, because a cluster restored from a backup has the same CA as the original. Such a cluster has
//! a new ID and lists the IDs that it supersedes, but so does a copy restored for a disaster recovery drill. A node
//! therefore follows a successor only while its own cluster is unreachable.

use std::collections::{BTreeMap, BTreeSet};

use super::Millis;

/// How long the node's own cluster must be unreachable before it follows a successor. Longer than one connection
/// attempt.
const SUCCESSOR_DELAY: Millis = 6_000;

/// The cluster identity that a master sends at the start of a session.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Greeting {
    /// Empty if the master sends none.
    pub cluster_id: String,
    /// The IDs of the clusters that it was restored or recovered from.
    pub supersedes: Vec<String>,
}

/// What to do with a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The master belongs to the node's cluster.
    Accept,
    /// Like `Accept`, and the node must persist the master's cluster ID as its own.
    Adopt,
    /// The master belongs to a successor, but the node's own cluster may still be running.
    Defer,
    /// The master belongs to another cluster.
    Refuse,
}

/// The node's cluster ID, and what is known about the masters that respond.
#[derive(Debug, Clone)]
pub struct ClusterIdentity {
    id: String,
    /// Older agents saved the ID when they joined and never updated it, so theirs may be out of date.
    is_confirmed: bool,
    /// Masters with an accepted session.
    accepted: BTreeSet<String>,
    /// When the last accepted session ended, or else when a successor first responded.
    absent_since: Option<Millis>,
    /// The successor cluster that each master last reported.
    successors: BTreeMap<String, String>,
}

impl ClusterIdentity {
    /// An unconfirmed ID is replaced by that of any cluster that responds while the node's own is unreachable.
    pub fn new(id: &str, is_confirmed: bool) -> ClusterIdentity {
        let (accepted, successors) = Default::default();
        ClusterIdentity { id: id.to_owned(), is_confirmed, accepted, absent_since: None, successors }
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    /// Evaluates a new session with `master`. `known` lists the addresses of all masters that the node connects to.
    pub fn greet(&mut self, master: &str, greeting: &Greeting, known: &[String], now: Millis) -> Verdict {
        let id = &greeting.cluster_id;
        if id.is_empty() || *id == self.id {
            return self.accept(master, id);
        }
        if self.is_confirmed && !greeting.supersedes.contains(&self.id) {
            return Verdict::Refuse;
        }
        if !self.accepted.is_empty() {
            return Verdict::Defer;
        }
        self.successors.retain(|address, _| known.contains(address));
        self.successors.insert(master.to_owned(), id.clone());
        let is_unanimous = known.iter().all(|address| self.successors.get(address) == Some(id));
        let absent_for = now.saturating_sub(*self.absent_since.get_or_insert(now));
        if is_unanimous || absent_for >= SUCCESSOR_DELAY { self.accept(master, id) } else { Verdict::Defer }
    }

    /// Records that the session with `master` has ended, whatever its verdict was.
    pub fn closed(&mut self, master: &str, now: Millis) {
        if self.accepted.remove(master) && self.accepted.is_empty() {
            self.absent_since = Some(now);
        }
    }

    fn accept(&mut self, master: &str, id: &str) -> Verdict {
        self.accepted.insert(master.to_owned());
        self.successors.clear();
        if id.is_empty() || (self.is_confirmed && id == self.id) {
            return Verdict::Accept;
        }
        (self.id, self.is_confirmed) = (id.to_owned(), true);
        Verdict::Adopt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `lineage` is the master's cluster ID, followed by those that it supersedes.
    fn greet(identity: &mut ClusterIdentity, master: &str, lineage: &[&str], now: Millis) -> Verdict {
        let supersedes = lineage[1..].iter().map(|id| (*id).to_owned()).collect();
        let greeting = Greeting { cluster_id: lineage[0].to_owned(), supersedes };
        identity.greet(master, &greeting, &["m1".to_owned(), "m2".to_owned()], now)
    }

    #[test]
    fn unrelated_cluster_is_always_rejected() {
        let mut identity = ClusterIdentity::new("a", true);
        for (master, now) in [("m1", 0), ("m2", 1), ("m1", 1_000_000)] {
            assert_eq!(greet(&mut identity, master, &["x", "y"], now), Verdict::Refuse);
        }
        assert_eq!(greet(&mut identity, "m1", &["a"], 1_000_001), Verdict::Accept);
    }

    #[test]
    fn restored_cluster_does_not_take_nodes_from_a_running_cluster() {
        let mut identity = ClusterIdentity::new("a", true);
        assert_eq!(greet(&mut identity, "m2", &["b", "a"], 50_000), Verdict::Defer, "the copy merely responded first");
        assert_eq!(greet(&mut identity, "m1", &["a"], 50_100), Verdict::Accept);
        assert_eq!(greet(&mut identity, "m2", &["b", "a"], 900_000), Verdict::Defer);
        identity.closed("m1", 900_100);
        assert_eq!(greet(&mut identity, "m2", &["b", "a"], 901_000), Verdict::Defer, "m1 may be restarting");
    }

    #[test]
    fn successor_is_followed_and_the_superseded_cluster_is_then_rejected() {
        let mut identity = ClusterIdentity::new("a", true);
        greet(&mut identity, "m1", &["a"], 0);
        identity.closed("m1", 1_000);
        assert_eq!(greet(&mut identity, "m1", &["b", "a"], 1_000 + SUCCESSOR_DELAY), Verdict::Adopt);
        assert_eq!(identity.id(), "b");
        identity.closed("m1", 10_000);
        assert_eq!(greet(&mut identity, "m2", &["a"], 100_000), Verdict::Refuse);
    }

    #[test]
    fn successor_cluster_at_all_master_addresses_is_followed_immediately() {
        let mut identity = ClusterIdentity::new("a", true);
        assert_eq!(greet(&mut identity, "m1", &["b", "a"], 0), Verdict::Defer);
        assert_eq!(greet(&mut identity, "m2", &["b", "a"], 1), Verdict::Adopt);
        assert_eq!(greet(&mut identity, "m1", &["b", "a"], 2), Verdict::Accept);
    }

    #[test]
    fn cluster_id_saved_by_an_older_agent_is_confirmed_or_replaced_once() {
        let mut current = ClusterIdentity::new("a", false);
        assert_eq!(greet(&mut current, "m2", &["x"], 0), Verdict::Defer);
        assert_eq!(greet(&mut current, "m1", &["a"], 1), Verdict::Adopt);
        assert_eq!(greet(&mut current, "m2", &["x"], 2), Verdict::Refuse);
        let mut outdated = ClusterIdentity::new("a", false);
        assert_eq!(greet(&mut outdated, "m1", &["x"], 0), Verdict::Defer);
        assert_eq!(greet(&mut outdated, "m1", &["x"], SUCCESSOR_DELAY), Verdict::Adopt);
        assert_eq!(greet(&mut outdated, "m2", &["y"], SUCCESSOR_DELAY), Verdict::Refuse);
    }
}
