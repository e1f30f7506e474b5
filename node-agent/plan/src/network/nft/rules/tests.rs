//! Tests the nftables rules and map elements that Services produce.

use expect_test::{Expect, expect, expect_file};

use super::*;
use crate::network::nft::{Networks, NodeTopology, Services};
use crate::network::service::{EndpointsChange, Hint, HintTarget};

fn rules() -> ServiceTable {
    let networks =
        Networks { cluster: "10.42.0.0/16".parse().unwrap(), services: vec!["10.43.0.0/16".parse().unwrap()] };
    ServiceTable::new(NodeNetwork { networks, subnet: Some("10.42.1.0/24".parse().unwrap()), node: None })
}

/// Returns the IPv6 rules of the same node in a dual-stack cluster.
fn rules_v6() -> ServiceTable {
    let networks =
        Networks { cluster: "fd00:42::/56".parse().unwrap(), services: vec!["fd00:43::/112".parse().unwrap()] };
    ServiceTable::new(NodeNetwork { networks, subnet: Some("fd00:42:0:1::/64".parse().unwrap()), node: None })
}

fn name(name: &str) -> ServiceName {
    ServiceName { namespace: "default".into(), name: name.into() }
}

fn service(vip: &str, endpoints: &[&str]) -> Service {
    let endpoints = endpoints.iter().map(|address| Endpoint { address: address.parse().unwrap(), port: 8080 });
    let port =
        Port { name: "http".into(), protocol: Protocol::Tcp, port: 80, node_port: 0, endpoints: endpoints.collect() };
    Service { cluster_ip: Some(vip.parse().unwrap()), ports: vec![port], ..Service::default() }
}

fn check(rules: &mut ServiceTable, changed: &[(&str, Option<Service>)], expect: Expect) -> Transaction {
    let names: Vec<ServiceName> = changed.iter().map(|(text, _)| name(text)).collect();
    let changed = names.iter().zip(changed.iter().map(|(_, service)| service.as_ref()));
    let transaction = rules.update(changed);
    expect.assert_eq(&transaction.script());
    transaction
}

#[test]
fn service_adds_elements_and_shares_its_chain() {
    let mut rules = rules();
    let web = service("10.43.0.10", &["10.42.1.2", "10.42.2.2"]);
    check(
        &mut rules,
        &[("web", Some(web.clone()))],
        expect![[r#"
            add chain ip xebec vip-2
            add rule ip xebec vip-2 meta mark set numgen random mod 2 offset 0x78620000 dnat ip to ip daddr . meta l4proto . th dport . meta mark map @endpoints
            add element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000 : 10.42.1.2 . 8080, 10.43.0.10 . tcp . 80 . 0x78620001 : 10.42.2.2 . 8080 }
            add element ip xebec hairpin { 10.42.1.2 . 10.42.1.2 }
            add element ip xebec services { 10.43.0.10 . tcp . 80 : goto vip-2 }
        "#]],
    );
    check(
        &mut rules,
        &[("api", Some(service("10.43.0.11", &["10.42.2.3", "10.42.2.4"])))],
        expect![[r#"
            add element ip xebec endpoints { 10.43.0.11 . tcp . 80 . 0x78620000 : 10.42.2.3 . 8080, 10.43.0.11 . tcp . 80 . 0x78620001 : 10.42.2.4 . 8080 }
            add element ip xebec services { 10.43.0.11 . tcp . 80 : goto vip-2 }
        "#]],
    );
    check(&mut rules, &[("web", Some(web))], expect![""]);
}

#[test]
fn last_endpoint_fills_the_slot_of_a_removed_one() {
    let mut rules = rules();
    let names = ["10.42.2.2", "10.42.2.3", "10.42.2.4"];
    rules.update([(&name("web"), Some(&service("10.43.0.10", &names)))]);
    check(
        &mut rules,
        &[("web", Some(service("10.43.0.10", &["10.42.2.3", "10.42.2.4"])))],
        expect![[r#"
            add chain ip xebec vip-2
            add rule ip xebec vip-2 meta mark set numgen random mod 2 offset 0x78620000 dnat ip to ip daddr . meta l4proto . th dport . meta mark map @endpoints
            delete element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000, 10.43.0.10 . tcp . 80 . 0x78620002 }
            delete element ip xebec services { 10.43.0.10 . tcp . 80 }
            add element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000 : 10.42.2.4 . 8080 }
            add element ip xebec services { 10.43.0.10 . tcp . 80 : goto vip-2 }
        "#]],
    );
}

#[test]
fn incremental_update_matches_a_full_update() {
    let mut rules = rules();
    let web = service("10.43.0.10", &["10.42.2.2", "10.42.1.3", "10.42.2.4"]);
    rules.update([(&name("web"), Some(&web))]);
    let now = service("10.43.0.10", &["10.42.2.2", "10.42.1.5", "10.42.2.4"]);
    let touched = web.ports[0].endpoints.symmetric_difference(&now.ports[0].endpoints).copied().collect();
    let changed = ServiceDelta::Endpoints(BTreeMap::from([((Protocol::Tcp, 80), touched)]));
    let mut other = rules.clone();
    let transaction = rules.update_changed([(&name("web"), Some(&now), &changed)]);
    expect![[r#"
        delete element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000 }
        delete element ip xebec hairpin { 10.42.1.3 . 10.42.1.3 }
        add element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000 : 10.42.1.5 . 8080 }
        add element ip xebec hairpin { 10.42.1.5 . 10.42.1.5 }
    "#]]
    .assert_eq(&transaction.script());
    assert_eq!(other.update([(&name("web"), Some(&now))]), transaction);
    assert_eq!(other.full_script(), rules.full_script());
}

#[test]
fn service_without_endpoints_leaves_only_a_rejected_node_port() {
    let mut rules = rules();
    let mut web = service("10.43.0.10", &["10.42.1.2"]);
    web.ports[0].node_port = 30080;
    rules.update([(&name("web"), Some(&web))]);
    web.ports[0].endpoints.clear();
    check(
        &mut rules,
        &[("web", Some(web))],
        expect![[r#"
            delete element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000 }
            delete element ip xebec hairpin { 10.42.1.2 . 10.42.1.2 }
            delete element ip xebec node-endpoints { tcp . 30080 . 0x78620000 }
            delete element ip xebec node-ports { tcp . 30080 }
            delete element ip xebec services { 10.43.0.10 . tcp . 80 }
            add element ip xebec rejected-ports { tcp . 30080 }
        "#]],
    );
    check(
        &mut rules,
        &[("web", None)],
        expect![[r#"
            delete element ip xebec rejected-ports { tcp . 30080 }
        "#]],
    );
    assert_eq!(rules.names().count(), 0);
}

#[test]
fn session_affinity_uses_separate_chains() {
    let mut rules = rules();
    let mut web = service("10.43.0.10", &["10.42.2.2", "10.42.2.3"]);
    web.affinity_seconds = 10_800;
    check(
        &mut rules,
        &[("web", Some(web))],
        expect![[r#"
            add chain ip xebec vip-2-sticky-10800
            add rule ip xebec vip-2-sticky-10800 meta mark set 0
            add rule ip xebec vip-2-sticky-10800 meta mark set ip saddr . ip daddr . meta l4proto . th dport map @affinity
            add rule ip xebec vip-2-sticky-10800 meta mark & 0xffff0000 == 0x78620000 update @affinity { ip saddr . ip daddr . meta l4proto . th dport timeout 10800s : meta mark } dnat ip to ip daddr . meta l4proto . th dport . meta mark map @endpoints
            add rule ip xebec vip-2-sticky-10800 delete @affinity { ip saddr . ip daddr . meta l4proto . th dport : meta mark } meta mark set numgen random mod 2 offset 0x78620000 meta mark set ip daddr . meta l4proto . th dport . meta mark map @choices
            add rule ip xebec vip-2-sticky-10800 update @affinity { ip saddr . ip daddr . meta l4proto . th dport timeout 10800s : meta mark }
            add rule ip xebec vip-2-sticky-10800 dnat ip to ip daddr . meta l4proto . th dport . meta mark map @endpoints
            add element ip xebec choices { 10.43.0.10 . tcp . 80 . 0x78620000 : 0x78620000, 10.43.0.10 . tcp . 80 . 0x78620001 : 0x78620001 }
            add element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000 : 10.42.2.2 . 8080, 10.43.0.10 . tcp . 80 . 0x78620001 : 10.42.2.3 . 8080 }
            add element ip xebec services { 10.43.0.10 . tcp . 80 : goto vip-2-sticky-10800 }
        "#]],
    );
}

#[test]
fn session_affinity_survives_removal_of_another_endpoint() {
    let (mut rules, name) = (rules(), name("web"));
    let mut web = Service { affinity_seconds: 600, ..service("10.43.0.10", &["10.42.2.2", "10.42.2.3", "10.42.2.4"]) };
    web.ports[0].node_port = 30080;
    rules.update([(&name, Some(&web))]);
    let removed = web.ports[0].endpoints.pop_first().unwrap();
    let changed = ServiceDelta::Endpoints(BTreeMap::from([((Protocol::Tcp, 80), BTreeSet::from([removed]))]));
    let mut other = rules.clone();
    let transaction = rules.update_changed([(&name, Some(&web), &changed)]);
    let script = transaction.script();
    let elements = script.lines().filter(|line| line.contains(" element ") && !line.contains("goto"));
    expect![[r#"
        delete element ip xebec choices { 10.43.0.10 . tcp . 80 . 0x78620000, 10.43.0.10 . tcp . 80 . 0x78620002 }
        delete element ip xebec endpoints { 10.43.0.10 . tcp . 80 . 0x78620000 }
        delete element ip xebec node-choices { tcp . 30080 . 0x78620000, tcp . 30080 . 0x78620002 }
        delete element ip xebec node-endpoints { tcp . 30080 . 0x78620000 }
        delete element ip xebec node-ports { tcp . 30080 }
        delete element ip xebec services { 10.43.0.10 . tcp . 80 }
        add element ip xebec choices { 10.43.0.10 . tcp . 80 . 0x78620000 : 0x78620002 }
        add element ip xebec node-choices { tcp . 30080 . 0x78620000 : 0x78620002 }"#]]
    .assert_eq(&elements.collect::<Vec<_>>().join("\n"));
    assert_eq!(other.update([(&name, Some(&web))]), transaction);
}

#[test]
fn an_address_that_moves_between_services_in_one_transaction_is_left_alone() {
    let mut rules = rules();
    let web = service("10.43.0.10", &["10.42.1.2"]);
    rules.update([(&name("old"), Some(&web))]);
    check(&mut rules, &[("old", None), ("new", Some(web))], expect![""]);
}

#[test]
fn removed_udp_endpoints_are_reported_as_stale() {
    let mut rules = rules();
    let mut dns = service("10.43.0.10", &["10.42.2.2", "10.42.2.3"]);
    dns.ports[0].protocol = Protocol::Udp;
    rules.update([(&name("dns"), Some(&dns))]);
    let removed = dns.ports[0].endpoints.pop_first().unwrap();
    let transaction = rules.update([(&name("dns"), Some(&dns))]);
    assert_eq!(transaction.stale_udp, BTreeSet::from([StaleUdpTarget { endpoint: removed }]));
}

#[test]
fn terminating_endpoints_are_used_if_none_is_ready() {
    let mut rules = rules();
    let mut web = Service { external_local: true, ..service("10.43.0.10", &["10.42.2.2"]) };
    web.external = BTreeSet::from(["203.0.113.1".parse().unwrap()]);
    let terminating = Endpoint { address: "10.42.1.2".parse().unwrap(), port: 8080 };
    web.leaving = BTreeMap::from([((Protocol::Tcp, 80), BTreeSet::from([terminating]))]);
    let mut is_routed = |web: &Service| {
        let script = rules.update([(&name("web"), Some(web))]).script();
        ["0x78620000", "0x78630000"].map(|first| script.contains(&format!("{first} : 10.42.1.2 . 8080")))
    };
    assert_eq!(is_routed(&web), [false, true], "only external traffic is limited to the local, terminating endpoint");
    web.ports[0].endpoints.clear();
    assert_eq!(is_routed(&web), [true, false], "the external path is unchanged");
}

/// Returns the Services as seen by a node in zone `z1`.
fn services(entries: impl IntoIterator<Item = (ServiceName, Service)>) -> Services {
    let mut services = Services::default();
    services.set_topology(NodeTopology { node: "n1".into(), zone: "z1".into() });
    entries.into_iter().for_each(|(name, service)| services.set(name, service));
    services
}

/// Hints the Service's endpoints alternately for zones `z1` and `z2`.
fn hinted(service: Service) -> Service {
    let zones = ["z1", "z2"].map(|zone| HintTarget::Zone(zone.into())).into_iter().cycle();
    let endpoints = service.ports[0].endpoints.iter();
    let hints = endpoints.zip(zones).map(|(endpoint, audience)| Hint { address: endpoint.address, audience }).collect();
    Service { hints, ..service }
}

#[test]
fn hinted_endpoints_precede_ready_ones_which_precede_terminating_ones() {
    let (near, far, mut rules) = ("10.42.1.2", "10.42.2.2", rules());
    let endpoints = |addresses: &[&str]| service("10.43.0.10", addresses).ports.remove(0).endpoints;
    let mut services = services([(name("web"), hinted(service("10.43.0.10", &[near, far])))]);
    let mut routed_endpoints = |services: &mut Services| -> BTreeSet<Endpoint> {
        let changed = services.take_changed();
        rules.update_changed(changed.iter().map(|(name, changed)| (name, services.all().get(name), changed)));
        rules.programmed().flat_map(|programmed| programmed.slots.values()).flat_map(EndpointSlots::iter).collect()
    };
    assert_eq!(routed_endpoints(&mut services), endpoints(&[near]));
    for (terminates, expect) in [(near, &[far][..]), (far, &[near, far][..])] {
        let change = |added: &[&str], removed: &[&str]| {
            let (added, removed) = (endpoints(added), endpoints(removed));
            EndpointsChange { port: "http".into(), protocol: Protocol::Tcp, added, removed }
        };
        assert!(services.change_endpoints(&name("web"), &change(&[], &[terminates])));
        assert!(services.change_terminating(&name("web"), &change(&[terminates], &[])));
        assert_eq!(routed_endpoints(&mut services), endpoints(expect));
    }
}

#[test]
fn udp_flows_are_flushed_when_a_port_gets_its_first_endpoint() {
    let (mut rules, node) = (rules(), IpAddr::from([192, 0, 2, 1]));
    let node_network = NodeNetwork { node: Some(node), ..rules.node_network().clone() };
    let mut log = service("10.43.0.10", &[]);
    log.ports[0].protocol = Protocol::Udp;
    log.external.insert(node);
    let mut stale_frontends = |endpoints: &[&str]| {
        log.ports[0].endpoints = service("10.43.0.10", endpoints).ports.remove(0).endpoints;
        rules.update([(&name("log"), Some(&log))]).newly_forwarded_udp(&node_network)
    };
    assert_eq!(stale_frontends(&[]), BTreeSet::new());
    let first = stale_frontends(&["10.42.1.2"]);
    assert_eq!(first, BTreeSet::from([StaleUdpTarget { endpoint: Endpoint { address: node, port: 80 } }]));
    assert_eq!(stale_frontends(&["10.42.1.2", "10.42.1.3"]), BTreeSet::new(), "the port already had an endpoint");
}

#[test]
fn full_script_includes_chains_and_elements() {
    let mut rules = rules();
    rules.update([(&name("web"), Some(&service("10.43.0.10", &["10.42.1.2"])))]);
    let full_script = rules.full_script();
    assert!(full_script.starts_with("table ip xebec\ndelete table ip xebec\ntable ip xebec {\n"));
    for part in ["add chain ip xebec vip-1\n", "services { 10.43.0.10", "hairpin { 10.42.1.2", "endpoints { 10.43.0.10"]
    {
        assert!(full_script.contains(part), "{part}");
    }
}

#[test]
fn host_ports_are_forwarded_to_pods() {
    let mut rules = rules();
    rules.update([(&name("web"), Some(&service("10.43.0.10", &["10.42.1.2"])))]);
    let to = Endpoint { address: "10.42.1.2".parse().unwrap(), port: 8080 };
    let web = HostPort { address: None, protocol: Protocol::Tcp, port: 80, to };
    let names = HostPort { address: Some("192.0.2.1".parse().unwrap()), protocol: Protocol::Udp, port: 53, to };
    expect![[r#"
        add element ip xebec host-endpoints { 10.42.1.2 . tcp . 8080, 10.42.1.2 . udp . 8080 }
        add element ip xebec host-ports { tcp . 80 : 10.42.1.2 . 8080 }
        add element ip xebec host-ports-at { 192.0.2.1 . udp . 53 : 10.42.1.2 . 8080 }
    "#]]
    .assert_eq(&rules.update_host_ports(&BTreeSet::from([web, names])).script());
    assert!(rules.full_script().contains("host-ports { tcp . 80"));
    let removed = rules.update_host_ports(&BTreeSet::from([web]));
    assert_eq!(removed.stale_udp, BTreeSet::from([StaleUdpTarget { endpoint: to }]));
    rules.update([(&name("web"), None)]);
    expect![[r#"
        delete element ip xebec hairpin { 10.42.1.2 . 10.42.1.2 }
        delete element ip xebec host-endpoints { 10.42.1.2 . tcp . 8080 }
        delete element ip xebec host-ports { tcp . 80 }
    "#]]
    .assert_eq(&rules.update_host_ports(&BTreeSet::new()).script());
}

#[test]
fn node_addresses_are_added_and_removed() {
    let mut rules = rules();
    let nodes = |nodes: &[&str]| nodes.iter().map(|node| node.parse().unwrap()).collect::<BTreeSet<IpAddr>>();
    rules.update_nodes(&nodes(&["192.0.2.2", "192.0.2.3", "2001:db8::2"]));
    assert!(rules.full_script().ends_with("add element ip xebec nodes { 192.0.2.2, 192.0.2.3 }\n"));
    expect![[r#"
        delete element ip xebec nodes { 192.0.2.2 }
        add element ip xebec nodes { 192.0.2.4 }
    "#]]
    .assert_eq(&rules.update_nodes(&nodes(&["192.0.2.3", "192.0.2.4"])).script());
}

#[test]
fn service_of_another_proxy_has_no_rules() {
    let mut rules = rules();
    let web = service("10.43.0.10", &["10.42.1.2"]);
    let unmanaged = Service { left_to_others: true, ..web.clone() };
    check(&mut rules, &[("web", Some(unmanaged.clone()))], expect![""]);
    rules.update([(&name("web"), Some(&web))]);
    assert!(rules.full_script().contains("10.43.0.10"));
    rules.update([(&name("web"), Some(&unmanaged))]);
    assert!(!rules.full_script().contains("10.43.0.10"));
}

#[test]
fn external_ips_in_loopback_or_cluster_ranges_are_ignored() {
    let mut rules = rules();
    let requested = ["127.0.0.1", "10.42.1.9", "10.43.0.99", "203.0.113.1"].map(|address| address.parse().unwrap());
    let web = Service { external: BTreeSet::from(requested), ..service("10.43.0.10", &["10.42.2.2"]) };
    rules.update([(&name("web"), Some(&web))]);
    let full_script = rules.full_script();
    let is_routed = |address: IpAddr| full_script.contains(&format!("{address} . tcp . 80 : goto vip-1"));
    assert_eq!(requested.map(is_routed), [false, false, false, true]);
}

/// IPv4-only clusters have only the first table; dual-stack clusters also have its IPv6 equivalent. `web` has an
/// endpoint hinted for this zone, and all endpoints of `api` are terminating.
#[test]
fn full_script_of_each_family_matches_the_golden_file() {
    let (cluster_ip, cluster_ip_v6) = ("10.43.0.11".parse().ok(), "fd00:43::11".parse().ok());
    let mut api = Service { cluster_ip, cluster_ip_v6, ..dual_stack_service() };
    api.leaving = BTreeMap::from([((Protocol::Tcp, 80), std::mem::take(&mut api.ports[0].endpoints))]);
    let mut services = services([(name("api"), api), (name("web"), hinted(dual_stack_service()))]);
    services.take_changed();
    let render = |mut rules: ServiceTable| {
        rules.update(services.all().iter().map(|(name, service)| (name, Some(service))));
        rules.full_script()
    };
    expect_file!["ipv4.nft"].assert_eq(&render(rules()));
    expect_file!["ipv6.nft"].assert_eq(&render(rules_v6()));
}

/// Returns a dual-stack Service with an endpoint of each family on two nodes.
fn dual_stack_service() -> Service {
    let endpoints = ["10.42.1.2", "10.42.2.2", "fd00:42:0:1::a2a:102", "fd00:42:0:2::a2a:202"];
    Service { cluster_ip_v6: Some("fd00:43::10".parse().unwrap()), ..service("10.43.0.10", &endpoints) }
}

#[test]
fn each_family_uses_only_its_own_addresses() {
    let mut both = dual_stack_service();
    both.external = BTreeSet::from(["203.0.113.1", "2001:db8::7"].map(|address| address.parse().unwrap()));
    let mut ipv4_only = service("10.43.0.10", &["10.42.1.2", "10.42.2.2"]);
    ipv4_only.external = BTreeSet::from(["203.0.113.1".parse().unwrap()]);
    assert_eq!(rules().update([(&name("web"), Some(&both))]), rules().update([(&name("web"), Some(&ipv4_only))]));
    check(
        &mut rules_v6(),
        &[("web", Some(both)), ("api", Some(ipv4_only))],
        expect![[r#"
            add chain ip6 xebec vip-2
            add rule ip6 xebec vip-2 meta mark set numgen random mod 2 offset 0x78620000 dnat ip6 to ip6 daddr . meta l4proto . th dport . meta mark map @endpoints
            add element ip6 xebec endpoints { 2001:db8::7 . tcp . 80 . 0x78620000 : fd00:42:0:1::a2a:102 . 8080, 2001:db8::7 . tcp . 80 . 0x78620001 : fd00:42:0:2::a2a:202 . 8080, fd00:43::10 . tcp . 80 . 0x78620000 : fd00:42:0:1::a2a:102 . 8080, fd00:43::10 . tcp . 80 . 0x78620001 : fd00:42:0:2::a2a:202 . 8080 }
            add element ip6 xebec hairpin { fd00:42:0:1::a2a:102 . fd00:42:0:1::a2a:102 }
            add element ip6 xebec services { 2001:db8::7 . tcp . 80 : goto vip-2, fd00:43::10 . tcp . 80 : goto vip-2 }
        "#]],
    );
}

#[test]
fn endpoint_of_one_family_does_not_affect_the_other() {
    let (mut web, mut rules) = (dual_stack_service(), rules());
    rules.update([(&name("web"), Some(&web))]);
    let added = Endpoint { address: "fd00:42:0:3::a2a:302".parse().unwrap(), port: 8080 };
    web.ports[0].endpoints.insert(added);
    let changed = ServiceDelta::Endpoints(BTreeMap::from([((Protocol::Tcp, 80), BTreeSet::from([added]))]));
    assert!(rules.update_changed([(&name("web"), Some(&web), &changed)]).is_empty());
}

#[test]
fn source_ranges_of_one_family_block_all_clients_of_the_other() {
    let mut web = dual_stack_service();
    let address = "2001:db8::7".parse().unwrap();
    (web.external, web.balancer) = (BTreeSet::from([address]), BTreeSet::from([address]));
    web.sources = vec![AddressRange { first: "192.0.2.0".parse().unwrap(), last: "192.0.2.9".parse().unwrap() }];
    let script = rules_v6().update([(&name("web"), Some(&web))]).script();
    assert!(
        script.contains("guarded { 2001:db8::7 . tcp . 80 }") && !script.contains("add element ip6 xebec tcp-sources "),
        "{script}"
    );
}

#[test]
fn ipv6_session_affinity_is_keyed_by_hash() {
    let mut web = dual_stack_service();
    web.affinity_seconds = 600;
    let script = rules_v6().update([(&name("web"), Some(&web))]).script();
    let rules = script.lines().filter_map(|line| line.strip_prefix("add rule ip6 xebec vip-2-sticky-600 "));
    expect![[r#"
        meta mark set jhash ip6 saddr . ip6 daddr . meta l4proto . th dport mod 0xffffffff seed 0x78620000
        meta mark set meta mark map @affinity
        meta mark & 0xffff0000 == 0x78620000 update @affinity { jhash ip6 saddr . ip6 daddr . meta l4proto . th dport mod 0xffffffff seed 0x78620000 timeout 600s : meta mark } dnat ip6 to ip6 daddr . meta l4proto . th dport . meta mark map @endpoints
        delete @affinity { jhash ip6 saddr . ip6 daddr . meta l4proto . th dport mod 0xffffffff seed 0x78620000 : meta mark } meta mark set numgen random mod 2 offset 0x78620000 meta mark set ip6 daddr . meta l4proto . th dport . meta mark map @choices
        update @affinity { jhash ip6 saddr . ip6 daddr . meta l4proto . th dport mod 0xffffffff seed 0x78620000 timeout 600s : meta mark }
        dnat ip6 to ip6 daddr . meta l4proto . th dport . meta mark map @endpoints"#]]
    .assert_eq(&rules.collect::<Vec<_>>().join("\n"));
}
