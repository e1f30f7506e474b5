//! Benchmarks the API against kube-apiserver.
//!
//! ```text
//!  report ── load ── client ──HTTP/2, mutual TLS──► xebec server               one or three
//!             │                              └────► kube-apiserver ── etcd     one of each
//!            rig: starts and stops both on the same disk
//! ```
//!
//! Both get the same client with the same identity: a user with a client certificate, authorized by RBAC.

pub(crate) mod administrator;
pub mod client;
pub mod history;
pub(crate) mod lines;
pub mod load;
pub mod report;
pub mod rig;
