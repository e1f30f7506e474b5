//! Detects the default hostname and IP address of this machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use anyhow::{Context, Result};
use xebec_model::networking::family::Family;

/// An address that is reached through the default route (reserved for documentation by RFC 5737). Nothing is sent to
/// it.
const PROBE_TARGET: (Ipv4Addr, u16) = (Ipv4Addr::new(192, 0, 2, 1), 9);

/// The IPv6 equivalent (RFC 3849).
const PROBE_TARGET_V6: (Ipv6Addr, u16) = (Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1), 9);

/// The kernel's list of local IPv6 addresses. Columns: address, interface index, prefix length, scope, flags.
const ADDRESSES_V6: &str = "/proc/net/if_inet6";

/// Returns the hostname as a DNS label: lower case, up to the first dot.
pub(crate) fn name() -> Result<String> {
    let full = nix::unistd::gethostname().context("read the hostname")?;
    let full = full.to_string_lossy().to_ascii_lowercase();
    Ok(full.split('.').next().unwrap_or_default().to_owned())
}

/// Returns the source address of the default route, preferring `family` and falling back to the other.
pub(crate) fn default_address(family: Family) -> Result<IpAddr> {
    let v6 = default_address_v6().map(IpAddr::V6);
    match default_address_v4() {
        Ok(v4) => Ok(v6.filter(|_| family == Family::V6).unwrap_or(v4)),
        Err(error) => v6.ok_or(error),
    }
}

fn default_address_v4() -> Result<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).context("open a socket")?;
    socket
        .connect(PROBE_TARGET)
        .context("this machine has no default route, so its IP address must be set explicitly")?;
    Ok(socket.local_addr().context("get the local address of a socket")?.ip())
}

/// Returns the source address of the IPv6 default route; `None` if there is no such route or the address is link-local.
pub(crate) fn default_address_v6() -> Option<Ipv6Addr> {
    let socket = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect(PROBE_TARGET_V6).ok()?;
    match socket.local_addr().ok()?.ip() {
        IpAddr::V6(address) if !address.is_unicast_link_local() => {
            Some(stable_address(address, &std::fs::read_to_string(ADDRESSES_V6).unwrap_or_default()))
        }
        _ => None,
    }
}

/// If `address` is a temporary address that changes daily (RFC 8981), returns the stable address in the same /64.
fn stable_address(address: Ipv6Addr, table: &str) -> Ipv6Addr {
    const TEMPORARY: u8 = 0x01;
    /// Flags for: duplicate address detection failed, deprecated, tentative.
    const UNUSABLE: u8 = 0x08 | 0x20 | 0x40;
    let read = |line: &str| {
        let mut columns = line.split_whitespace();
        let candidate = u128::from_str_radix(columns.next()?, 16).ok()?;
        Some((Ipv6Addr::from_bits(candidate), u8::from_str_radix(columns.nth(3)?, 16).ok()?))
    };
    let addresses: Vec<(Ipv6Addr, u8)> = table.lines().filter_map(read).collect();
    let is_temporary = addresses.iter().any(|(candidate, flags)| *candidate == address && flags & TEMPORARY != 0);
    let has_same_prefix = |candidate: &Ipv6Addr| candidate.segments()[..4] == address.segments()[..4];
    let stable =
        addresses.iter().find(|(candidate, flags)| flags & (TEMPORARY | UNUSABLE) == 0 && has_same_prefix(candidate));
    stable.filter(|_| is_temporary).map_or(address, |(candidate, _)| *candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stable_address_is_preferred_over_a_temporary_one() {
        let table = "00000000000000000000000000000001 01 80 10 80       lo\n\
                     20010db8000000010000000000000bad 02 40 00 20     eth0\n\
                     20010db8000000010000000000000007 02 40 00 00     eth0\n\
                     20010db8000000010000000000000abc 02 40 00 01     eth0\n\
                     20010db8000000020000000000000abc 03 40 00 01     eth1\n";
        let check = |address: &str, expect: &str| {
            let stable = stable_address(address.parse().unwrap(), table);
            assert_eq!(stable.to_string(), expect, "{address}");
        };
        check("2001:db8:0:1::abc", "2001:db8:0:1::7");
        check("2001:db8:0:1::7", "2001:db8:0:1::7");
        check("2001:db8:0:2::abc", "2001:db8:0:2::abc");
        check("2001:db8:0:3::1", "2001:db8:0:3::1");
    }
}
