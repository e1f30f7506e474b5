//! The node's network: pod addresses, the overlay, Services, network policies and DNS.
//!
//! Pods are attached by routed veth pairs (a /32 address, the gateway 169.254.1.1, one host route per pod), or by `cni`
//! plugins. Pods on other nodes are reached over one VXLAN device with static entries, which WireGuard encrypts if that
//! is enabled. Services are flat nftables maps, and NetworkPolicies have their own table. The desired state is computed
//! in `xebec_node_plan`; this crate applies it, and does not depend on the agent.
//!
//! ```text
//! masters ──NetworkUpdate──▶ programmer ──▶ links ──▶ nftables ──▶ conntrack ──▶ Uplink: applied generation
//!                                │ subnet, services, names
//!                                ▼
//!                             Network ◀── attach, detach, service_env ── pods
//!                                └── names ──▶ dns
//! ```
//!
//! Other processes change the same kernel state. The programmer subscribes to the kernel's notifications and restores
//! what they remove: `nftables` restores the rules, and `links` everything else.

// Modules in layers, lowest first: each uses only earlier groups.

mod config;
mod error;
mod warnings;

mod host_ports;
mod namespace;
mod netlink;
mod pod_network;
mod sysctl;

mod addresses;
mod connect;

pub mod dns;

mod state;
mod status;
mod view;

mod links;
mod nftables;

pub mod neighbours;

mod abusive_pods;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
pub mod host_networks;
mod programmer;
pub mod uninstall;
pub mod virtual_address;

mod node_network;

pub mod cni;

pub mod dns_standby;

mod compat;

pub use addresses::local_addresses::LocalAddresses;
pub use config::{NetworkConfig, NetworkScope};
pub use connect::{PodDestination, connect};
pub use dns::names::KnownNames;
pub use error::NetworkError;
pub(crate) use links::veth::bring_up_loopback;
pub use nftables::ruleset::{NftCommand, RulesetWriter};
pub use nftables::standby_pipes::StandbyLease;
pub use node_network::Network;
pub use pod_network::{NewPod, PodNetwork};
