//! Errors of the store's public API.

use std::path::PathBuf;

use xebec_kv::Rejection;

/// Why a store operation failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The operation requires the leader, and this member is not the leader. Nothing was done.
    #[error("not the leader (the leader is {})", leader.map_or("unknown".to_owned(), |id| format!("member {id}")))]
    NotLeader {
        /// The leader, if known.
        leader: Option<u64>,
    },
    /// No majority of the members can be reached. Nothing was done.
    #[error("no majority of the members is reachable; nothing was done")]
    NoQuorum,
    /// This member was permanently removed from its cluster. Nothing was done.
    #[error("member {id:x} was removed from the cluster: it no longer accepts writes or linearizable reads")]
    Removed { id: u64 },
    /// The deadline passed. A write may or may not have been applied, and may still be applied later.
    #[error("timed out, the outcome is unknown")]
    Timeout,
    /// The request exceeds a size limit. Nothing was done.
    #[error("{what} is {size}, more than the limit of {limit}")]
    TooLarge {
        /// The part of the request that is too large.
        what: &'static str,
        size: usize,
        limit: usize,
    },
    /// Too many proposals are in flight. Nothing was done; retry later.
    #[error("too many requests are in flight")]
    Overloaded,
    /// The disk of the leader is nearly full. Nothing was done.
    #[error("the leader's disk is nearly full: only reads and deletes are accepted until space is available")]
    NoSpace,
    /// The state has reached the configured quota. Nothing was done.
    #[error("the store has reached its quota of {} MiB: delete objects, or raise --store-quota on all masters", quota >> 20)]
    QuotaExceeded {
        /// In bytes.
        quota: u64,
    },
    /// The command was applied and had no effect. The exception is [`Rejection::AnswerNotKept`], which means that an
    /// earlier attempt took effect.
    #[error("refused")]
    Rejected(#[from] Rejection),
    /// The cluster has been initialized, or this member belongs to one.
    #[error("the store is already initialized")]
    AlreadyInitialized,
    /// No such member.
    #[error("there is no member {id}")]
    UnknownMember { id: u64 },
    /// A member with this ID has a different address. IDs and disks cannot be moved between members.
    #[error("member {id} exists with the peer address {address}")]
    MemberConflict {
        id: u64,
        /// The existing member's address.
        address: String,
    },
    /// A cluster must keep at least one member.
    #[error("the last member cannot be removed")]
    LastMember,
    /// Another membership change is in progress.
    #[error("another membership change is in progress")]
    MembershipBusy,
    /// The data directory belongs to another cluster or member.
    #[error("the data directory {} belongs to {found}, not to {expected}", path.display())]
    WrongDisk {
        path: PathBuf,
        /// The identity stored in the directory.
        found: String,
        /// This member's identity.
        expected: String,
    },
    /// A previously used data directory is empty.
    #[error(
        "{} is empty, but member {node_id} has used it before: it has lost acknowledged writes and must join \
         with a new id",
        path.display()
    )]
    Emptied {
        path: PathBuf,
        /// This member's previous ID.
        node_id: u64,
    },
    /// Data on disk is corrupt. This member must be rebuilt from the others.
    #[error("{} is damaged: {reason}", path.display())]
    Corrupt { path: PathBuf, reason: String },
    /// A disk operation failed.
    #[error("cannot {operation} {}", path.display())]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// Raft has stopped. A write that was in flight may or may not have been applied.
    #[error("the store has stopped: {reason}")]
    Stopped { reason: String },
}
