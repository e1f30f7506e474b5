//! Watches the cluster and keeps the proxy's routing table up to date.
//!
//! ```text
//! watcher (one per kind and per Secret) ──▶ table_sync: state, routing table ──▶ proxy
//!    └─ sessions: new connections, new tokens   └─▶ events: report problems
//! ```
//!
//! The caller supplies the API client, as a [`Connector`]. While the masters are unreachable, the proxy keeps serving
//! the last known configuration.

mod client;
mod events;
mod sessions;
mod table_sync;
mod watcher;

pub use client::{ApiError, ApiSession, Connector};
pub use table_sync::run;
