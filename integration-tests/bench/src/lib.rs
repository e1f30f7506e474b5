//! Benchmarks: the store against etcd, the API against kube-apiserver ([`api`]), the scheduler against kube-scheduler
//! ([`scheduler`]), a whole cluster under CPU load ([`busy`]), three masters with thousands of simulated nodes
//! ([`scale`]), a node against containerd's CRI plugin ([`node`]), and node networking against kube-proxy, CoreDNS and
//! nginx ([`network`]). [`cluster`] compares the whole control plane with Kubernetes'.
//!
//! ```text
//!  report ── load ── client ──HTTP/2──► xebec-store-member (member/)   one or three members
//!             │                    └──► etcd                           one or three members
//!            rig: starts and stops both on the same disk
//! ```
//!
//! The store member implements as much of etcd's protocol as the load needs (`wire/`), so the same client sends
//! identical requests to both.

// Modules in layers, lowest first: each uses only earlier groups.

mod nodes;
pub mod wire;

pub mod client;
pub mod member;

pub mod load;
pub mod rig;

pub mod report;

pub mod api;

pub mod busy;
pub mod cluster;
pub mod network;
pub mod node;
pub mod scale;
pub mod scheduler;

mod compat;
