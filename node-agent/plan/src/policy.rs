//! Which nftables rules make a node's pods speak with nobody but those whom NetworkPolicies and ClusterNetworkPolicies allow them.
//!
//! The masters have resolved selectors to addresses; here these become a table of its own. Pods are known by their devices, whose names
//! follow from their uids, so a pod is isolated before it has an address:
//!
//! ```text
//! device of the pod ──@senders──▶ chain from-N ── jump out-P for each policy P ──▶ reject
//!                    ──@receivers▶ chain to-N ─── jump in-P  for each policy P ──▶ reject
//! ```
//!
//! Before them stand the rules of the cluster's policies in the tier Admin, and in their place those in the tier Baseline if there are none.
//!
//! N stands for a set of policies, so pods with the same policies share a chain. In a policy's chain each rule is a line or a few, and its
//! peers are elements of a set: a peer that comes or goes costs one element. Filters look at packets after translation, so what goes
//! through a Service is judged by the endpoint. Answers pass. What the node itself sends to its pods is not filtered. Of what pods send to
//! the node, NetworkPolicies filter only questions to the cluster's DNS.
//!
//! Each family of addresses that the cluster has gets a table of its own, with the same chains.

mod base;
mod class;
mod direction;
mod families;
mod marks;
mod rules;
mod table;

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

pub use direction::Direction;
pub use families::Policies;
pub use rules::{PeersChange, PolicyRules};

use crate::nft::Protocol;

/// The table's name.
pub const TABLE: &str = "xebec-policy";

/// Namespace and name. That of a cluster's policy has no namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyName {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
}

/// When a policy is asked, from the first to the last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// The cluster's, before others. The lowest priority comes first.
    Admin(u32),
    /// A NetworkPolicy. It isolates its pods, so nothing comes after it.
    #[default]
    Namespace,
    /// The cluster's, for pods that no NetworkPolicy isolates. The lowest priority comes first.
    Baseline(u32),
}

/// A NetworkPolicy or a ClusterNetworkPolicy, as far as this node needs it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// The pods of this node that it selects.
    pub pods: BTreeSet<PolicyPod>,
    /// When it is asked.
    pub tier: Tier,
    /// What may come to them; absent: it does not isolate them from who comes.
    pub ingress: Option<Vec<Rule>>,
    /// Where they may go; absent: it does not keep them in.
    pub egress: Option<Vec<Rule>>,
}

/// A pod that a policy selects.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyPod {
    /// Its uid.
    pub uid: String,
    /// Its ports with names.
    pub ports: BTreeSet<(PortName, u16)>,
}

/// A port's name. The same name may stand for ports of several protocols.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortName {
    /// The protocol.
    pub protocol: Protocol,
    /// The name.
    pub name: String,
}

/// What becomes of whom a rule means. Rules of NetworkPolicies accept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Action {
    /// They get through.
    #[default]
    Accept,
    /// They are refused.
    Deny,
    /// The next tier decides.
    Pass,
}

/// Speaks of some peers at some ports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rule {
    /// What becomes of them.
    pub action: Action,
    /// Absent: whoever it is.
    pub peers: Option<Peers>,
    /// Absent: whatever the protocol and port.
    pub ports: Option<Ports>,
}

/// Who is meant.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peers {
    /// Pods.
    pub addresses: BTreeSet<IpAddr>,
    /// Blocks of addresses, disjoint.
    pub ranges: Vec<AddressRange>,
    /// The cluster's DNS, where this node answers for it.
    pub cluster_dns: bool,
}

/// Where they are meant.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ports {
    /// By number.
    pub ranges: Vec<PortRange>,
    /// By name: at the policy's pods for ingress, at the peers for egress.
    pub names: BTreeSet<PortName>,
    /// What the names mean at the peers, for egress.
    pub at_peers: BTreeSet<PeerPort>,
}

/// From the first address to the last, both of one family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressRange {
    /// The first.
    pub first: IpAddr,
    /// The last.
    pub last: IpAddr,
}

/// From the first port to the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortRange {
    /// The protocol.
    pub protocol: Protocol,
    /// The first.
    pub first: u16,
    /// The last.
    pub last: u16,
}

/// A port of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerPort {
    /// The peer.
    pub address: IpAddr,
    /// The protocol.
    pub protocol: Protocol,
    /// The port.
    pub port: u16,
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AddressRange { first, last } = self;
        if first == last { write!(f, "{first}") } else { write!(f, "{first}-{last}") }
    }
}

/// Its ports, without their protocol.
impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PortRange { first, last, .. } = self;
        if first == last { write!(f, "{first}") } else { write!(f, "{first}-{last}") }
    }
}

impl fmt::Display for PeerPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} . {} . {}", self.address, self.protocol, self.port)
    }
}
