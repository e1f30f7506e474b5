//! The fixed part of the table.

use std::collections::BTreeSet;

use ipnetwork::IpNetwork;
use xebec_api::family::Family;

use super::{MARK_BASE, OUTSIDE, Protocol, TABLE};

/// The networks that the fixed rules speak of, of one family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Networks {
    /// All pods of the cluster.
    pub cluster: IpNetwork,
    /// All services of the cluster. None has addresses of another.
    pub services: Vec<IpNetwork>,
}

impl Networks {
    /// With the range that services have had from the beginning, and those of its family that were `added`. One with addresses of pods is left
    /// out: nobody would reach these any more.
    pub fn new(cluster: IpNetwork, first: IpNetwork, added: &BTreeSet<IpNetwork>) -> Networks {
        let is_apart = |range: &&IpNetwork| !range.contains(cluster.network()) && !cluster.contains(range.network());
        let added = added.iter().filter(|range| range.is_ipv4() == first.is_ipv4()).filter(is_apart);
        let all: BTreeSet<IpNetwork> = added.copied().chain([first]).collect();
        let has = |whole: &IpNetwork, part: &IpNetwork| {
            whole != part && whole.prefix() <= part.prefix() && whole.contains(part.network())
        };
        let services = all.iter().filter(|range| !all.iter().any(|other| has(other, range))).copied().collect();
        Networks { cluster, services }
    }
}

/// As rules name what is in any of them.
fn any_of(networks: &[IpNetwork]) -> String {
    let texts: Vec<String> = networks.iter().map(ToString::to_string).collect();
    if texts.len() == 1 { texts.concat() } else { format!("{{ {} }}", texts.join(", ")) }
}

/// What leads to services and from there to their endpoints, and who may go there.
const SERVICES: &str = "	map services {
		type ipv4_addr . inet_proto . inet_service : verdict
	}
	map node-ports {
		type inet_proto . inet_service : verdict
	}
	map endpoints {
		type ipv4_addr . inet_proto . inet_service . mark : ipv4_addr . inet_service
	}
	map node-endpoints {
		type inet_proto . inet_service . mark : ipv4_addr . inet_service
	}
	map outside-services {
		type ipv4_addr . inet_proto . inet_service : verdict
	}
	map outside-ports {
		type inet_proto . inet_service : verdict
	}
	set guarded {
		type ipv4_addr . inet_proto . inet_service
	}
";
/// What leads to nobody, and who may talk to itself. Where this node's own ports lead, at all of its addresses and at one; and whose clients
/// keep their addresses.
const HOST_PORTS: &str = "	set rejected-ports {
		type inet_proto . inet_service
	}
	set hairpin {
		type ipv4_addr . ipv4_addr
	}
	map host-ports {
		type inet_proto . inet_service : ipv4_addr . inet_service
	}
	map host-ports-at {
		type ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service
	}
	set host-endpoints {
		type ipv4_addr . inet_proto . inet_service
	}
";

/// Which endpoints sticky clients may choose, and which they have chosen, by what tells clients apart: of IPv6 it is a hash.
fn affinity(family: Family) -> String {
    let client = match family {
        Family::V4 => "ipv4_addr . ipv4_addr . inet_proto . inet_service",
        Family::V6 => "mark",
    };
    format!(
        "	map choices {{
		type ipv4_addr . inet_proto . inet_service . mark : mark
	}}
	map node-choices {{
		type inet_proto . inet_service . mark : mark
	}}
	map affinity {{
		type {client} : mark
		size 65536
		flags dynamic,timeout
	}}
"
    )
}

/// Who may go to what is guarded; all others are dropped.
fn sources() -> String {
    let set = |protocol| {
        format!(
            "\tset {protocol}-sources {{\n\t\ttype ipv4_addr . inet_service . ipv4_addr\n\t\tflags interval\n\t}}\n"
        )
    };
    let rule = |protocol| format!("\t\tip daddr . {protocol} dport . ip saddr @{protocol}-sources return\n");
    format!(
        "{}\tchain sources {{\n{}\t\tdrop\n\t}}\n",
        Protocol::ALL.map(set).concat(),
        Protocol::ALL.map(rule).concat()
    )
}

/// Replaces the table by one without services. Followed by elements in the same transaction, nobody sees it empty.
///
/// Masqueraded are: an endpoint that talks to itself through its service, since the answer would not pass this node's
/// connection tracking else; whoever is no pod and reaches a service, so that the answer comes back through this node; and
/// pods that leave the cluster. Not so who is led from this node's own ports to a pod on it, or from outside to an endpoint on it alone:
/// the answer comes back here anyway.
/// Whatever is still addressed to a service after translation has no endpoint.
///
/// What connection tracking finds to be of no connection, such as a copy that comes too late, is not translated either. A pod that got it from
/// an endpoint would take it for a stranger's, refuse it, and so end the connection that it is of: dropped.
///
/// Loopback is this node's alone: what says that it is from or for there and comes from elsewhere is dropped before anything else. Who
/// goes from there to a pod has no address that a pod could answer, and takes one of the node's.
pub fn base(networks: &Networks) -> String {
    let (Networks { cluster, services }, outside) = (networks, MARK_BASE + OUTSIDE);
    let (affinity, sources, services) = (affinity(Family::of(cluster.ip())), sources(), any_of(services));
    format!(
        r#"table ip {TABLE}
delete table ip {TABLE}
table ip {TABLE} {{
{SERVICES}{affinity}{HOST_PORTS}{sources}	chain loopback {{
		type filter hook prerouting priority -300; policy accept;
		iifname != "lo" ip saddr 127.0.0.0/8 drop
		iifname != "lo" ip daddr 127.0.0.0/8 drop
	}}
	chain guard {{
		type filter hook prerouting priority -110; policy accept;
		ip daddr . meta l4proto . th dport @guarded jump sources
	}}
	chain from-outside {{
		ip daddr . meta l4proto . th dport vmap @outside-services
		fib daddr type local ip daddr != 127.0.0.0/8 meta l4proto . th dport vmap @outside-ports
	}}
	chain dispatch {{
		ip daddr . meta l4proto . th dport vmap @services
		fib daddr type local ip daddr != 127.0.0.0/8 meta l4proto . th dport vmap @node-ports
		fib daddr type local dnat ip to ip daddr . meta l4proto . th dport map @host-ports-at
		fib daddr type local ip daddr != 127.0.0.0/8 dnat ip to meta l4proto . th dport map @host-ports
	}}
	chain prerouting {{
		type nat hook prerouting priority -100; policy accept;
		ip saddr != {cluster} jump from-outside
		jump dispatch
	}}
	chain output {{
		type nat hook output priority -100; policy accept;
		jump dispatch
	}}
	chain postrouting {{
		type nat hook postrouting priority 100; policy accept;
		ct status dnat ip saddr . ip daddr @hairpin masquerade
		ct status dnat ip saddr 127.0.0.0/8 oifname != "lo" masquerade
		ct status dnat meta mark & 0xffff0000 == {outside:#010x} return
		ct status dnat ip daddr . meta l4proto . th dport @host-endpoints return
		ct status dnat ip saddr != {cluster} oifname != "lo" masquerade
		ip saddr {cluster} ip daddr != {cluster} oifname != "lo" masquerade
	}}
	chain unserved-forward {{
		type filter hook forward priority 0; policy accept;
		ip daddr {services} reject
	}}
	chain unserved-output {{
		type filter hook output priority 0; policy accept;
		ip daddr {services} reject
	}}
	chain stray-forward {{
		type filter hook forward priority 0; policy accept;
		ct state invalid ip saddr {cluster} drop
		ct state invalid ip daddr {cluster} drop
	}}
	chain stray-input {{
		type filter hook input priority 0; policy accept;
		ct state invalid ip saddr {cluster} drop
	}}
	chain unserved-input {{
		type filter hook input priority 0; policy accept;
		fib daddr type local meta l4proto . th dport @rejected-ports reject
	}}
}}
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn networks(first: &str, added: &[&str]) -> Networks {
        let cluster = if first.contains(':') { "fd00:42::/56" } else { "10.42.0.0/16" };
        let added = added.iter().map(|range| range.parse().unwrap()).collect();
        Networks::new(cluster.parse().unwrap(), first.parse().unwrap(), &added)
    }

    #[test]
    fn services_have_the_ranges_that_are_added_but_for_pods() {
        let check = |first: &str, added: &[&str], expect: &[&str]| {
            let services: Vec<String> = networks(first, added).services.iter().map(ToString::to_string).collect();
            assert_eq!(services, expect, "{added:?}");
        };
        check("10.43.0.0/16", &[], &["10.43.0.0/16"]);
        check("10.43.0.0/16", &["10.45.0.0/24", "fd00:45::/112"], &["10.43.0.0/16", "10.45.0.0/24"]);
        check("fd00:43::/112", &["10.45.0.0/24", "fd00:45::/112"], &["fd00:43::/112", "fd00:45::/112"]);
        check("10.43.0.0/16", &["10.43.7.0/24", "10.43.0.0/16"], &["10.43.0.0/16"]);
        check("10.43.0.0/16", &["10.43.0.0/17", "10.44.0.0/14"], &["10.43.0.0/16", "10.44.0.0/14"]);
        check("10.43.0.0/16", &["10.42.7.0/24", "10.0.0.0/8"], &["10.43.0.0/16"]);
    }

    #[test]
    fn whoever_asks_for_nobody_in_any_range_is_refused() {
        let rules = base(&networks("10.43.0.0/16", &["10.45.0.0/24"]));
        assert_eq!(rules.matches("\t\tip daddr { 10.43.0.0/16, 10.45.0.0/24 } reject\n").count(), 2, "{rules}");
    }
}
