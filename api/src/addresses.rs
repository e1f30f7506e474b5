//! Addresses that no part of Xebec connects to on somebody else's behalf: the masters for webhooks and Services, the proxy for Ingresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Cloud metadata services that are not at a link-local address.
const METADATA: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)), IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254))];

/// Whether an address from an API object may be dialled. Link-local addresses may not: cloud metadata, with the machine's
/// credentials, is served there. Loopback is left to the caller.
pub fn may_be_dialled(address: IpAddr) -> bool {
    let address = canonical(address);
    let is_link_local = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    !(is_link_local || address.is_multicast() || address.is_unspecified() || METADATA.contains(&address))
}

/// The IPv4 address behind a mapped address or one of the well-known NAT64 prefix; any other address unchanged.
pub fn canonical(address: IpAddr) -> IpAddr {
    let IpAddr::V6(v6) = address else { return address };
    match v6.segments() {
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] => Ipv4Addr::from(u32::from(high) << 16 | u32::from(low)).into(),
        _ => address.to_canonical(),
    }
}
