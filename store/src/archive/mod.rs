//! Backup and disaster recovery: exporting the state, inspecting an exported file, and building the data directory of a
//! new cluster.
//!
//! A cluster is *restored* from an exported file, or *recovered* from the directory of a surviving member after quorum
//! loss. Both create a directory for a new single-member cluster with a new member ID. Old members may return and form
//! a majority of the old cluster, but cannot mix with the new one, because every peer message carries its cluster ID.
//! Both also advance the revision, so that a client that saw the lost revisions never sees the revision go backwards.

mod export;
mod rebuild;
mod summary;

pub(crate) use export::export;
pub(crate) use rebuild::replay_log;
pub use rebuild::{RebuildOptions, recover, recover_with_floor, restore};
pub use summary::{KeyUsage, SavedState, StateSummary, inspect};

pub use crate::snapshot::file::verify;
