//! Marks the traffic that a firewalled node must still accept: its pods' queries to the node-local DNS server, and
//! overlay traffic from other nodes.
//!
//! Our table sets the mark before any firewall sees the packets and clears it afterwards. A firewall therefore needs
//! one constant rule, regardless of the number of nodes, and iptables-legacy can express that rule too.

use xebec_model::networking::family::Family;

use crate::network::dns::listen;
use crate::network::encryption::PORTS;
use crate::network::routes::OVERLAY_PORT;
use crate::network::table::TABLE;

/// The packet mark. It uses none of the bits that Calico and kube-proxy use.
pub(super) const ACCEPT_MARK: u32 = 0x7864_0000;

/// Returns the marking rules for the table of this family. Only clients of the cluster DNS Service reach the node-local
/// DNS address, and that server ignores clients that are not pods. The set `nodes` holds the source addresses of other
/// nodes.
pub(crate) fn mark_rules(family: Family) -> String {
    let (address, [first, second]) = (listen(family).address, PORTS);
    format!(
        r#"add set ip {TABLE} nodes {{ type ipv4_addr; }}
add chain ip {TABLE} let-in {{ type filter hook input priority -300; policy accept; }}
add rule ip {TABLE} let-in udp dport {{ {OVERLAY_PORT}, {first}, {second} }} ip saddr @nodes meta mark set {ACCEPT_MARK:#010x}
add rule ip {TABLE} let-in ip daddr {address} meta mark set {ACCEPT_MARK:#010x}
add chain ip {TABLE} let-in-end {{ type filter hook input priority 300; policy accept; }}
add rule ip {TABLE} let-in-end meta mark {ACCEPT_MARK:#010x} meta mark set 0
"#
    )
}
