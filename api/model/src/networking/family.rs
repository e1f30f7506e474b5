//! IP families, and a cluster's address ranges in each.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};

/// An IP address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    V4,
    V6,
}

impl Family {
    /// Both families, in cluster order.
    pub const ALL: [Family; 2] = [Family::V4, Family::V6];

    /// Returns the family of an address.
    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    /// Returns the family of an address string, which is assumed to be valid.
    pub fn of_text(address: &str) -> Self {
        if address.contains(':') { Self::V6 } else { Self::V4 }
    }

    /// Returns the name used by Services and EndpointSlices.
    pub fn name(self) -> &'static str {
        match self {
            Self::V4 => "IPv4",
            Self::V6 => "IPv6",
        }
    }

    /// Parses `IPv4` or `IPv6`.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|family| family.name() == name)
    }

    pub fn other(self) -> Self {
        match self {
            Self::V4 => Self::V6,
            Self::V6 => Self::V4,
        }
    }
}

/// The pod or Service CIDRs of a cluster: an IPv4 range, an IPv6 range, or both. Written as in kube-apiserver's flags:
/// `10.42.0.0/16,fd00:42::/56`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cidrs {
    pub v4: Option<Ipv4Network>,
    pub v6: Option<Ipv6Network>,
}

impl Cidrs {
    /// Returns the range of a family.
    pub fn of(&self, family: Family) -> Option<IpNetwork> {
        match family {
            Family::V4 => self.v4.map(IpNetwork::from),
            Family::V6 => self.v6.map(IpNetwork::from),
        }
    }

    /// Returns the ranges, IPv4 first.
    pub fn all(&self) -> impl Iterator<Item = IpNetwork> {
        let cidrs = *self;
        Family::ALL.into_iter().filter_map(move |family| cidrs.of(family))
    }

    /// Returns the default family: IPv4 if the cluster has it.
    pub fn primary_family(&self) -> Family {
        if self.v4.is_some() { Family::V4 } else { Family::V6 }
    }

    /// Whether the cluster has both families.
    pub fn is_dual_stack(&self) -> bool {
        self.v4.is_some() && self.v6.is_some()
    }

    /// Returns the range of a family as a string, or an empty string if there is none.
    pub fn text(&self, family: Family) -> String {
        self.of(family).map(|range| range.to_string()).unwrap_or_default()
    }

    fn read(text: &str) -> Option<Self> {
        let (v4, v6) = match text.split_once(',') {
            Some((v4, v6)) => (Some(v4), Some(v6)),
            None if text.contains(':') => (None, Some(text)),
            None => (Some(text), None),
        };
        let v4: Option<Ipv4Network> = v4.map(|text| text.trim().parse()).transpose().ok()?;
        let v6: Option<Ipv6Network> = v6.map(|text| text.trim().parse()).transpose().ok()?;
        let v6 = v6.map(|range| Ipv6Network::new(range.network(), range.prefix())).transpose().ok()?;
        Some(Self { v4, v6 })
    }
}

impl FromStr for Cidrs {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        Self::read(text).ok_or(())
    }
}

impl fmt::Display for Cidrs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges: Vec<String> = self.all().map(|range| range.to_string()).collect();
        f.write_str(&ranges.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cidrs_are_single_family_or_dual_stack_with_ipv4_first() {
        let read = |text: &str| text.parse::<Cidrs>().map(|cidrs| cidrs.to_string());
        for text in ["10.42.0.0/16", "10.42.0.0/16,fd00:42::/56", "fd00:42::/56"] {
            assert_eq!(read(text).as_deref(), Ok(text));
        }
        assert_eq!(read("10.42.0.0/16, fd00:42::1/56").as_deref(), Ok("10.42.0.0/16,fd00:42::/56"));
        for text in
            ["", "fd00::/56,10.42.0.0/16", "fd00::/56,fd01::/56", "10.42.0.0/16,10.44.0.0/16", "10.42.0.0/16,", "a"]
        {
            assert_eq!(read(text), Err(()), "{text}");
        }
        assert_eq!(read("10.42.0.0/16,fd00::/56,fd01::/56"), Err(()));
        let has = |text: &str| text.parse::<Cidrs>().map(|cidrs| (cidrs.primary_family(), cidrs.is_dual_stack()));
        assert_eq!(has("10.42.0.0/16,fd00:42::/56"), Ok((Family::V4, true)));
        assert_eq!(has("fd00:42::/56"), Ok((Family::V6, false)));
    }
}
