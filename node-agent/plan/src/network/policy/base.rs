//! The fixed part of the policy table.

use ipnetwork::IpNetwork;

use super::TABLE;

/// IPv6 neighbour discovery is exempt from policies.
const ALLOW_NEIGHBOUR_DISCOVERY: &str =
    "\t\ticmpv6 type { nd-router-solicit, nd-neighbor-solicit, nd-neighbor-advert } accept\n";

/// `services` are the cluster's Service CIDRs. Queries to cluster DNS are evaluated before DNAT to the node-local
/// server, while they still have the address and port that policies refer to.
pub(super) fn base(services: &[IpNetwork]) -> String {
    let neighbours = if services.iter().any(IpNetwork::is_ipv6) { ALLOW_NEIGHBOUR_DISCOVERY } else { "" };
    let services = services.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    format!(
        r#"table ip {TABLE}
delete table ip {TABLE}
table ip {TABLE} {{
	map senders {{
		type ifname : verdict
	}}
	map callers {{
		type ifname : verdict
	}}
	map receivers {{
		type ifname : verdict
	}}
	set themselves {{
		type ifname . ifname
	}}
	set name-servers {{
		type ipv4_addr
	}}
	set service-addresses {{
		type ipv4_addr
		flags interval
		elements = {{ {services} }}
	}}
	chain refuse {{
		meta l4proto tcp reject with tcp reset
		reject with icmp type admin-prohibited
	}}
	chain leaving {{
		type filter hook forward priority 10; policy accept;
		ct state related accept
		ct direction reply accept
		iifname vmap @senders
	}}
	chain arriving {{
		type filter hook forward priority 11; policy accept;
		ct state related accept
		ct direction reply accept
		oifname vmap @receivers
	}}
	chain asking {{
		type filter hook prerouting priority -105; policy accept;
		ct direction reply accept
		ip daddr @name-servers iifname vmap @senders
	}}
	chain calling {{
		type filter hook input priority 10; policy accept;
		ct state related accept
		ct direction reply accept
{neighbours}		ct original ip daddr @name-servers accept
		iifname vmap @callers
	}}
}}
"#
    )
}
