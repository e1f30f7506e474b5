//! Addresses that Xebec never connects to on a user's behalf. Applies to masters calling webhooks and Services, and to
//! the ingress proxy.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Cloud metadata services that are not at a link-local address.
const METADATA: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)), IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254))];

/// Whether an address from an API object is safe to connect to. Link-local addresses are not, because cloud metadata
/// services expose the machine's credentials there. The caller decides about loopback.
pub fn may_be_dialled(address: IpAddr) -> bool {
    let address = canonical(address);
    let is_link_local = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    !(is_link_local || address.is_multicast() || address.is_unspecified() || METADATA.contains(&address))
}

/// Unwraps an IPv4-mapped address or one with the well-known NAT64 prefix to IPv4. Returns other addresses unchanged.
pub fn canonical(address: IpAddr) -> IpAddr {
    let IpAddr::V6(v6) = address else { return address };
    match v6.segments() {
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] => Ipv4Addr::from(u32::from(high) << 16 | u32::from(low)).into(),
        _ => address.to_canonical(),
    }
}
