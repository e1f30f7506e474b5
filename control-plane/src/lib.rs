//! The control plane, which runs on the masters: it assembles the API server (`xebec-apiserver`), the store, the
//! controllers and the scheduler. Each module may use only those on lower lines, except in tests:
//!
//! ```text
//!  server                             the listener and the wiring of all parts
//!  acme manifests safe_rollouts       ACME certificates; applying a master's manifests directory; reverting rollouts
//!  volumes                            backups, restores and moves of local-path volumes
//!  cluster                            cluster operations
//!  users                              adding and revoking people
//!  controller_manager grpc            runs the controllers and the scheduler on the leader; the gRPC API
//!  agent_sessions bootstrap           sessions with node agents; joining the cluster
//!  pki throttle warnings              certificates; limiting concurrent work; warnings for operators
//! ```

// Modules in layers, lowest first: each uses only earlier groups.

pub mod pki;
mod throttle;
mod warnings;

pub mod agent_sessions;
pub mod bootstrap;

pub mod controller_manager;
pub mod grpc;

mod users;

pub mod cluster;

mod acme;
mod manifests;
mod safe_rollouts;
mod volumes;

pub mod server;

mod compat;

#[doc(hidden)]
pub use compat::*;
