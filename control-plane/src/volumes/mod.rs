//! Backs up, restores, moves and watches local-path volumes. See `docs/internals/volumes.md`.
//!
//! Any master authorizes an operation (`service`), and the leader runs it as a series of steps on nodes (`node_task`).
//! Its only stored state is a mark on the volume (`handover`), which `upkeep` removes once the operation has ended in
//! any way. So an operation can be dropped at any point.

// Modules in layers, lowest first: each uses only earlier groups.

mod local_volume;
mod policy;
mod progress;
mod repository;

mod context;

mod conditions;
mod node_task;

mod handover;
mod inventory;

mod placement;

mod backup;
mod deleted;
mod relocate;
mod restore;

mod scheduled;

mod service;
mod upkeep;

pub(crate) use conditions::BackupMetrics;
pub(crate) use context::Volumes;
pub use repository::VolumeBackupConfig;
pub(crate) use service::VolumesService;
