//! Cluster DNS: computes the answers to queries.
//!
//! [`Names`] holds the Service records from the control plane, and a [`Zone`] answers from them according to the
//! Kubernetes DNS specification 1.1. Message encoding, sockets and upstream servers are handled by the agent.

mod answer;
mod names;
mod node_local;
mod service;
mod stale;

pub use answer::{Answer, QueryType, Question, RecordData, SoaData, Zone};
pub use names::Names;
pub use node_local::{LISTEN, LISTEN_V6, node_local_service, node_local_service_name};
pub(crate) use node_local::{isolation_rules, listen};
pub use service::{Host, Service, ServiceChange, Target};
pub use xebec_corefile::{Corefile, Protocol, Upstream};
