//! The replicated store: openraft, a custom write-ahead log, a sled checkpoint, and snapshots.
//!
//! ```text
//!  Store::txn ──► proposer ──(leader?)──► openraft ──► wal writer ──fdatasync──┐
//!                    │ no                    │                                 │ flushed
//!                    └──► leader's Propose   ├──► peers (tonic, mTLS)          ▼
//!                                            └──────────── quorum ──► state machine ──► ApplyObserver, Watch
//!                                                                        │ publishes Arc<State>
//!  Store::state ◄──────────────────────────────────────────────────────┘  └──► checkpoint (sled), snapshots
//! ```
//!
//! A write is acknowledged once a majority has it on disk. Start reading at `api/handle.rs`;
//! `docs/internals/store.md` describes the on-disk formats and the invariants.
//!
//! The modules, from the bottom up. Each uses only modules that are listed before it.
//!
//! - Basics: `error`, `member`, `status`, `tuning`, `runtime` (threads and the wall clock), `metrics`.
//! - Storage: `disk`, `wal`, `protocol` (Raft's types and their encoding), `state` (the applied state), `watch`,
//!   `snapshot`, `checkpoint`, `recovery` (reading the data directory at startup).
//! - Consensus: `raft`, `archive` (backup and restore, which replays the log), `transport` (connections to peers).
//! - Operations: `membership`, `requests` (writes and linearizable reads), `maintenance`, `peer_service`.
//! - Interface: [`environment`], `config`, `api` ([`Store`], startup and shutdown).

// Modules in layers, lowest first: each uses only earlier groups.

mod error;
mod member;
mod runtime;
mod tuning;

mod metrics;
mod status;

mod disk;

mod wal;

mod protocol;

mod state;

mod checkpoint;
mod snapshot;
mod watch;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod raft;
mod recovery;

mod archive;
mod transport;

pub mod environment;
mod membership;

mod config;
mod requests;

mod maintenance;
mod peer_service;

mod api;

mod compat;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use compat::*;

/// Fakes of the disk and the checkpoint, for the simulation and for tests with real processes.
#[cfg(feature = "testing")]
pub mod testing {
    pub use crate::checkpoint::MemoryCheckpoint;
    pub use crate::disk::faulty::{Fault, Faults, FaultyDisk, Operation, When};
    pub use crate::disk::memory::MemoryDisk;
}

pub use api::Store;
pub use archive::{
    KeyUsage, RebuildOptions, SavedState, StateSummary, inspect, recover, recover_with_floor, restore, verify,
};
pub use config::StoreConfig;
pub use disk::{DirLock, Disk, DiskFile, RealDisk};
pub use environment::Environment;
pub use error::StoreError;
pub use member::Member;
pub use metrics::SlowLog;
pub use requests::{HashReport, MemberHash};
pub use state::{ApplyObserver, NoObserver};
pub use status::{Divergence, Leadership, MemberStatus, Side, StoreStatus};
pub use transport::PeerTls;
pub use tuning::{Timing, TimingError, Tuning};
pub use watch::{Watch, WatchBatch, WatchError, WatchOptions};
pub use xebec_kv as kv;
