//! Rolling upgrades under load: each process of a cluster is replaced with another version, while clients record what
//! they observe.
//!
//! ```text
//! order ─► roll: one process at a time ─► invariants: which were violated
//!              under load: writes, requests, watches ─► samples ─► table: gaps per step
//! ```

mod cluster;
mod invariants;
mod load;
mod order;
mod roll;
mod table;
mod watches;
mod writes;

pub use cluster::{UpgradePlan, run_on_new_cluster};
pub use order::{ClusterProcess, UpgradeOrder, order};
pub use roll::{UpgradeStep, roll};
pub use table::Table;
pub use writes::LABEL;

pub use crate::compat::deprecated_upgrade_aliases::*;
