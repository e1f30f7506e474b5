//! Tests the nftables rules that policies produce.

use expect_test::{Expect, expect, expect_file};

use super::*;
use crate::network::addresses::AddressRange;
use crate::network::policy::{Peers, PortName, PortRange, RuleAction, TABLE};
use crate::network::routes::host_device;
use crate::network::service::Protocol::{Tcp, Udp};

fn name(name: &str) -> PolicyName {
    PolicyName { namespace: "shop".into(), name: name.into() }
}

fn pod(uid: &str) -> PolicyPod {
    PolicyPod { uid: uid.into(), ports: BTreeSet::from([(web(), 8080)]) }
}

fn web() -> PortName {
    PortName { protocol: Tcp, name: "web".into() }
}

fn peers(addresses: &[&str]) -> Option<Peers> {
    let addresses = addresses.iter().map(|address| address.parse().unwrap()).collect();
    Some(Peers { addresses, ..Peers::default() })
}

fn port(port: u16) -> Option<Ports> {
    let ranges = vec![PortRange { protocol: Tcp, first: port, last: port }];
    Some(Ports { ranges, ..Ports::default() })
}

fn accept(peers: Option<Peers>, ports: Option<Ports>) -> PolicyRule {
    PolicyRule { action: RuleAction::Accept, peers, ports }
}

fn ingress(pods: &[&str], rule: PolicyRule) -> Policy {
    Policy { pods: pods.iter().map(|uid| pod(uid)).collect(), ingress: Some(vec![rule]), ..Policy::default() }
}

/// Checks the pending changes, with the generated interface names replaced by pod UIDs for readability.
fn check(rules: &mut PolicyRules, expect: Expect) {
    let mut script = rules.take_changes().replace(&format!(" ip {TABLE}"), "");
    for uid in ["a", "b", "c"] {
        script = script.replace(&format!("\"{}\"", host_device(uid)), uid);
    }
    expect.assert_eq(&script);
}

#[test]
fn pods_with_the_same_policies_share_a_chain_and_peers_are_elements() {
    let mut rules = PolicyRules::new(Family::V4);
    rules.set(name("web"), ingress(&["a", "b"], accept(peers(&["10.42.2.1"]), port(80))));
    check(
        &mut rules,
        expect![[r#"
            add set in-1-0 { type ipv4_addr; }
            add chain in-1
            add chain to-2
            add element in-1-0 { 10.42.2.1 }
            add element receivers { a : goto to-2, b : goto to-2 }
            add element themselves { a . a, b . b }
            add rule in-1 ip saddr @in-1-0 tcp dport { 80 } accept
            add rule to-2 iifname . oifname @themselves accept
            add rule to-2 jump in-1
            add rule to-2 goto refuse
        "#]],
    );
    let (address, other) = ("10.42.2.2".parse().unwrap(), "10.42.2.1".parse().unwrap());
    let change = PeersChange { added: vec![address], removed: vec![other], ..PeersChange::default() };
    assert!(rules.change_peers(&name("web"), (Direction::Ingress, 0), &change));
    check(
        &mut rules,
        expect![[r#"
            delete element in-1-0 { 10.42.2.1 }
            add element in-1-0 { 10.42.2.2 }
        "#]],
    );
    assert!(rules.change_pods(&name("web"), vec![pod("c")], &BTreeSet::from(["a".to_owned()])));
    rules.set(name("web"), ingress(&["b", "c"], accept(peers(&["10.42.2.2"]), port(80))));
    check(&mut rules, expect_pods_changed());
    rules.remove(&name("web"));
    check(
        &mut rules,
        expect![[r#"
            delete element receivers { c, b }
            delete element themselves { c . c, b . b }
            flush chain in-1
            flush chain to-2
            delete chain in-1
            delete chain to-2
            delete set in-1-0
        "#]],
    );
    assert!(rules.pods.is_empty() && rules.classes.is_empty() && rules.known.is_empty());
}

/// The changes from `change_pods` only. Setting an identical policy afterwards adds none.
fn expect_pods_changed() -> Expect {
    expect![[r#"
        delete element receivers { a }
        add element receivers { c : goto to-2 }
        delete element themselves { a . a }
        add element themselves { c . c }
    "#]]
}

#[test]
fn named_ports_resolve_on_the_destination_pod() {
    let mut rules = PolicyRules::new(Family::V4);
    let ports = Some(Ports { names: BTreeSet::from([web()]), ..Ports::default() });
    let egress_rule = accept(peers(&[]), ports.clone());
    let policy = Policy { egress: Some(vec![egress_rule]), ..ingress(&["a"], accept(None, ports)) };
    rules.set(name("web"), policy);
    let peer_port = PeerPort { address: "10.42.2.1".parse().unwrap(), protocol: Tcp, port: 9090 };
    let change = PeersChange { ports_added: vec![peer_port], ..PeersChange::default() };
    assert!(rules.change_peers(&name("web"), (Direction::Egress, 0), &change));
    check(
        &mut rules,
        expect![[r#"
            add set in-1-0-ports { type ifname . inet_proto . inet_service; }
            add set out-1-0 { type ipv4_addr; }
            add set out-1-0-ports { type ipv4_addr . inet_proto . inet_service; }
            add chain from-3
            add chain in-1
            add chain out-1
            add chain to-2
            add element in-1-0-ports { a . tcp . 8080 }
            add element out-1-0-ports { 10.42.2.1 . tcp . 9090 }
            add element receivers { a : goto to-2 }
            add element senders { a : goto from-3 }
            add element themselves { a . a }
            add rule from-3 iifname . oifname @themselves accept
            add rule from-3 jump out-1
            add rule from-3 goto refuse
            add rule in-1 oifname . meta l4proto . th dport @in-1-0-ports accept
            add rule out-1 ip daddr . meta l4proto . th dport @out-1-0-ports accept
            add rule to-2 iifname . oifname @themselves accept
            add rule to-2 jump in-1
            add rule to-2 goto refuse
        "#]],
    );
}

#[test]
fn admin_policy_rules_are_inlined_in_the_tier_chain() {
    let mut rules = PolicyRules::new(Family::V4);
    let deny = PolicyRule { action: RuleAction::Deny, ..accept(peers(&["10.42.2.1"]), port(80)) };
    let pass = PolicyRule { action: RuleAction::Pass, ..accept(None, None) };
    let guard = Policy { tier: Tier::Admin(5), ..ingress(&["a"], deny) };
    let guard = Policy { ingress: guard.ingress.map(|rules| [rules, vec![pass]].concat()), ..guard };
    let name = PolicyName { namespace: String::new(), name: "guard".into() };
    rules.set(name.clone(), guard);
    check(
        &mut rules,
        expect![[r#"
            add set in-1-0 { type ipv4_addr; }
            add chain to-2
            add chain to-2-admin
            add element in-1-0 { 10.42.2.1 }
            add element receivers { a : goto to-2 }
            add element themselves { a . a }
            add rule to-2 jump to-2-admin
            add rule to-2-admin ip saddr @in-1-0 tcp dport { 80 } goto refuse
            add rule to-2-admin return
        "#]],
    );
    rules.remove(&name);
    check(
        &mut rules,
        expect![[r#"
            delete element receivers { a }
            delete element themselves { a . a }
            flush chain to-2
            flush chain to-2-admin
            delete chain to-2
            delete chain to-2-admin
            delete set in-1-0
        "#]],
    );
    assert!(rules.pods.is_empty() && rules.classes.is_empty() && rules.lines.is_empty());
}

#[test]
fn deleted_pod_stays_isolated_until_it_is_forgotten() {
    let mut rules = PolicyRules::new(Family::V4);
    rules.set(name("web"), ingress(&["a"], accept(None, None)));
    rules.close("free");
    rules.take_changes();
    rules.close("a");
    rules.remove(&name("web"));
    check(
        &mut rules,
        expect![[r#"
            add chain to-4
            delete element receivers { a }
            add element receivers { a : goto to-4 }
            add rule to-4 iifname . oifname @themselves accept
            add rule to-4 goto refuse
            flush chain in-1
            flush chain to-2
            delete chain in-1
            delete chain to-2
        "#]],
    );
    rules.forget_closed(|_| true);
    assert_eq!(rules.take_changes(), "");
    rules.forget_closed(|_| false);
    assert!(rules.pods.is_empty() && rules.classes.is_empty() && rules.closed.is_empty());
}

#[test]
fn reopened_pod_follows_its_policies_again() {
    let mut rules = PolicyRules::new(Family::V4);
    let web = || ingress(&["a"], accept(None, None));
    rules.set(name("web"), web());
    rules.close("a");
    rules.remove(&name("web"));
    rules.set(name("web"), web());
    let is_closed = |rules: &PolicyRules| rules.pods[&("a".to_owned(), Direction::Ingress)].contains(&DENY_ALL);
    assert!(is_closed(&rules));
    rules.open("a");
    assert!(!is_closed(&rules) && rules.closed.is_empty());
}

#[test]
fn ip_blocks_and_cluster_dns_get_separate_rules() {
    let mut rules = PolicyRules::new(Family::V4);
    let ranges = vec![AddressRange { first: "10.0.0.0".parse().unwrap(), last: "10.0.0.9".parse().unwrap() }];
    let peers = Some(Peers { ranges, cluster_dns: true, ..Peers::default() });
    rules.set(name("out"), Policy { egress: Some(vec![accept(peers, None)]), ..Policy::default() });
    let script = rules.full_script(&["10.43.0.0/16".parse().unwrap()]);
    assert!(script.starts_with("table ip xebec-policy\ndelete table ip xebec-policy\ntable ip xebec-policy {\n"));
    for line in
        ["ip daddr @out-1-0 accept", "ip daddr { 10.0.0.0-10.0.0.9 } accept", "ip daddr @service-addresses accept"]
    {
        assert!(script.contains(&format!("add rule ip xebec-policy out-1 {line}\n")), "{script}");
    }
    assert_eq!(rules.take_changes(), "");
    assert!(script == rules.full_script(&["10.43.0.0/16".parse().unwrap()]));
}

/// DNS pods would declare these port names, but the node-local server has no pods.
#[test]
fn named_dns_ports_match_cluster_dns() {
    let dns = BTreeSet::from([PortName { protocol: Udp, name: "dns".into() }, web()]);
    let ports = Some(Ports { names: dns, ..Ports::default() });
    let dns_peers = |cluster_dns| Some(Peers { cluster_dns, ..Peers::default() });
    for (peers, expect) in [(None, true), (dns_peers(true), true), (dns_peers(false), false)] {
        let mut rules = PolicyRules::new(Family::V4);
        let egress = Some(vec![accept(peers, ports.clone())]);
        rules.set(name("out"), Policy { egress, ..Policy::default() });
        let script = rules.take_changes();
        let line = "out-1 ip daddr @service-addresses udp dport 53 accept\n";
        assert_eq!((script.contains(line), script.matches("dport 53").count()), (expect, usize::from(expect)));
    }
}

#[test]
fn changes_to_missing_policies_or_rules_are_rejected() {
    let mut rules = PolicyRules::new(Family::V4);
    let change = PeersChange { added: vec!["10.42.2.1".parse().unwrap()], ..PeersChange::default() };
    let port = PeerPort { address: "10.42.2.1".parse().unwrap(), protocol: Tcp, port: 9090 };
    let ports = PeersChange { ports_added: vec![port], ..PeersChange::default() };
    assert!(!rules.change_pods(&name("web"), vec![pod("a")], &BTreeSet::new()));
    assert!(!rules.change_peers(&name("web"), (Direction::Ingress, 0), &change));
    rules.set(name("web"), ingress(&["a"], accept(None, None)));
    rules.take_changes();
    for rule in [(Direction::Ingress, 0), (Direction::Ingress, 1), (Direction::Egress, 0)] {
        assert!(!rules.change_peers(&name("web"), rule, &change));
        assert!(!rules.change_peers(&name("web"), rule, &ports));
    }
    assert_eq!(rules.take_changes(), "");
}

#[test]
fn base_table_of_each_family_matches_the_golden_file() {
    let script = |family, services: &str| PolicyRules::new(family).full_script(&[services.parse().unwrap()]);
    expect_file!["ipv4.nft"].assert_eq(&script(Family::V4, "10.43.0.0/16"));
    expect_file!["ipv6.nft"].assert_eq(&script(Family::V6, "fd00:43::/112"));
}

/// A policy that lists only IPv4 addresses admits no IPv6 traffic.
#[test]
fn each_family_has_its_own_peers() {
    let policy = |addresses: &[&str], ranges: &[(&str, &str)]| {
        let range =
            |(first, last): &(&str, &str)| AddressRange { first: first.parse().unwrap(), last: last.parse().unwrap() };
        let ranges = ranges.iter().map(range).collect();
        let peers = Peers { ranges, ..peers(addresses).unwrap() };
        ingress(&["a"], accept(Some(peers), None))
    };
    let both = policy(&["10.42.2.1", "fd00::1"], &[("10.0.0.0", "10.0.0.9"), ("2001:db8::", "2001:db8::9")]);
    let addresses = |texts: [&str; 2]| texts.map(|address| address.parse::<IpAddr>().unwrap()).to_vec();
    let (added, removed) = (addresses(["10.42.2.2", "fd00::2"]), addresses(["10.42.2.1", "fd00::1"]));
    let change = PeersChange { added, removed, ..PeersChange::default() };
    let program = |family, policy| {
        let mut rules = PolicyRules::new(family);
        rules.set(name("web"), policy);
        let before = rules.take_changes();
        assert!(rules.change_peers(&name("web"), (Direction::Ingress, 0), &change));
        before + &rules.take_changes()
    };
    let ipv4_only = policy(&["10.42.2.1"], &[("10.0.0.0", "10.0.0.9")]);
    assert_eq!(program(Family::V4, both.clone()), program(Family::V4, ipv4_only));
    let script = program(Family::V6, both).replace(&format!(" ip6 {TABLE}"), "");
    expect![[r#"
        add set in-1-0 { type ipv6_addr; }
        add chain in-1
        add chain to-2
        add element in-1-0 { fd00::1 }
        add element receivers { a : goto to-2 }
        add element themselves { a . a }
        add rule in-1 ip6 saddr @in-1-0 accept
        add rule in-1 ip6 saddr { 2001:db8::-2001:db8::9 } accept
        add rule to-2 iifname . oifname @themselves accept
        add rule to-2 jump in-1
        add rule to-2 goto refuse
        delete element in-1-0 { fd00::1 }
        add element in-1-0 { fd00::2 }
    "#]]
    .assert_eq(&script.replace(&format!("\"{}\"", host_device("a")), "a"));
}

/// CNI plugins create the pod's interface, which other pods may share.
#[test]
fn cni_pod_is_identified_by_address() {
    let mut rules = PolicyRules::new(Family::V4);
    let pod_addresses = |addresses: &[(&str, &str)]| {
        let pod = |(uid, address): &(&str, &str)| ((*uid).to_owned(), address.parse::<IpAddr>().unwrap().into());
        addresses.iter().map(pod).collect::<BTreeMap<String, Addresses>>()
    };
    rules.set_addresses(&pod_addresses(&[]));
    let ports = Some(Ports { names: BTreeSet::from([web()]), ..Ports::default() });
    rules.set(name("web"), ingress(&["a"], accept(None, ports)));
    check(
        &mut rules,
        expect![[r#"
            add set in-1-0-ports { type ipv4_addr . inet_proto . inet_service; }
            add chain in-1
            add chain to-2
            add rule in-1 ip daddr . meta l4proto . th dport @in-1-0-ports accept
            add rule to-2 ip saddr . ip daddr @themselves accept
            add rule to-2 jump in-1
            add rule to-2 goto refuse
        "#]],
    );
    rules.set_addresses(&pod_addresses(&[("a", "10.42.1.7")]));
    check(
        &mut rules,
        expect![[r#"
            add element in-1-0-ports { 10.42.1.7 . tcp . 8080 }
            add element receivers { 10.42.1.7 : goto to-2 }
            add element themselves { 10.42.1.7 . 10.42.1.7 }
        "#]],
    );
    rules.set_addresses(&pod_addresses(&[("a", "10.42.1.8")]));
    rules.remove(&name("web"));
    assert!(!rules.take_changes().contains("10.42.1.8"));
    let script = rules.full_script(&["10.43.0.0/16".parse().unwrap()]);
    assert!(!script.contains("ifname"), "{script}");
}
