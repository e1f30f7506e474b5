//! The control plane's side of the node agents' sessions.
//!
//! Every agent maintains a session with every master. Each master receives all heartbeats and so tracks node liveness
//! by itself; the leader also queries the others about nodes that it receives no heartbeats from
//! (`server/liveness_relay.rs`). The master that an agent subscribes to sends it its desired state and writes its
//! status reports. The cost of an event does not grow with the total number of pods, because pending updates are
//! tracked per node.
//!
//! Sessions share the port with user requests, but not their threads (`server/listener/node_threads.rs`), so heartbeats
//! are answered on time under any API load. Building the hub's updates and writing node reports runs on the request
//! threads. Watches cannot crowd out sessions (`server/in_flight.rs`). A stalled leader does not penalize nodes: it
//! counts only the time in which it could have received a heartbeat (`controller_manager/uptime.rs`), and the node
//! lifecycle controller uses that measure alone.
//!
//! ```text
//!  watch cache ──changes──▶ projector (one task, pure Projection) ──batches──▶ outbox ──▶ agent     (bounded: disconnects when full)
//!  registry ◀── pod, node, event writers (per subscribed session) ◀── session reader ◀── agent      (latest wins)
//!  leader   ◀── Liveness (memory) ◀────────────────────────────────────────┘
//! ```

mod applied;
mod caller;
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

pub use hub::{NodeHub, NodeHubConfig};
pub use liveness::{NodeLiveness, NodeUsageReport, ReportedCertificate};
pub use service::NodesService;
pub use xebec_apiserver::outbound::{NodeReport, NodeReports, NodeStream, NodeStreams};
