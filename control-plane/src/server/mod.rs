//! Assembles one master: store, cache, registry, listeners and leader-only tasks.
//!
//! Start reading at [`master`] (startup and shutdown; the steps are in `startup`), then `assembly` (how the components
//! are wired) and [`listener`] with [`request_handler`] (the path of an incoming request). `leader` has the tasks that
//! only the leader runs.

mod assembly;
mod ca_rotation;
mod cluster_id;
pub mod config;
pub mod console;
pub mod disaster;
pub mod error;
pub mod health;
mod health_endpoints;
mod history;
pub mod in_flight;
mod isolation;
mod leader;
pub mod listener;
mod liveness_relay;
mod login_settings;
pub mod master;
mod master_addresses;
pub mod master_file;
mod node_watch;
pub mod request_handler;
mod secrets;
mod serving;
mod shared_address;
pub mod slow_clients;
mod snapshots;
mod startup;
mod store_quota;
mod view;

pub use config::{Join, ServerConfig, StartOptions, Timing};
pub use disaster::{RecoveredCluster, RestoreOptions};
pub use error::ServerError;
pub use master::{JoinCommands, Master};
pub use startup::membership_check::MembershipLoss;
pub use startup::preflight::{PreflightError, preflight};

pub use crate::compat::deprecated_server_aliases::*;
