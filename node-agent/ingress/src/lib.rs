//! The ingress proxy: routes external requests to pods according to Ingresses and Gateways.
//!
//! ```text
//!  watches ──▶ cluster state ──▶ Table ──▶ Proxy:  clients ⇄ pods
//!                                  └─▶ problems, reported as events
//! ```
//!
//! [`mod@table`] is pure: it turns API objects into a routing table. [`mod@proxy`] forwards traffic according to that
//! table. [`mod@watch`] watches the cluster, publishes each new table to the proxy, and writes the events.

// Modules in layers, lowest first: each uses only earlier groups.

pub mod table;

pub mod proxy;

#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
pub mod watch;

mod compat;
