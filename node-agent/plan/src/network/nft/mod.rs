//! The Service proxy: computes the nftables rules and map elements that implement Services.
//!
//! The rules are few and fixed. Only the elements of flat maps grow with the number of Services, so a change costs the
//! same with ten Services as with ten thousand:
//!
//! ```text
//! address . protocol . port ──@services──▶ chain vip-N ── mark := random mod N ──@endpoints──▶ DNAT to address . port
//!           protocol . port ──@node-ports─▶ chain node-N ─ mark := random mod N ──@node-endpoints──▶ DNAT
//!           protocol . port ──@host-ports─▶ DNAT to a pod of this node
//! ```
//!
//! With `externalTrafficPolicy: Local`, external clients are routed through separate maps (`@outside-services`,
//! `@outside-ports`) to the endpoints on this node, and are not masqueraded. All other clients can reach all endpoints.
//!
//! Traffic from pods and from the node follows the topology hints of EndpointSlices, if there are any (`hints.rs`). If
//! no endpoint is ready, traffic goes to those that are terminating but still serving.
//!
//! Session affinity records an endpoint's slot number, which stays the same while other endpoints are added and removed
//! (`slots.rs`). `@choices` maps the random index to that slot.
//!
//! N is the number of endpoints, so there is one chain per distinct endpoint count, and chains are never deleted. A
//! Service without endpoints has no elements; packets that are still addressed to a Service after DNAT are rejected.
//! The packet mark carries the random index, because nft can use it as a map key. It has its own base value, to avoid
//! marks that other software uses.
//!
//! All of this is per IP family (`network/table.rs`). Each family has its own rules and uses only that family's
//! addresses of a Service.

pub mod audit;
pub mod conntrack;
mod element;
mod hints;
mod host_port;
pub mod packet_checks;
mod reserved;
mod rules;
mod ruleset;
mod services;
mod slots;
pub mod standby;
mod traffic_path;
mod transaction;

pub use element::{BalancerChain, Destination, Element};
pub use hints::NodeTopology;
pub use host_port::{HostPort, HostPorts};
pub use reserved::{Machines, ReservedPorts};
pub use rules::ServiceTable;
pub use ruleset::{Networks, base};
pub use services::{ServiceDelta, Services};
pub use traffic_path::NodeNetwork;
pub use transaction::{StaleUdpTarget, Transaction};

/// The mark of the first endpoint index: `xb` in ASCII, shifted.
pub(crate) const MARK_BASE: u32 = 0x7862_0000;
/// The offset added to the marks of external clients whose source address is preserved.
pub(crate) const EXTERNAL_MARK_OFFSET: u32 = 0x1_0000;
