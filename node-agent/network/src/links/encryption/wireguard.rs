//! Configures WireGuard devices over generic netlink. See `linux/wireguard.h`.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

use nix::sys::socket::SockProtocol;
use xebec_node_plan::network::encryption::{
    DEVICES, DevicePeers, Key, PORTS, PeerChange, PeerConfig, PeerState, PrivateKey, changes, device,
};
use xebec_node_plan::unix_millis::UnixMillis;

use crate::netlink::raw_socket::RawNetlinkSocket;
use crate::netlink::wire::{
    ACKNOWLEDGE, DUMP, REQUEST, attribute, attributes, bytes_at, encode, encode_text, message, nest,
};
use crate::netlink::{host_prefix_len, ip_of};

/// The generic netlink controller family, and its request that resolves a family name to a number. Each 4-byte constant
/// is a `genlmsghdr`: command, version and two reserved bytes.
const CONTROL: u16 = 16;
const GET_FAMILY: [u8; 4] = [3, 1, 0, 0];
const FAMILY_NUMBER: u16 = 1;
const FAMILY_NAME: u16 = 2;

const GET_DEVICE: [u8; 4] = [0, 1, 0, 0];
const SET_DEVICE: [u8; 4] = [1, 1, 0, 0];

const NAME: u16 = 2;
const PRIVATE_KEY: u16 = 3;
const PUBLIC_KEY: u16 = 4;
const FLAGS: u16 = 5;
const PORT: u16 = 6;
const PEERS: u16 = 8;
const REPLACE_PEERS: u32 = 1;
/// Attributes of a peer.
const PEER_KEY: u16 = 1;
const PEER_FLAGS: u16 = 3;
const ENDPOINT: u16 = 4;
const KEEPALIVE: u16 = 5;
const HANDSHAKE: u16 = 6;
const ALLOWED: u16 = 9;
const REMOVE: u32 = 1;
const REPLACE_ALLOWED: u32 = 2;
/// Attributes of a peer's allowed IP.
const FAMILY: u16 = 1;
const ADDRESS: u16 = 2;
const PREFIX: u16 = 3;

/// Persistent keepalive interval in seconds. Keepalives trigger a handshake before any traffic is sent, and show that
/// the other node still responds.
const KEEPALIVE_SECONDS: u16 = 25;

/// A device's state in the kernel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct DeviceState {
    private: Option<Key>,
    /// The public key, which the kernel derives.
    pub(super) public: Option<Key>,
    pub(super) peers: DevicePeers,
}

/// Sets the devices' keys, indexed by rotation period, and their peers. Returns their resulting state, and the peers
/// that were missing. Blocking.
pub(super) fn program(
    keys: &BTreeMap<u64, PrivateKey>,
    remotes: &[BTreeMap<Key, PeerConfig>; 2],
) -> io::Result<([DeviceState; 2], Vec<String>)> {
    let wireguard = Wireguard::open()?;
    let state = wireguard.get()?;
    for (epoch, key) in keys {
        wireguard.set_key(device(*epoch), &state[device(*epoch)], key)?;
    }
    let devices = wireguard.get()?.map(|state| state.peers);
    changes(&devices, remotes).iter().try_for_each(|change| wireguard.change(change))?;
    Ok((wireguard.get()?, missing_peers(&devices, remotes)))
}

/// Returns the missing peers, described for an event.
fn missing_peers(devices: &[DevicePeers; 2], remotes: &[BTreeMap<Key, PeerConfig>; 2]) -> Vec<String> {
    let mut missing = Vec::new();
    for ((name, state), desired) in DEVICES.into_iter().zip(devices).zip(remotes) {
        let absent = desired.iter().filter(|(key, _)| !state.contains_key(*key));
        missing.extend(absent.map(|(_, remote)| format!("peer {} of device {name}", remote.address)));
    }
    missing
}

/// A WireGuard netlink client, in the network namespace of the thread that opened it.
struct Wireguard {
    kernel: RawNetlinkSocket,
    family: u16,
}

impl Wireguard {
    fn open() -> io::Result<Wireguard> {
        let kernel = RawNetlinkSocket::open(SockProtocol::NetlinkGeneric)?;
        let family = family(&kernel, "wireguard")?;
        Ok(Wireguard { kernel, family })
    }

    /// Reads the state of both devices.
    fn get(&self) -> io::Result<[DeviceState; 2]> {
        let mut state = <[DeviceState; 2]>::default();
        for (state, name) in state.iter_mut().zip(DEVICES) {
            let request = message(self.family, REQUEST | DUMP, GET_DEVICE, &encode_text(NAME, name));
            self.kernel.query(&request, |entry| read(entry, state))?;
        }
        Ok(state)
    }

    /// Sets a device's key. If the key changes, all of the device's peers are removed.
    fn set_key(&self, device: usize, state: &DeviceState, key: &PrivateKey) -> io::Result<()> {
        if state.private == Some(key.0) {
            return Ok(());
        }
        let port = encode(PORT, &PORTS[device].to_ne_bytes());
        let flags = encode(FLAGS, &REPLACE_PEERS.to_ne_bytes());
        self.set(device, &[encode(PRIVATE_KEY, &key.0), flags, port])
    }

    fn change(&self, change: &PeerChange) -> io::Result<()> {
        let (device, peer) = match change {
            PeerChange::Forget(device, key) => {
                (device, vec![encode(PEER_KEY, key), encode(PEER_FLAGS, &REMOVE.to_ne_bytes())])
            }
            PeerChange::Know(device, key, remote) => (device, peer(key, remote)),
        };
        self.set(*device, &[nest(PEERS, &[nest(0, &peer)])])
    }

    fn set(&self, device: usize, settings: &[Vec<u8>]) -> io::Result<()> {
        let attributes = [encode_text(NAME, DEVICES[device]), settings.concat()].concat();
        self.kernel.query(&message(self.family, REQUEST | ACKNOWLEDGE, SET_DEVICE, &attributes), |_| {})
    }
}

fn family(kernel: &RawNetlinkSocket, name: &str) -> io::Result<u16> {
    let (mut number, name_attribute) = (None, encode_text(FAMILY_NAME, name));
    kernel.query(&message(CONTROL, REQUEST | ACKNOWLEDGE, GET_FAMILY, &name_attribute), |entry| {
        number = attribute(entry, FAMILY_NUMBER).and_then(|value| bytes_at(value, 0)).map(u16::from_ne_bytes);
    })?;
    number.ok_or_else(|| io::ErrorKind::NotFound.into())
}

fn peer(key: &Key, remote: &PeerConfig) -> Vec<Vec<u8>> {
    let allowed = remote.allowed().map(|address| {
        let (family, octets) = family_and_octets(address);
        nest(0, &[encode(FAMILY, &family), encode(ADDRESS, &octets), encode(PREFIX, &[host_prefix_len(address)])])
    });
    let (family, octets) = family_and_octets(remote.address);
    let port = remote.port.to_be_bytes();
    // A `sockaddr_in`, or a `sockaddr_in6` with its flow info before the address and its scope ID after it.
    let endpoint = match remote.address {
        IpAddr::V4(_) => [&family[..], &port, &octets[..], &[0; 8]].concat(),
        IpAddr::V6(_) => [&family[..], &port, &[0; 4], &octets[..], &[0; 4]].concat(),
    };
    vec![
        encode(PEER_KEY, key),
        encode(PEER_FLAGS, &REPLACE_ALLOWED.to_ne_bytes()),
        encode(ENDPOINT, &endpoint),
        encode(KEEPALIVE, &KEEPALIVE_SECONDS.to_ne_bytes()),
        nest(ALLOWED, &allowed),
    ]
}

/// Returns an address's `AF_*` family and its bytes.
fn family_and_octets(address: IpAddr) -> ([u8; 2], Vec<u8>) {
    match address {
        IpAddr::V4(address) => ((libc::AF_INET as u16).to_ne_bytes(), address.octets().to_vec()),
        IpAddr::V6(address) => ((libc::AF_INET6 as u16).to_ne_bytes(), address.octets().to_vec()),
    }
}

/// Merges one message of a device dump into `state`. The peers, and even a single peer, can span several messages.
fn read(entry: &[u8], state: &mut DeviceState) {
    let key = |kind| attribute(entry, kind).and_then(|key| Key::try_from(key).ok());
    state.private = state.private.or_else(|| key(PRIVATE_KEY));
    state.public = state.public.or_else(|| key(PUBLIC_KEY));
    for peer in attributes(attribute(entry, PEERS).unwrap_or_default()) {
        let Some(key) = attribute(peer.value, PEER_KEY).and_then(|key| bytes_at(key, 0)) else { continue };
        let PeerState { allowed, handshake } = state.peers.entry(key).or_default();
        *handshake = handshake.or_else(|| parse_handshake_time(attribute(peer.value, HANDSHAKE)?));
        let addresses = attributes(attribute(peer.value, ALLOWED).unwrap_or_default());
        allowed.extend(addresses.filter_map(|address| ip_of(attribute(address.value, ADDRESS)?)));
    }
}

/// Parses seconds and nanoseconds; zero means never.
fn parse_handshake_time(time: &[u8]) -> Option<UnixMillis> {
    let [seconds, nanoseconds] = [bytes_at(time, 0)?, bytes_at(time, 8)?].map(i64::from_ne_bytes);
    let milliseconds = seconds.saturating_mul(1000).saturating_add(nanoseconds / 1_000_000);
    (milliseconds > 0).then_some(UnixMillis(milliseconds))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::netlink::wire::{Message, messages};

    #[test]
    fn family_number_is_resolved_by_name() {
        let kernel = RawNetlinkSocket::open(SockProtocol::NetlinkGeneric).unwrap();
        assert_eq!(family(&kernel, "nlctrl").unwrap(), CONTROL);
        assert_eq!(family(&kernel, "unknown").unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    /// A peer is encoded as the kernel reports it, except for the handshake time.
    #[test]
    fn peer_encoding_round_trips() {
        check(PeerConfig { address: [192, 0, 2, 2].into(), port: 51820, tunnel: [10, 42, 2, 255].into() });
        let [address, tunnel] = ["2001:db8::2", "fd00:42:0:2::2ff"].map(|address| address.parse().unwrap());
        check(PeerConfig { address, port: 51820, tunnel });
    }

    fn check(remote: PeerConfig) {
        let handshake = encode(HANDSHAKE, &[7i64.to_ne_bytes(), 9_000_000i64.to_ne_bytes()].concat());
        let first = [peer(&[1; 32], &remote), vec![handshake]].concat();
        let more = nest(0, &[encode(FAMILY, &2u16.to_ne_bytes()), encode(ADDRESS, &[10, 0, 0, 1])]);
        let second = [encode(PEER_KEY, &[1; 32]), nest(ALLOWED, &[more])];
        let mut state = DeviceState::default();
        for (key, peer) in [(encode(PUBLIC_KEY, &[5; 32]), nest(0, &first)), (Vec::new(), nest(0, &second))] {
            let dump = message(30, 0, GET_DEVICE, &[key, nest(PEERS, &[peer])].concat());
            let Some(Message::Entry(entry)) = messages(&dump).next() else { panic!("expected an entry message") };
            read(entry, &mut state);
        }
        let allowed = BTreeSet::from([remote.address, remote.tunnel, [10, 0, 0, 1].into()]);
        let seen = PeerState { allowed, handshake: Some(UnixMillis(7_009)) };
        assert_eq!(
            state,
            DeviceState { private: None, public: Some([5; 32]), peers: DevicePeers::from([([1; 32], seen)]) }
        );
    }

    #[test]
    fn peer_is_missing_if_device_lacks_its_key() {
        let remote = PeerConfig { address: [192, 0, 2, 2].into(), port: 51820, tunnel: [10, 42, 2, 255].into() };
        let remotes = [1, 2].map(|key| BTreeMap::from([([key; 32], remote)]));
        let devices = [DevicePeers::from([([1; 32], PeerState::default())]), DevicePeers::new()];
        assert_eq!(missing_peers(&devices, &remotes), ["peer 192.0.2.2 of device xebec-wg1"]);
    }

    #[test]
    fn zero_handshake_time_means_no_handshake() {
        assert_eq!(parse_handshake_time(&[0; 16]), None);
        assert_eq!(parse_handshake_time(&[1; 3]), None);
    }
}
