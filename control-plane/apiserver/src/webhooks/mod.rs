//! The HTTPS client for admission webhooks and CRD conversion webhooks.
//!
//! An [`Endpoint`] is a parsed `clientConfig`, and a [`Client`] calls it. The request is a POST with a JSON body, and
//! the response is JSON too:
//!
//! ```text
//!  request ─► concurrency permit (else: wait) ─► connection (pooled, or dialled with a TLS handshake) ─► response, up to a size limit
//!             └─────────────────────────────────── all within the deadline ───────────────────────────────────┘
//! ```
//!
//! The client never follows a redirect, connects without TLS, presents a credential of the master, or dials a
//! link-local address such as that of a cloud metadata service.

mod client;
mod endpoint;
mod error;
#[cfg(test)]
mod tests;

pub use client::Client;
pub use endpoint::{Endpoint, ServerLocation};
pub use error::{CallError, EndpointError};
