//! The two traffic directions, and the names of their chains and maps.

/// The direction of traffic, from the selected pod's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    Ingress,
    Egress,
}

impl Direction {
    /// Returns the map from a pod's interface to the chain of its policies.
    pub(super) fn map_name(self) -> &'static str {
        match self {
            Direction::Ingress => "receivers",
            Direction::Egress => "senders",
        }
    }

    /// Returns the name of the chain for a set of policies.
    pub(super) fn class_chain(self, number: u32) -> String {
        match self {
            Direction::Ingress => format!("to-{number}"),
            Direction::Egress => format!("from-{number}"),
        }
    }

    /// Returns the name of that set's Admin tier chain. Traffic that returns from it is evaluated by the next tier.
    pub(super) fn admin_chain(self, number: u32) -> String {
        format!("{}-admin", self.class_chain(number))
    }

    /// Returns the name of a policy's chain, which is also the prefix of its sets.
    pub(super) fn policy_chain(self, number: u32) -> String {
        match self {
            Direction::Ingress => format!("in-{number}"),
            Direction::Egress => format!("out-{number}"),
        }
    }

    /// Returns the nft expression for the peer's address.
    pub(super) fn peer_address(self) -> &'static str {
        match self {
            Direction::Ingress => "ip saddr",
            Direction::Egress => "ip daddr",
        }
    }
}
