//! The node's network: pod addresses, routes and encryption between nodes, Services, NetworkPolicies and cluster DNS.
//!
//! [`addresses`], [`service`] and [`table`] hold the types and names that the other modules share. [`nft`] assembles
//! the main nftables table, including the rules that [`dns`] and [`firewall`] contribute.

pub mod addresses;
pub mod announce;
pub mod cni;
pub mod dns;
pub mod encryption;
pub mod firewall;
pub mod ipam;
pub mod nft;
pub mod policy;
pub mod pseudo_ipv4;
pub mod routes;
pub mod service;
pub mod table;
