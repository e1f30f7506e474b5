//! Where a request came from.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// Where a request came from; the listener hangs it on each.
#[derive(Clone, Copy, Debug)]
pub struct RemoteAddress(IpAddr);

impl RemoteAddress {
    /// The address of whoever connected. One of IPv4 is that, also where a socket for both families has accepted.
    pub fn of(from: SocketAddr) -> Self {
        Self(from.ip().to_canonical())
    }

    /// It.
    pub fn ip(self) -> IpAddr {
        self.0
    }

    /// What limits per client are counted by: the address, or for IPv6 its /64, which one host may have to itself.
    pub(crate) fn network(self) -> IpAddr {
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
