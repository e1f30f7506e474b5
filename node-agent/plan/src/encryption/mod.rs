//! Encryption of what nodes send to each other: WireGuard below the overlay.
//!
//! The overlay stays as it is, and so does all that pods' packets meet on their way. What changes is where its packets for another node
//! go: to that node's own address, in clear text; or to its tunnel address, to which only a WireGuard device leads. A node takes both at
//! any time. So each changes over by itself, one node after the other, and nothing is lost.
//!
//! A device has one private key, and nobody answers it before they have been told the public one. So there are two devices whose keys take
//! turns (`keys.rs`): while one is in use, the other one's is replaced, told and tried. The newest that is answered to is used
//! (`reach.rs`).

mod keys;
mod peers;
mod reach;

use std::net::IpAddr;

use ipnetwork::{Ipv4Network, Ipv6Network};

pub use keys::{PrivateKey, PublicKeys, SavedKeys, read, turns, write};
pub use peers::{Device, Key, Peer, PeerChange, PeerState, Remote, changes, device, is_used, remotes};
pub use reach::{Patience, Reach, State, reach};

use crate::numbers::addresses;

/// As the setting names it.
pub const WIREGUARD: &str = "wireguard";
/// The devices. That of a key is the one of its turn.
pub const DEVICES: [&str; 2] = ["xebec-wg0", "xebec-wg1"];
/// Their UDP ports.
pub const PORTS: [u16; 2] = xebec_api::reserved_ports::WIREGUARD;

/// What WireGuard adds to each packet that it sends from there: outer IP and UDP headers, its own, and the seal.
pub fn overhead(underlay: IpAddr) -> u32 {
    if underlay.is_ipv4() { 60 } else { 80 }
}

/// Where a node's overlay takes what comes encrypted: the last address of its pods, which no pod has.
pub fn tunnel_address(subnet: Ipv4Network, subnet_v6: Option<Ipv6Network>) -> IpAddr {
    addresses(subnet.broadcast(), subnet_v6).first
}
