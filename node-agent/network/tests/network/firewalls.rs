//! Tests the agent beside firewalls that the real iptables has loaded.

use std::sync::Arc;

use crate::fixture::{Fixture, Node, Pod, eventually};

const MARK_RULE: &str = r#"-A INPUT -m mark --mark 0x78640000 -m comment --comment "xebec: node" -j ACCEPT"#;

/// Starts two nodes with a pod each, and a server on port 9000 of node 1.
pub(crate) fn start(fixture: &Arc<Fixture>) -> ([Node; 2], [Pod; 2]) {
    let nodes = [1, 2].map(|number| Node::start(fixture, number));
    for node in &nodes {
        node.sync_dual_stack(5, &[]);
    }
    nodes[0].serve("n1", 9000);
    let pods = [Pod::attach(&nodes[0], "a"), Pod::attach(&nodes[1], "b")];
    (nodes, pods)
}

pub(crate) fn assert_only_pod_traffic_passes([n1, n2]: &[Node; 2], [a, b]: &[Pod; 2]) {
    eventually(|| b.request(&a.endpoint()).is_ok() && b.request(&a.endpoint_v6()).is_ok());
    n2.request("192.0.2.1:9000").expect_err("the port is closed");
    assert_eq!(n1.blocked(), None);
}

/// iptables 1.8.7 reads the mark only from its own extension.
fn has_native_mark_match(fixture: &Fixture) -> bool {
    fixture.shell(1, "nft -j list chain ip filter INPUT").contains(r#""key": "mark""#)
}

#[test]
fn pods_pass_a_rejecting_firewall_that_is_saved_and_restored() {
    let Some(fixture) = Fixture::with_iptables("wa") else { return };
    fixture.shell(
        1,
        "iptables -A INPUT -m comment --comment last -j REJECT --reject-with icmp-host-prohibited
         iptables -A INPUT -p tcp --dport 80 -j ACCEPT
         iptables -A FORWARD -j REJECT; ip6tables -A FORWARD -j REJECT",
    );
    let (nodes, pods) = start(&fixture);
    assert_only_pod_traffic_passes(&nodes, &pods);
    let rules = fixture.shell(1, "iptables -S");
    assert!(rules.contains(MARK_RULE) && !has_native_mark_match(&fixture), "{rules}");

    fixture.shell(1, "iptables-save | iptables-restore");
    eventually(|| !has_native_mark_match(&fixture));
    assert_only_pod_traffic_passes(&nodes, &pods);
    assert_eq!(fixture.shell(1, "iptables -S"), rules, "restored rules are not added again");
}

#[test]
fn mark_rules_of_earlier_releases_are_repaired() {
    let Some(fixture) = Fixture::with_iptables("wb") else { return };
    fixture.shell(1, "iptables -P INPUT DROP; iptables -A INPUT -m comment --comment 'xebec: node' -j ACCEPT");
    fixture.load_rules(1, r#"add rule ip filter INPUT meta mark 0x78640000 counter accept comment "xebec: node""#);
    let (nodes, pods) = start(&fixture);
    nodes[0].expect_warning("FirewallWasOpen");
    assert_only_pod_traffic_passes(&nodes, &pods);
    assert!(!has_native_mark_match(&fixture));
}

#[test]
fn explicit_denial_through_a_shared_chain_still_applies() {
    let Some(fixture) = Fixture::with_iptables("wc") else { return };
    fixture.shell(
        1,
        "iptables -N DENY; iptables -A DENY -j LOG; iptables -A DENY -j REJECT; iptables -A INPUT -j DENY
         iptables -A FORWARD -s 10.42.2.2 -j DENY; iptables -A FORWARD -j DENY",
    );
    let (nodes, pods) = start(&fixture);
    assert_only_pod_traffic_passes(&nodes, &pods);
    Pod::attach(&nodes[1], "denied").request(&pods[0].endpoint()).expect_err("the administrator denies this pod");
}

#[test]
fn overlay_passes_the_zone_of_the_node_interface() {
    let Some(fixture) = Fixture::with_iptables("wd") else { return };
    fixture.shell(
        1,
        "iptables -N ZONE; iptables -A ZONE -p tcp --dport 22 -j ACCEPT; iptables -A ZONE -j REJECT
         iptables -A INPUT -i cable -g ZONE",
    );
    let (nodes, pods) = start(&fixture);
    assert_only_pod_traffic_passes(&nodes, &pods);
}
