//! Tests raw TCP segments that belong to no connection.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

use crate::fixture::{Fixture, Node, Pod};

const SYN: u8 = 0x02;
const SYN_ACK: u8 = 0x12;
/// Nothing listens on this port, so the kernel answers any segment with a reset.
const PORT: u16 = 9999;
/// Longer than a reset takes to arrive.
const RESET_TIMEOUT: Duration = Duration::from_secs(1);

#[test]
fn segments_of_no_connection_are_dropped() {
    let Some(fixture) = Fixture::new("y") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n1, "b")];
    assert!(gets_reset(&a, &b, SYN), "a SYN starts a connection and reaches the pod");
    assert!(!gets_reset(&a, &b, SYN_ACK), "an unsolicited SYN-ACK is dropped");
}

/// Whether the kernel of `to` answers the segment with a reset.
fn gets_reset(from: &Pod, to: &Pod, flags: u8) -> bool {
    let [source, target] = [from, to].map(|pod| pod.address.parse::<Ipv4Addr>().unwrap());
    from.inside(move || {
        let raw = socket(AddressFamily::Inet, SockType::Raw, SockFlag::empty(), SockProtocol::Tcp).unwrap();
        // `UdpSocket` works for raw sockets too.
        let socket = UdpSocket::from(raw);
        socket.set_read_timeout(Some(RESET_TIMEOUT)).unwrap();
        socket.send_to(&segment(source, target, flags), (target, 0)).unwrap();
        socket.recv(&mut [0; 128]).is_ok()
    })
}

/// Returns a TCP header without a payload.
fn segment(source: Ipv4Addr, target: Ipv4Addr, flags: u8) -> [u8; 20] {
    let mut header = [0; 20];
    header[0..2].copy_from_slice(&(40_000 + u16::from(flags)).to_be_bytes());
    header[2..4].copy_from_slice(&PORT.to_be_bytes());
    // Data offset in 32-bit words, flags, and window size.
    header[12..16].copy_from_slice(&[5 << 4, flags, 4, 0]);
    let checksum = checksum(&[&source.octets()[..], &target.octets(), &[0, 6, 0, 20], &header].concat());
    header[16..18].copy_from_slice(&checksum.to_be_bytes());
    header
}

/// Returns the Internet checksum. Without a valid one, the packet would be dropped for the wrong reason.
pub(crate) fn checksum(bytes: &[u8]) -> u16 {
    let sum: u32 = bytes.chunks(2).map(|pair| u32::from(u16::from_be_bytes([pair[0], pair[1]]))).sum();
    let sum = (sum & 0xffff) + (sum >> 16);
    !u16::try_from((sum + (sum >> 16)) & 0xffff).unwrap()
}
