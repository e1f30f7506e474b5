//! The identity and addresses of a cluster member.

use serde::{Deserialize, Serialize};

/// A store member, which is a master.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Unique and never reused.
    pub id: u64,
    /// Human-readable name.
    pub name: String,
    /// `host:port` for peers.
    pub peer_address: String,
    /// `host:port` of its API.
    pub api_address: String,
}

/// The data that the Raft membership stores for each member ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberNode {
    /// Human-readable name.
    pub name: String,
    /// `host:port` for peers.
    pub peer_address: String,
    /// `host:port` of its API.
    pub api_address: String,
}

impl Member {
    pub(crate) fn node(&self) -> MemberNode {
        MemberNode {
            name: self.name.clone(),
            peer_address: self.peer_address.clone(),
            api_address: self.api_address.clone(),
        }
    }

    pub(crate) fn from_node(id: u64, node: &MemberNode) -> Member {
        let MemberNode { name, peer_address, api_address } = node.clone();
        Member { id, name, peer_address, api_address }
    }
}
