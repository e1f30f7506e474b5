//! The pod side of the proxy: name resolution, load balancing and connections.

pub(super) mod connect;
pub(super) mod peers;
pub(super) mod resolver;
mod tls_failures;
mod unverified_tls;
