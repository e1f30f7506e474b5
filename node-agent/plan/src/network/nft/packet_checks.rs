//! Rules that check packets where they enter the pod network.
//!
//! NetworkPolicies identify pods by source address. That is sound only if a pod cannot spoof another's address, and if
//! only nodes can inject packets into the overlay.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;

use crate::network::dns::listen;
use crate::network::encryption::DEVICES;
use crate::network::policy;
use crate::network::routes::{OVERLAY_DEVICE, OVERLAY_ID, OVERLAY_PORT, POD_DEVICE_GROUP};
use crate::network::service::Endpoint;
use crate::network::table::{TABLE, for_family};

/// The set of pod interfaces that have sent from a spoofed address in the last minute.
pub const SPOOFING_INTERFACES: &str = "forged-sources";
/// The set of pods that exceed their conntrack share and may open no new connections.
const OVER_SHARE: &str = "over-share";
/// The set that holds a rate limit for each recent client of the node-local DNS server.
pub(super) const DNS_CLIENTS: &str = "dns-clients";
/// Maximum UDP queries per second from one address: a tenth of what the DNS server handles on two cores.
const DNS_RATE: u32 = 10_000;
/// Maximum burst of queries. The DNS server's receive buffer must hold several such bursts.
const DNS_BURST: u32 = 1_000;
/// The largest query that the DNS server reads, including the UDP header. Larger ones would fill the buffer within one
/// burst.
const MAX_DNS_DATAGRAM: u32 = 4096 + 8;

/// How to handle a packet with a spoofed source address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpoofingPolicy {
    /// Drop and report it.
    Drop,
    /// Only report it.
    Report,
}

/// Returns the anti-spoofing rules, to be added to the Service table. `pods` is the cluster's pod CIDR of one family.
///
/// A source address is genuine if the route to it uses the interface on which the packet arrived. IPv6 link-local
/// sources are exempt because they are never forwarded, and the unspecified address because the kernel itself sends
/// from it.
pub fn source_checks(pods: IpNetwork, spoofing: SpoofingPolicy) -> String {
    let [first, second] = DEVICES;
    let is_spoofed = "fib saddr . iif oif missing";
    let rule = format!("add rule ip {TABLE} check-source");
    let mut script = format!(
        "add set ip {TABLE} {SPOOFING_INTERFACES} {{ type ifname; size 1024; flags dynamic,timeout; timeout 1m; }}
add chain ip {TABLE} forged
add rule ip {TABLE} forged update @{SPOOFING_INTERFACES} {{ iifname }}
add chain ip {TABLE} check-source {{ type filter hook prerouting priority -310; policy accept; }}
"
    );
    if pods.is_ipv6() {
        script += &format!("{rule} ip saddr {{ ::, fe80::/10 }} accept\n");
    }
    script += &format!("{rule} iifgroup {POD_DEVICE_GROUP} {is_spoofed} jump forged\n");
    if spoofing == SpoofingPolicy::Drop {
        script += &format!(
            r#"add rule ip {TABLE} forged drop
{rule} iifgroup != {POD_DEVICE_GROUP} ip saddr {pods} iifname != {{ "lo", "{OVERLAY_DEVICE}", "{first}", "{second}" }} {is_spoofed} drop
"#
        );
    }
    for_family(Family::of(pods.ip()), script)
}

/// Returns the rules that admit only nodes to the overlay, to be added to the Service table.
///
/// Pods and Service clients could acquire a node's address through masquerading, so their overlay packets are also
/// dropped when forwarded. Matching on the VXLAN network identifier (24 bits at offset 4 of the header) leaves other
/// VXLAN networks on the same port unaffected.
pub fn overlay_checks(pods: IpNetwork) -> String {
    let [first, second] = DEVICES;
    let overlay = format!("udp dport {OVERLAY_PORT} @th,96,24 {OVERLAY_ID}");
    let script = format!(
        r#"add chain ip {TABLE} overlay-sender
add rule ip {TABLE} overlay-sender ip saddr != @nodes drop
add rule ip {TABLE} overlay-sender iifgroup {POD_DEVICE_GROUP} drop
add rule ip {TABLE} overlay-sender iifname "{OVERLAY_DEVICE}" drop
add rule ip {TABLE} overlay-sender ct status dnat drop
add rule ip {TABLE} overlay-sender ip saddr {pods} iifname != {{ "{first}", "{second}" }} fib saddr . iif oif missing drop
add chain ip {TABLE} overlay-input {{ type filter hook input priority -310; policy accept; }}
add rule ip {TABLE} overlay-input {overlay} jump overlay-sender
add chain ip {TABLE} overlay-receiver
add rule ip {TABLE} overlay-receiver ip daddr @nodes drop
add rule ip {TABLE} overlay-receiver ip daddr != {pods} drop
add chain ip {TABLE} overlay-forward {{ type filter hook forward priority -310; policy accept; }}
add rule ip {TABLE} overlay-forward {overlay} iifgroup {POD_DEVICE_GROUP} jump overlay-receiver
add rule ip {TABLE} overlay-forward {overlay} iifname "{OVERLAY_DEVICE}" jump overlay-receiver
add rule ip {TABLE} overlay-forward {overlay} ct status dnat jump overlay-receiver
"#
    );
    for_family(Family::of(pods.ip()), script)
}

/// Returns the rule that drops new connections of the pods in [`over_share`] before the kernel stores a conntrack entry
/// for them. Some DNS queries still pass.
pub fn connection_limit(family: Family) -> String {
    let script = format!(
        "add set ip {TABLE} {OVER_SHARE} {{ type ipv4_addr; }}
add chain ip {TABLE} connection-limit {{ type filter hook prerouting priority -190; policy accept; }}
add rule ip {TABLE} connection-limit ct state new ip saddr @{OVER_SHARE} udp dport 53 limit rate 100/second burst 100 packets accept
add rule ip {TABLE} connection-limit ct state new ip saddr @{OVER_SHARE} drop
"
    );
    for_family(family, script)
}

/// Returns the rules that rate-limit each pod's UDP queries, because all pods share the DNS server's receive buffer.
///
/// The node's own processes are exempt. So are new clients while the set is full, which is better than blocking them.
pub fn dns_limit(family: Family) -> String {
    let Endpoint { address, port } = listen(family);
    let limit = format!("limit rate over {DNS_RATE}/second burst {DNS_BURST} packets");
    let script = format!(
        r#"add set ip {TABLE} {DNS_CLIENTS} {{ type ipv4_addr; size 4096; flags dynamic,timeout; timeout 10s; }}
add chain ip {TABLE} dns-share
add rule ip {TABLE} dns-share udp length > {MAX_DNS_DATAGRAM} drop
add rule ip {TABLE} dns-share update @{DNS_CLIENTS} {{ ip saddr {limit} }} drop
add chain ip {TABLE} dns-limit {{ type filter hook input priority -290; policy accept; }}
add rule ip {TABLE} dns-limit ip daddr {address} udp dport {port} iifname != "lo" jump dns-share
"#
    );
    for_family(family, script)
}

/// Returns the script that limits exactly those of `pods` that are of this family.
pub fn over_share(family: Family, pods: &BTreeSet<IpAddr>) -> String {
    let pods = pods.iter().filter(|pod| Family::of(**pod) == family);
    let elements: String = pods.map(|pod| format!("add element ip {TABLE} {OVER_SHARE} {{ {pod} }}\n")).collect();
    for_family(family, format!("flush set ip {TABLE} {OVER_SHARE}\n{elements}"))
}

/// Returns a policy table that blocks all new connections to and from pods, for a node that has lost its
/// NetworkPolicies and cannot fetch them.
pub fn deny_all_policies(pods: IpNetwork) -> String {
    let table = policy::TABLE;
    let script = format!(
        "table ip {table} {{
	chain closed {{
		type filter hook forward priority 10; policy accept;
		ct state established,related accept
		ip saddr {pods} drop
		ip daddr {pods} drop
	}}
}}
"
    );
    for_family(Family::of(pods.ip()), script)
}
