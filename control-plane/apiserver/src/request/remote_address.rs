//! The client address of a request.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// The client's IP address, which the listener adds to each request's extensions.
#[derive(Clone, Copy, Debug)]
pub struct RemoteAddress(IpAddr);

impl RemoteAddress {
    /// Converts an IPv4-mapped address from a dual-stack socket to plain IPv4.
    pub fn of(from: SocketAddr) -> Self {
        Self(from.ip().to_canonical())
    }

    pub fn ip(self) -> IpAddr {
        self.0
    }

    /// The key for per-client limits: the IPv4 address, or the IPv6 /64, since one host may own a whole /64.
    pub fn network(self) -> IpAddr {
        match self.0 {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_has_one_address_whichever_socket_accepted_it() {
        let ip = |from: &str| RemoteAddress::of(from.parse().unwrap()).ip().to_string();
        let seen = ["10.0.0.1:5", "[::ffff:10.0.0.1]:5", "[fd00::1]:5"].map(ip);
        assert_eq!(seen, ["10.0.0.1", "10.0.0.1", "fd00::1"]);
    }
}
