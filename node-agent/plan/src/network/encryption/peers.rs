//! Computes the desired peers of the WireGuard devices and the changes needed to configure them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::{PORTS, PublicKeys, tunnel_address};
use crate::network::routes;
use crate::unix_millis::UnixMillis;

/// A device counts as in use for this long after a handshake. Active peers rekey every two minutes.
const ACTIVITY_WINDOW: Duration = Duration::from_secs(5 * 60);

/// A raw WireGuard key.
pub type Key = [u8; 32];

/// Another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    pub name: String,
    /// The node's address and pod CIDRs.
    pub at: routes::Peer,
    pub keys: PublicKeys,
}

/// The desired WireGuard peer configuration for one key of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerConfig {
    /// The node's underlay address.
    pub address: IpAddr,
    /// The port of the device that has the key.
    pub port: u16,
    /// The node's tunnel address.
    pub tunnel: IpAddr,
}

impl PeerConfig {
    /// Returns the peer's allowed IPs. They include the underlay address, which is the source of overlay packets.
    pub fn allowed(&self) -> [IpAddr; 2] {
        [self.address, self.tunnel]
    }
}

/// The observed state of a WireGuard peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerState {
    /// The peer's allowed IPs.
    pub allowed: BTreeSet<IpAddr>,
    /// The time of the latest handshake, if any.
    pub handshake: Option<UnixMillis>,
}

/// The peers of one device, by public key.
pub type DevicePeers = BTreeMap<Key, PeerState>;

/// A change to the peers of a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerChange {
    /// Remove the peer from the device with this index.
    Forget(usize, Key),
    /// Add or update the peer on the device with this index.
    Know(usize, Key, PeerConfig),
}

/// Returns the index of the device that holds the key of this epoch.
pub fn device(epoch: u64) -> usize {
    usize::from(epoch % 2 == 1)
}

/// Returns the desired peers of each device. If several nodes have the same address, the first one wins.
pub fn remotes(peers: &[Peer], epochs: [u64; 2]) -> [BTreeMap<Key, PeerConfig>; 2] {
    let mut remotes = [BTreeMap::new(), BTreeMap::new()];
    let mut addresses = BTreeSet::new();
    for peer in peers.iter().filter(|peer| !peer.keys.is_empty() && addresses.insert(peer.at.underlay)) {
        for epoch in epochs {
            let (device, tunnel) = (device(epoch), tunnel_address(peer.at.subnet, peer.at.subnet_v6));
            let remote = PeerConfig { address: peer.at.underlay, port: PORTS[device], tunnel };
            remotes[device].extend(peer.keys.get(&epoch).map(|key| (*key, remote)));
        }
    }
    remotes
}

/// Returns the changes from the observed to the desired peers. Removals come first, because an allowed IP can belong to
/// only one peer.
pub fn changes(devices: &[DevicePeers; 2], remotes: &[BTreeMap<Key, PeerConfig>; 2]) -> Vec<PeerChange> {
    let (mut removals, mut updates) = (Vec::new(), Vec::new());
    for (number, (device, remotes)) in devices.iter().zip(remotes).enumerate() {
        let stale = device.keys().filter(|key| !remotes.contains_key(*key));
        removals.extend(stale.map(|key| PeerChange::Forget(number, *key)));
        let is_configured = |key: &Key, remote: &PeerConfig| {
            device.get(key).is_some_and(|state| state.allowed == BTreeSet::from(remote.allowed()))
        };
        let new = remotes.iter().filter(|(key, remote)| !is_configured(key, remote));
        updates.extend(new.map(|(key, remote)| PeerChange::Know(number, *key, *remote)));
    }
    removals.into_iter().chain(updates).collect()
}

/// Whether either device has had a recent handshake.
pub fn is_used(devices: &[DevicePeers; 2], now: UnixMillis) -> bool {
    let mut handshakes = devices.iter().flat_map(BTreeMap::values).filter_map(|state| state.handshake);
    handshakes.any(|handshake| now.since(handshake) < ACTIVITY_WINDOW)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCHS: [u64; 2] = [6, 7];

    fn peer(number: u8, keys: &[(u64, u8)]) -> Peer {
        let route_peer = routes::Peer {
            underlay: [192, 0, 2, number].into(),
            subnet: format!("10.42.{number}.0/24").parse().unwrap(),
            subnet_v6: None,
        };
        Peer {
            name: format!("n{number}"),
            at: route_peer,
            keys: keys.iter().map(|(epoch, key)| (*epoch, [*key; 32])).collect(),
        }
    }

    fn remote(number: u8, port: u16) -> PeerConfig {
        PeerConfig { address: [192, 0, 2, number].into(), port, tunnel: [10, 42, number, 255].into() }
    }

    fn observed(remotes: &[BTreeMap<Key, PeerConfig>; 2]) -> [DevicePeers; 2] {
        let state = |remote: &PeerConfig| PeerState { allowed: remote.allowed().into(), handshake: None };
        remotes.each_ref().map(|device| device.iter().map(|(key, remote)| (*key, state(remote))).collect())
    }

    #[test]
    fn each_device_gets_the_peer_keys_of_its_epoch() {
        let peers = [peer(2, &[(6, 26), (7, 27)]), peer(3, &[]), peer(4, &[(7, 47), (8, 48)])];
        let remotes = remotes(&peers, EPOCHS);
        assert_eq!(remotes[0], BTreeMap::from([([26; 32], remote(2, 51820))]));
        assert_eq!(remotes[1], BTreeMap::from([([27; 32], remote(2, 51821)), ([47; 32], remote(4, 51821))]));
        let nothing = <[DevicePeers; 2]>::default();
        let expect = [
            PeerChange::Know(0, [26; 32], remote(2, 51820)),
            PeerChange::Know(1, [27; 32], remote(2, 51821)),
            PeerChange::Know(1, [47; 32], remote(4, 51821)),
        ];
        assert_eq!(changes(&nothing, &remotes), expect);
        assert_eq!(changes(&observed(&remotes), &remotes), []);
    }

    #[test]
    fn ipv6_only_nodes_have_ipv6_tunnel_addresses() {
        let mut only = peer(2, &[(6, 26)]);
        only.at.underlay = "2001:db8::2".parse().unwrap();
        only.at.subnet = "0.0.2.0/24".parse().unwrap();
        only.at.subnet_v6 = Some("fd00:42:0:2::/64".parse().unwrap());
        let observed = remotes(&[only], EPOCHS)[0][&[26_u8; 32]];
        assert_eq!(observed.allowed().map(|address| address.to_string()), ["2001:db8::2", "fd00:42:0:2::2ff"]);
    }

    #[test]
    fn old_key_is_removed_before_its_replacement_is_added() {
        let before = observed(&remotes(&[peer(2, &[(6, 26), (7, 27)])], EPOCHS));
        let after = remotes(&[peer(2, &[(7, 27), (8, 28)])], [7, 8]);
        assert_eq!(
            changes(&before, &after),
            [PeerChange::Forget(0, [26; 32]), PeerChange::Know(0, [28; 32], remote(2, 51820))]
        );
    }

    #[test]
    fn changed_address_updates_the_peer_and_duplicates_are_ignored() {
        let before = observed(&remotes(&[peer(2, &[(6, 26)])], EPOCHS));
        let mut moved = peer(2, &[(6, 26)]);
        moved.at.underlay = [192, 0, 2, 9].into();
        let duplicate = Peer { name: "n9".into(), at: moved.at, keys: PublicKeys::from([(6, [96; 32])]) };
        let address = moved.at.underlay;
        let after = remotes(&[moved, duplicate], EPOCHS);
        assert_eq!(
            changes(&before, &after),
            [PeerChange::Know(0, [26; 32], PeerConfig { address, ..remote(2, 51820) })]
        );
    }

    #[test]
    fn device_is_in_use_while_handshakes_are_recent() {
        let state = PeerState { handshake: Some(UnixMillis(1_000)), ..PeerState::default() };
        let devices = [DevicePeers::new(), DevicePeers::from([([1; 32], state), ([2; 32], PeerState::default())])];
        assert!(is_used(&devices, UnixMillis(300_000)));
        assert!(!is_used(&devices, UnixMillis(301_000)));
    }
}
