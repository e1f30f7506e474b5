//! Sends a question on a link and reads the answer from the wire, before the kernel or a firewall can drop it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV6};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::sys::socket::{LinkAddr, recvfrom};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, Protocol, SendFlags, SocketFlags, SocketType, eth, ipproto, sendto, socket_with};

use super::announce::send;
use crate::netlink::Device;

const ATTEMPTS: usize = 3;
const ANSWER_TIMEOUT: Duration = Duration::from_millis(400);
const ECHO_REQUEST_V4: [u8; 8] = [8, 0, 0xf7, 0xff, 0, 0, 0, 0];
/// The kernel fills in the checksum.
const ECHO_REQUEST_V6: [u8; 8] = [128, 0, 0, 0, 0, 0, 0, 0];

/// Fails without the capability `CAP_NET_RAW`.
pub(crate) fn icmp_socket(to: IpAddr) -> io::Result<OwnedFd> {
    let (family, protocol) =
        if to.is_ipv4() { (AddressFamily::INET, ipproto::ICMP) } else { (AddressFamily::INET6, ipproto::ICMPV6) };
    Ok(socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, Some(protocol))?)
}

/// Pings the gateway, and returns whether an IP packet from anywhere arrives on the device.
pub(crate) async fn receives_packets(device: u32, gateway: IpAddr) -> io::Result<bool> {
    let (protocol, request, to) = match gateway {
        IpAddr::V4(gateway) => (eth::IP, ECHO_REQUEST_V4, SocketAddr::from((gateway, 0))),
        IpAddr::V6(gateway) => (eth::IPV6, ECHO_REQUEST_V6, SocketAddrV6::new(gateway, 0, 0, device).into()),
    };
    let socket = icmp_socket(gateway)?;
    let ping = move || Ok(sendto(&socket, &request, SendFlags::DONTWAIT, &to).map(drop)?);
    Ok(first_answer(device, protocol, ping, |_| true).await?.is_some())
}

/// Returns the hardware address that answers an ARP probe (RFC 5227), even if this machine has the address too.
pub(crate) async fn arp(device: &Device, address: Ipv4Addr) -> io::Result<Option<[u8; 6]>> {
    let Some(mac) = device.mac().filter(|mac| mac.len() == 6) else { return Ok(None) };
    // EtherType ARP; Ethernet and IPv4, with addresses of six and four bytes; a request.
    let head = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1];
    let frames = [[&[0xff; 6][..], mac, &head, mac, &[0; 10], &address.octets()].concat()];
    let name = device.name.clone();
    let is_from_holder = move |packet: &[u8]| packet.get(14..18) == Some(&address.octets());
    first_answer(device.index, eth::ARP, move || send(&name, &frames), is_from_holder).await
}

/// Returns the sender of the first packet for this machine that `is_answer` accepts.
async fn first_answer(
    device: u32,
    protocol: Protocol,
    ask: impl Fn() -> io::Result<()> + Send + 'static,
    is_answer: impl Fn(&[u8]) -> bool + Send + 'static,
) -> io::Result<Option<[u8; 6]>> {
    // Closing a packet socket blocks, too.
    let listening = tokio::task::spawn_blocking(move || {
        let socket = socket_with(AddressFamily::PACKET, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(protocol))?;
        set_socket_timeout(&socket, Timeout::Recv, Some(ANSWER_TIMEOUT / 4))?;
        let receive = || {
            let mut packet = [0; 64];
            let (length, from) = recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut packet).ok()?;
            let from = from.filter(|from| from.ifindex() == device as usize && from.pkttype() == libc::PACKET_HOST)?;
            from.addr().filter(|_| is_answer(&packet[..length]))
        };
        for _ in 0..ATTEMPTS {
            ask()?;
            let deadline = Instant::now() + ANSWER_TIMEOUT;
            if let Some(sender) = std::iter::from_fn(|| (Instant::now() < deadline).then(receive)).flatten().next() {
                return Ok(Some(sender));
            }
        }
        Ok(None)
    });
    listening.await?
}
