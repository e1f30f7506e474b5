//! The types of the Raft protocol (entries, votes, memberships) and their encoding on disk and between peers.
//!
//! Nothing here does I/O, so snapshots, checkpoints and the transport can all use these types.

pub(crate) mod codec;
#[cfg(test)]
mod release_compatibility;
mod runtime;
pub(crate) mod types;
