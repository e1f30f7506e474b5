//! Single TCP segments, as no connection of a pod would send them.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

use crate::world::{Node, Pod, World};

const SYN: u8 = 0x02;
const SYN_ACK: u8 = 0x12;
/// Nobody listens there: a kernel refuses what it gets.
const PORT: u16 = 9999;
/// More than a refusal takes.
const PATIENCE: Duration = Duration::from_secs(1);

#[test]
fn what_is_of_no_connection_reaches_no_pod() {
    let Some(world) = World::new("y") else { return };
    let n1 = Node::start(&world, 1);
    n1.sync(5, &[]);
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n1, "b")];
    assert!(is_refused(&a, &b, SYN), "this would begin one");
    assert!(!is_refused(&a, &b, SYN_ACK), "this answers nobody");
}

/// Whether the kernel of `to` says that it wants no such segment.
fn is_refused(from: &Pod, to: &Pod, flags: u8) -> bool {
    let [source, target] = [from, to].map(|pod| pod.address.parse::<Ipv4Addr>().unwrap());
    from.inside(move || {
        let raw = socket(AddressFamily::Inet, SockType::Raw, SockFlag::empty(), SockProtocol::Tcp).unwrap();
        // What the standard library has for datagrams does for these too.
        let socket = UdpSocket::from(raw);
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        socket.send_to(&segment(source, target, flags), (target, 0)).unwrap();
        socket.recv(&mut [0; 128]).is_ok()
    })
}

/// A header without anything behind it.
fn segment(source: Ipv4Addr, target: Ipv4Addr, flags: u8) -> [u8; 20] {
    let mut header = [0; 20];
    header[0..2].copy_from_slice(&(40_000 + u16::from(flags)).to_be_bytes());
    header[2..4].copy_from_slice(&PORT.to_be_bytes());
    // Its length in words of four bytes, the flags, and the window.
    header[12..16].copy_from_slice(&[5 << 4, flags, 4, 0]);
    let checksum = checksum(&[&source.octets()[..], &target.octets(), &[0, 6, 0, 20], &header].concat());
    header[16..18].copy_from_slice(&checksum.to_be_bytes());
    header
}

/// Without a right one it would be dropped for that.
pub(crate) fn checksum(bytes: &[u8]) -> u16 {
    let sum: u32 = bytes.chunks(2).map(|pair| u32::from(u16::from_be_bytes([pair[0], pair[1]]))).sum();
    let sum = (sum & 0xffff) + (sum >> 16);
    !u16::try_from((sum + (sum >> 16)) & 0xffff).unwrap()
}
