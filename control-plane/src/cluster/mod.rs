//! The gRPC service for administering the cluster: members, status, tokens, certificates, snapshots and Secret
//! encryption.
//!
//! Any master serves it. Calls that need the leader are forwarded to it with the master's own identity. A request is
//! forwarded at most once, so that two masters that disagree about the leader cannot create a loop.

pub mod certificates;
mod changes;
pub(crate) mod deadlines;
pub(crate) mod divergence;
mod export;
mod key_distribution;
pub mod peers;
pub mod quota;
pub mod recovery;
mod rotation;
mod secrets;
pub mod service;
pub mod snapshots;
mod status;
pub mod usage;

pub use xebec_apiserver::backend::store_status;

pub(crate) use self::status::others;

/// More revisions than any cluster creates between a snapshot and its loss. Even after a million recoveries, revisions
/// stay exactly representable in every JSON parser.
pub(crate) const SKIPPED_REVISIONS: u64 = 1_000_000_000;
