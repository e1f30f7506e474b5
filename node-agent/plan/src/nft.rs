//! Which nftables rules and map elements make services work.
//!
//! The rules are few and fixed; what grows with the services are elements of flat maps, so a change costs the same in a
//! cluster of ten services and of ten thousand:
//!
//! ```text
//! address . protocol . port ──@services──▶ chain vip-N ── mark := random mod N ──@endpoints──▶ DNAT to address . port
//!           protocol . port ──@node-ports─▶ chain node-N ─ mark := random mod N ──@node-endpoints──▶ DNAT
//!           protocol . port ──@host-ports─▶ DNAT to a pod of this node
//! ```
//!
//! Where a service keeps traffic on the node that it reaches, who comes from outside of the cluster is led by maps of their own
//! (`@outside-services`, `@outside-ports`) to the endpoints here, and is not masqueraded. All others find all endpoints.
//!
//! Who comes from a pod or the node keeps to endpoints that are for clients here, where slices say whose they are (`hints.rs`). Whoever
//! finds nobody ready is led to those that are leaving and still answer.
//!
//! Clients that stick to an endpoint remember its number, which it keeps while others come and go (`slots.rs`). `@choices` leads from what
//! was chosen at random to that.
//!
//! N is the number of endpoints, so there are as many chains as there are different numbers, and chains stay. A service
//! without endpoints has no elements; whatever is still addressed to a service after DNAT is rejected. The mark carries the
//! random index because nft can use it as a key of a map; it has a base of its own, to keep off marks that others use.
//!
//! All this is of one family of addresses (`words.rs`). Each has rules of its own, and takes of Services what is of it.

pub mod audit;
pub mod connections;
mod element;
pub mod guard;
mod hints;
mod host_port;
mod reserved;
mod rules;
mod ruleset;
mod service;
mod services;
mod slots;
pub mod standby;
mod traffic_path;
mod transaction;
mod words;

pub use element::{Balancer, Destination, Element};
pub use hints::{Audience, Hint, Topology};
pub use host_port::{HostPort, HostPorts};
pub use reserved::{Machines, ReservedPorts};
pub use rules::Rules;
pub use ruleset::{Networks, base};
pub use service::{Claim, Endpoint, Port, PortKey, Protocol, Service, ServiceName};
pub use services::{Changed, EndpointsChange, Services};
pub use traffic_path::NodeNetwork;
pub use transaction::{Removed, Transaction};
pub(crate) use words::in_words_of;

/// The table's name.
pub const TABLE: &str = "xebec";
/// The index of the first endpoint, as a mark: `xb` in ASCII, shifted.
pub(crate) const MARK_BASE: u32 = 0x7862_0000;
/// How much higher the marks of clients are who keep their addresses.
pub(crate) const OUTSIDE: u32 = 0x1_0000;
