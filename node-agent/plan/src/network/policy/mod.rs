//! Computes the nftables rules that enforce NetworkPolicies and ClusterNetworkPolicies for a node's pods.
//!
//! The control plane has already resolved selectors to addresses; this module turns them into a separate table. Pods
//! are identified by their interfaces, whose names derive from their UIDs, so a pod is isolated before it has an
//! address:
//!
//! ```text
//! pod interface ──@senders──▶ chain from-N ── jump out-P for each policy P ──▶ reject
//!               ──@receivers▶ chain to-N ─── jump in-P  for each policy P ──▶ reject
//! ```
//!
//! Cluster policies in the Admin tier are evaluated first. Those in the Baseline tier apply only if no NetworkPolicy
//! does.
//!
//! N identifies a set of policies, so pods with the same policies share a chain. In a policy's chain each rule takes
//! one or a few lines, and its peers are set elements, so adding or removing a peer costs one element. Packets are
//! filtered after DNAT, so traffic through a Service is evaluated by its endpoint. Replies are always allowed, and so
//! is traffic from the node to its pods. Of the traffic from pods to the node, NetworkPolicies filter only queries to
//! cluster DNS.
//!
//! Each IP family of the cluster has its own table, with the same chains.

mod base;
mod class;
mod direction;
mod families;
mod pod_identity;
mod rules;
mod table;

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

pub use direction::Direction;
pub use families::Policies;
pub use rules::{PeersChange, PolicyRules};

use crate::network::addresses::AddressRange;
use crate::network::service::Protocol;

/// The name of the nftables table.
pub const TABLE: &str = "xebec-policy";

/// The namespace and name of a policy. Cluster policies have an empty namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyName {
    pub namespace: String,
    pub name: String,
}

/// The evaluation tier of a policy, in order of precedence.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// A cluster policy that is evaluated first. The lowest priority value comes first.
    Admin(u32),
    /// A NetworkPolicy. It isolates its pods, so no later tier is evaluated.
    #[default]
    Namespace,
    /// A cluster policy for pods that no NetworkPolicy isolates. The lowest priority value comes first.
    Baseline(u32),
}

/// The parts of a NetworkPolicy or ClusterNetworkPolicy that this node needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// The selected pods on this node.
    pub pods: BTreeSet<PolicyPod>,
    /// The evaluation tier, which determines the policy's precedence.
    pub tier: Tier,
    /// The ingress rules; `None` if the policy does not apply to ingress.
    pub ingress: Option<Vec<PolicyRule>>,
    /// The egress rules; `None` if the policy does not apply to egress.
    pub egress: Option<Vec<PolicyRule>>,
}

/// A pod selected by a policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyPod {
    pub uid: String,
    /// The pod's named ports.
    pub ports: BTreeSet<(PortName, u16)>,
}

/// A named port. The same name may be used for several protocols.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortName {
    pub protocol: Protocol,
    pub name: String,
}

/// The action for traffic that matches a rule. NetworkPolicy rules always accept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RuleAction {
    #[default]
    Accept,
    Deny,
    /// Defer to the next tier.
    Pass,
}

/// A policy rule, which matches peers and ports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PolicyRule {
    pub action: RuleAction,
    /// `None` matches all peers.
    pub peers: Option<Peers>,
    /// `None` matches all protocols and ports.
    pub ports: Option<Ports>,
}

/// The peers that a rule matches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peers {
    /// Pod addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// Disjoint IP blocks.
    pub ranges: Vec<AddressRange>,
    /// Whether the peers include cluster DNS, when this node serves it.
    pub cluster_dns: bool,
}

/// The ports that a rule matches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ports {
    /// Ports by number.
    pub ranges: Vec<PortRange>,
    /// Named ports, resolved on the selected pods for ingress and on the peers for egress.
    pub names: BTreeSet<PortName>,
    /// The named ports as resolved on the peers, for egress.
    pub at_peers: BTreeSet<PeerPort>,
}

/// An inclusive range of ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PortRange {
    pub protocol: Protocol,
    pub first: u16,
    pub last: u16,
}

/// A resolved named port of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerPort {
    pub address: IpAddr,
    pub protocol: Protocol,
    pub port: u16,
}

/// Formats the ports without the protocol.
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
