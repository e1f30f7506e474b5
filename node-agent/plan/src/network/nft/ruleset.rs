//! The fixed part of the Service table.

use std::collections::BTreeSet;

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;

use super::{EXTERNAL_MARK_OFFSET, MARK_BASE};
use crate::network::service::Protocol;
use crate::network::table::TABLE;

/// The CIDRs of one IP family that the fixed rules refer to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Networks {
    /// The cluster's pod CIDR.
    pub cluster: IpNetwork,
    /// The cluster's Service CIDRs. They do not overlap.
    pub services: Vec<IpNetwork>,
}

impl Networks {
    /// Combines the cluster's original Service CIDR with the `added` ones of the same family. A range that overlaps the
    /// pod CIDR is skipped, because it would make pods unreachable.
    pub fn new(cluster: IpNetwork, first: IpNetwork, added: &BTreeSet<IpNetwork>) -> Networks {
        let is_disjoint = |range: &&IpNetwork| !range.contains(cluster.network()) && !cluster.contains(range.network());
        let added = added.iter().filter(|range| range.is_ipv4() == first.is_ipv4()).filter(is_disjoint);
        let networks: BTreeSet<IpNetwork> = added.copied().chain([first]).collect();
        let is_supernet = |outer: &IpNetwork, inner: &IpNetwork| {
            outer != inner && outer.prefix() <= inner.prefix() && outer.contains(inner.network())
        };
        let services =
            networks.iter().filter(|range| !networks.iter().any(|other| is_supernet(other, range))).copied().collect();
        Networks { cluster, services }
    }
}

/// Formats an nft match for any of these networks.
fn any_of(networks: &[IpNetwork]) -> String {
    let texts: Vec<String> = networks.iter().map(ToString::to_string).collect();
    if texts.len() == 1 { texts.concat() } else { format!("{{ {} }}", texts.join(", ")) }
}

/// The maps that dispatch to Services and their endpoints, and the set of addresses with source restrictions.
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
/// The sets for rejected node ports and hairpin traffic, the host port maps (for all addresses and for one), and the
/// host port targets that are not masqueraded.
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

/// Returns the session affinity maps: the endpoints to choose from, and each client's choice. For IPv6, the client key
/// is a hash.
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

/// Returns the sets and the chain that admit only allowed sources to restricted addresses.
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

/// Returns the chain that masquerades connections to Services and pods. Those that other programs have translated do
/// not reach it. Ours are recognized by their addresses as well as by their mark, which other programs may overwrite.
fn translated(cluster: IpNetwork) -> String {
    let external_mark = MARK_BASE + EXTERNAL_MARK_OFFSET;
    format!(
        r#"	chain translated {{
		ip saddr . ip daddr @hairpin masquerade
		ip saddr 127.0.0.0/8 oifname != "lo" masquerade
		meta mark & 0xffff0000 == {external_mark:#010x} return
		ip daddr . meta l4proto . th dport @host-endpoints return
		ip saddr != {cluster} oifname != "lo" masquerade
		ip daddr != {cluster} oifname != "lo" masquerade
	}}
"#
    )
}

/// Returns the script that replaces the table with one without Services. If the elements follow in the same
/// transaction, the empty table is never visible.
///
/// Three kinds of traffic are masqueraded: an endpoint reaching itself through its Service, because the reply would
/// otherwise bypass this node's connection tracking; non-pod clients of a Service, so that the reply returns through
/// this node; and pod traffic that leaves the cluster. Host port traffic, and external traffic that is restricted to
/// local endpoints, is not masqueraded, because the reply returns here anyway. A packet that is still addressed to a
/// Service after DNAT has no endpoint and is rejected.
///
/// Packets that conntrack considers invalid, such as late duplicates, are not translated, so they are dropped. A pod
/// that received one from an endpoint would see an unknown sender and respond with a reset, which would end the real
/// connection.
///
/// Packets with a loopback source or destination that arrive on another interface are dropped before anything else.
/// Traffic from loopback to a pod is masqueraded, because the pod could not reply to that address.
pub fn base(networks: &Networks) -> String {
    let Networks { cluster, services } = networks;
    let mark_prefix = MARK_BASE & 0xff00_0000;
    let translated = translated(*cluster);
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
{translated}	chain postrouting {{
		type nat hook postrouting priority 100; policy accept;
		ct status dnat ip daddr {cluster} goto translated
		ct status dnat ip daddr . meta l4proto . th dport @host-endpoints goto translated
		ct status dnat meta mark & 0xff000000 == {mark_prefix:#010x} goto translated
		ct status dnat ct original ip daddr {services} goto translated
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
    fn added_service_cidrs_are_used_unless_they_overlap_pods() {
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
    fn untranslated_traffic_to_any_service_cidr_is_rejected() {
        let rules = base(&networks("10.43.0.0/16", &["10.45.0.0/24"]));
        assert_eq!(rules.matches("\t\tip daddr { 10.43.0.0/16, 10.45.0.0/24 } reject\n").count(), 2, "{rules}");
    }
}
