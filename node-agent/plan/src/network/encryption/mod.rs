//! Encrypts traffic between nodes with WireGuard underneath the overlay network.
//!
//! The overlay and the path of pod packets stay the same. Only the destination of overlay packets changes: either the
//! peer node's own address, unencrypted, or its tunnel address, which is routed only through a WireGuard device. A node
//! accepts both at all times, so nodes switch over independently without losing packets.
//!
//! A WireGuard device has one private key, and peers respond only after they have learned its public key. Key rotation
//! therefore alternates between two devices (`keys.rs`): while one is in use, the key of the other is replaced,
//! published and tested. The newest key that the peer responds to is used (`reachability.rs`).

mod keys;
mod peers;
mod reachability;

use std::net::IpAddr;

use ipnetwork::{Ipv4Network, Ipv6Network};
pub use keys::{PrivateKey, PublicKeys, SavedKeys, epochs, format_public_keys, parse_public_keys};
pub use peers::{DevicePeers, Key, Peer, PeerChange, PeerConfig, PeerState, changes, device, is_used, remotes};
pub use reachability::{EncryptionStatus, HandshakeTracker, Reachability, reachability};

use crate::network::pseudo_ipv4::addresses;

/// The value of the encryption setting.
pub const WIREGUARD: &str = "wireguard";
/// The two WireGuard devices. Successive keys alternate between them.
pub const DEVICES: [&str; 2] = ["xebec-wg0", "xebec-wg1"];
/// The UDP ports of the devices.
pub const PORTS: [u16; 2] = xebec_model::networking::reserved_ports::WIREGUARD;

/// Returns the bytes that WireGuard adds to each packet sent from this address: outer IP and UDP headers, its own
/// header and the authentication tag.
pub fn overhead(underlay: IpAddr) -> u32 {
    if underlay.is_ipv4() { 60 } else { 80 }
}

/// Returns the address at which a node's overlay receives encrypted traffic: the last address of its pod CIDR, which no
/// pod uses.
pub fn tunnel_address(subnet: Ipv4Network, subnet_v6: Option<Ipv6Network>) -> IpAddr {
    addresses(subnet.broadcast(), subnet_v6).first
}
