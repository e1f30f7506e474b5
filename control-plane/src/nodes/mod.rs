//! The masters' side of the node agents' sessions.
//!
//! Every agent keeps a session with every master. Each master hears all heartbeats and so knows by itself which nodes live;
//! the leader also asks the others about nodes that it does not hear (`server/liveness_relay.rs`). The master that an agent has subscribed to
//! sends it its work and writes its reports. Nothing per event grows with the number
//! of all pods: what is to be sent is kept per node.
//!
//! Sessions share the port with the requests of users, but not their threads (`server/node_threads.rs`): however busy those are, heartbeats
//! are heard and answered on time. What the hub sends, and what it writes of nodes' reports, is made on the threads of requests. No number
//! of watches keeps a session out (`server/in_flight.rs`). If the leader itself was slow, that costs no node anything: it measures a node's
//! silence by the time in which it could have heard it (`runtime/uptime.rs`), and the node lifecycle controller goes by that alone.
//!
//! ```text
//!  watch cache ──changes──▶ projector (one task, pure Projection) ──batches──▶ outbox ──▶ agent     (bounded: full is cut)
//!  registry ◀── pod, node, event writers (per subscribed session) ◀── session reader ◀── agent      (latest wins)
//!  runtime  ◀── Liveness (memory) ◀────────────────────────────────────────┘
//! ```

mod applied;
mod hub;
mod images;
mod keep_alive;
mod liveness;
mod outbox;
mod projection;
mod projector;
mod quorum;
mod reports;
mod service;
mod session;
mod sessions;
mod streams;
#[cfg(test)]
mod tests;

pub use crate::outbound::{NodeStream, NodeStreams};
pub use hub::{NodeHub, NodeHubConfig};
pub use liveness::{HeldCertificate, NodeLiveness, NodeReport, NodeReports, NodeUsageReport};
pub use service::NodesService;
