//! Outbound connections from a master: to pods and Services, whose network the master is not part of, and to hosts.
//!
//! A node opens no port to masters; its agent maintains a session with each of them. A connection to a pod is therefore
//! a stream over the session with the pod's node, whose agent dials the pod's address. The result is an ordinary byte
//! stream, on which TLS and HTTP run.
//!
//! ```text
//!  webhooks, proxy, aggregated APIs ─► dialer ─┬─ pod, or a ready endpoint of a Service ─► the node's session ─► its agent ─► the pod
//!                                              └─ an endpoint that is not a pod, or a host ─► TCP
//! ```

mod connection;
mod dial;
mod endpoints;
mod error;
mod node_report;
mod node_stream;
pub mod tls;
pub mod web;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub use connection::{Connection, Duplex};
pub use dial::{AllowedBackends, Dialer, ServiceRef};
pub use endpoints::PortRef;
pub use error::DialError;
pub use node_report::{NodeReport, NodeReports};
pub use node_stream::{NodeStream, NodeStreams, node_error};
