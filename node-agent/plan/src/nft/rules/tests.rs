use expect_test::{Expect, expect, expect_file};

use super::*;
use crate::nft::{Audience, EndpointsChange, Hint, Networks, Services, Topology};

fn rules() -> Rules {
    let networks =
        Networks { cluster: "10.42.0.0/16".parse().unwrap(), services: vec!["10.43.0.0/16".parse().unwrap()] };
    Rules::new(NodeNetwork { networks, subnet: Some("10.42.1.0/24".parse().unwrap()), node: None })
}

/// The same node in a cluster that has IPv6 too.
fn rules_v6() -> Rules {
    let networks =
        Networks { cluster: "fd00:42::/56".parse().unwrap(), services: vec!["fd00:43::/112".parse().unwrap()] };
    Rules::new(NodeNetwork { networks, subnet: Some("fd00:42:0:1::/64".parse().unwrap()), node: None })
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

fn check(rules: &mut Rules, changed: &[(&str, Option<Service>)], expect: Expect) -> Transaction {
    let names: Vec<ServiceName> = changed.iter().map(|(text, _)| name(text)).collect();
    let changed = names.iter().zip(changed.iter().map(|(_, service)| service.as_ref()));
    let transaction = rules.update(changed);
    expect.assert_eq(&transaction.script());
    transaction
}

#[test]
fn a_service_is_elements_and_a_chain_that_is_made_once() {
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
fn an_endpoint_that_goes_leaves_its_place_to_the_last() {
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
fn a_changed_endpoint_is_programmed_as_the_whole_service_would_be() {
    let mut rules = rules();
    let web = service("10.43.0.10", &["10.42.2.2", "10.42.1.3", "10.42.2.4"]);
    rules.update([(&name("web"), Some(&web))]);
    let now = service("10.43.0.10", &["10.42.2.2", "10.42.1.5", "10.42.2.4"]);
    let touched = web.ports[0].endpoints.symmetric_difference(&now.ports[0].endpoints).copied().collect();
    let changed = Changed::Endpoints(BTreeMap::from([((Protocol::Tcp, 80), touched)]));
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
    assert_eq!(other.whole(), rules.whole());
}

#[test]
fn without_endpoints_nothing_is_left_but_the_rejected_node_port() {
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
fn affinity_has_chains_of_its_own() {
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
fn who_sticks_to_an_endpoint_stays_when_another_goes() {
    let (mut rules, name) = (rules(), name("web"));
    let mut web = Service { affinity_seconds: 600, ..service("10.43.0.10", &["10.42.2.2", "10.42.2.3", "10.42.2.4"]) };
    web.ports[0].node_port = 30080;
    rules.update([(&name, Some(&web))]);
    let gone = web.ports[0].endpoints.pop_first().unwrap();
    let changed = Changed::Endpoints(BTreeMap::from([((Protocol::Tcp, 80), BTreeSet::from([gone]))]));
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
fn udp_endpoints_that_go_are_named() {
    let mut rules = rules();
    let mut dns = service("10.43.0.10", &["10.42.2.2", "10.42.2.3"]);
    dns.ports[0].protocol = Protocol::Udp;
    rules.update([(&name("dns"), Some(&dns))]);
    let gone = dns.ports[0].endpoints.pop_first().unwrap();
    let transaction = rules.update([(&name("dns"), Some(&dns))]);
    assert_eq!(transaction.stale_udp, BTreeSet::from([Removed { endpoint: gone }]));
}

#[test]
fn who_finds_nobody_ready_is_led_to_who_is_leaving() {
    let mut rules = rules();
    let mut web = Service { external_local: true, ..service("10.43.0.10", &["10.42.2.2"]) };
    web.external = BTreeSet::from(["203.0.113.1".parse().unwrap()]);
    let leaving = Endpoint { address: "10.42.1.2".parse().unwrap(), port: 8080 };
    web.leaving = BTreeMap::from([((Protocol::Tcp, 80), BTreeSet::from([leaving]))]);
    let mut is_led = |web: &Service| {
        let script = rules.update([(&name("web"), Some(web))]).script();
        ["0x78620000", "0x78630000"].map(|first| script.contains(&format!("{first} : 10.42.1.2 . 8080")))
    };
    assert_eq!(is_led(&web), [false, true], "only from outside it is the only one here");
    web.ports[0].endpoints.clear();
    assert_eq!(is_led(&web), [true, false], "from outside nothing has changed");
}

/// As a node of zone `z1` has them.
fn services(all: impl IntoIterator<Item = (ServiceName, Service)>) -> Services {
    let mut services = Services::default();
    services.set_topology(Topology { node: "n1".into(), zone: "z1".into() });
    all.into_iter().for_each(|(name, service)| services.set(name, service));
    services
}

/// By turns its endpoints are for clients of the zones `z1` and `z2`.
fn hinted(service: Service) -> Service {
    let zones = ["z1", "z2"].map(|zone| Audience::Zone(zone.into())).into_iter().cycle();
    let endpoints = service.ports[0].endpoints.iter();
    let hints = endpoints.zip(zones).map(|(endpoint, audience)| Hint { address: endpoint.address, audience }).collect();
    Service { hints, ..service }
}

#[test]
fn who_is_near_comes_first_then_whoever_is_ready_then_who_is_leaving() {
    let (near, far, mut rules) = ("10.42.1.2", "10.42.2.2", rules());
    let endpoints = |addresses: &[&str]| service("10.43.0.10", addresses).ports.remove(0).endpoints;
    let mut services = services([(name("web"), hinted(service("10.43.0.10", &[near, far])))]);
    let mut led = |services: &mut Services| -> BTreeSet<Endpoint> {
        let changed = services.take_changed();
        rules.update_changed(changed.iter().map(|(name, changed)| (name, services.all().get(name), changed)));
        rules.programmed().flat_map(|programmed| programmed.slots.values()).flat_map(EndpointSlots::iter).collect()
    };
    assert_eq!(led(&mut services), endpoints(&[near]));
    for (leaves, expect) in [(near, &[far][..]), (far, &[near, far][..])] {
        let change = |added: &[&str], removed: &[&str]| {
            let (added, removed) = (endpoints(added), endpoints(removed));
            EndpointsChange { port: "http".into(), protocol: Protocol::Tcp, added, removed }
        };
        assert!(services.change_endpoints(&name("web"), &change(&[], &[leaves])));
        assert!(services.change_leaving(&name("web"), &change(&[leaves], &[])));
        assert_eq!(led(&mut services), endpoints(expect));
    }
}

#[test]
fn clients_that_kept_sending_to_nobody_are_led_on() {
    let (mut rules, node) = (rules(), IpAddr::from([192, 0, 2, 1]));
    let here = NodeNetwork { node: Some(node), ..rules.here().clone() };
    let mut log = service("10.43.0.10", &[]);
    log.ports[0].protocol = Protocol::Udp;
    log.external.insert(node);
    let mut led = |endpoints: &[&str]| {
        log.ports[0].endpoints = service("10.43.0.10", endpoints).ports.remove(0).endpoints;
        rules.update([(&name("log"), Some(&log))]).led_anew(&here)
    };
    assert_eq!(led(&[]), BTreeSet::new());
    let first = led(&["10.42.1.2"]);
    assert_eq!(first, BTreeSet::from([Removed { endpoint: Endpoint { address: node, port: 80 } }]));
    assert_eq!(led(&["10.42.1.2", "10.42.1.3"]), BTreeSet::new(), "somebody answered");
}

#[test]
fn the_whole_table_holds_everything() {
    let mut rules = rules();
    rules.update([(&name("web"), Some(&service("10.43.0.10", &["10.42.1.2"])))]);
    let whole = rules.whole();
    assert!(whole.starts_with("table ip xebec\ndelete table ip xebec\ntable ip xebec {\n"));
    for part in ["add chain ip xebec vip-1\n", "services { 10.43.0.10", "hairpin { 10.42.1.2", "endpoints { 10.43.0.10"]
    {
        assert!(whole.contains(part), "{part}");
    }
}

#[test]
fn ports_of_the_node_lead_to_its_pods() {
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
    assert!(rules.whole().contains("host-ports { tcp . 80"));
    let gone = rules.update_host_ports(&BTreeSet::from([web]));
    assert_eq!(gone.stale_udp, BTreeSet::from([Removed { endpoint: to }]));
    rules.update([(&name("web"), None)]);
    expect![[r#"
        delete element ip xebec hairpin { 10.42.1.2 . 10.42.1.2 }
        delete element ip xebec host-endpoints { 10.42.1.2 . tcp . 8080 }
        delete element ip xebec host-ports { tcp . 80 }
    "#]]
    .assert_eq(&rules.update_host_ports(&BTreeSet::new()).script());
}

#[test]
fn other_nodes_are_known_by_their_addresses() {
    let mut rules = rules();
    let nodes = |nodes: &[&str]| nodes.iter().map(|node| node.parse().unwrap()).collect::<BTreeSet<IpAddr>>();
    rules.update_nodes(&nodes(&["192.0.2.2", "192.0.2.3", "2001:db8::2"]));
    assert!(rules.whole().ends_with("add element ip xebec nodes { 192.0.2.2, 192.0.2.3 }\n"));
    expect![[r#"
        delete element ip xebec nodes { 192.0.2.2 }
        add element ip xebec nodes { 192.0.2.4 }
    "#]]
    .assert_eq(&rules.update_nodes(&nodes(&["192.0.2.3", "192.0.2.4"])).script());
}

#[test]
fn a_service_that_is_left_to_others_has_no_rules() {
    let mut rules = rules();
    let web = service("10.43.0.10", &["10.42.1.2"]);
    let left = Service { left_to_others: true, ..web.clone() };
    check(&mut rules, &[("web", Some(left.clone()))], expect![""]);
    rules.update([(&name("web"), Some(&web))]);
    assert!(rules.whole().contains("10.43.0.10"));
    rules.update([(&name("web"), Some(&left))]);
    assert!(!rules.whole().contains("10.43.0.10"));
}

#[test]
fn what_nodes_say_to_themselves_is_led_nowhere_else() {
    let mut rules = rules();
    let asked = ["127.0.0.1", "10.42.1.9", "10.43.0.99", "203.0.113.1"].map(|address| address.parse().unwrap());
    let web = Service { external: BTreeSet::from(asked), ..service("10.43.0.10", &["10.42.2.2"]) };
    rules.update([(&name("web"), Some(&web))]);
    let whole = rules.whole();
    let is_led = |address: IpAddr| whole.contains(&format!("{address} . tcp . 80 : goto vip-1"));
    assert_eq!(asked.map(is_led), [false, false, false, true]);
}

/// Clusters of IPv4 alone have no others; those with both families have them once more in the words of IPv6. Of `web` an endpoint is near,
/// and all of `api` are leaving.
#[test]
fn the_whole_table_of_each_family() {
    let (cluster_ip, cluster_ip_v6) = ("10.43.0.11".parse().ok(), "fd00:43::11".parse().ok());
    let mut api = Service { cluster_ip, cluster_ip_v6, ..service_of_both() };
    api.leaving = BTreeMap::from([((Protocol::Tcp, 80), std::mem::take(&mut api.ports[0].endpoints))]);
    let mut services = services([(name("api"), api), (name("web"), hinted(service_of_both()))]);
    services.take_changed();
    let whole = |mut rules: Rules| {
        rules.update(services.all().iter().map(|(name, service)| (name, Some(service))));
        rules.whole()
    };
    expect_file!["ipv4.nft"].assert_eq(&whole(rules()));
    expect_file!["ipv6.nft"].assert_eq(&whole(rules_v6()));
}

/// A service of both families, with an endpoint of each on two nodes.
fn service_of_both() -> Service {
    let endpoints = ["10.42.1.2", "10.42.2.2", "fd00:42:0:1::a2a:102", "fd00:42:0:2::a2a:202"];
    Service { cluster_ip_v6: Some("fd00:43::10".parse().unwrap()), ..service("10.43.0.10", &endpoints) }
}

#[test]
fn each_family_takes_of_a_service_what_is_its_own() {
    let mut both = service_of_both();
    both.external = BTreeSet::from(["203.0.113.1", "2001:db8::7"].map(|address| address.parse().unwrap()));
    let mut of_ipv4 = service("10.43.0.10", &["10.42.1.2", "10.42.2.2"]);
    of_ipv4.external = BTreeSet::from(["203.0.113.1".parse().unwrap()]);
    assert_eq!(rules().update([(&name("web"), Some(&both))]), rules().update([(&name("web"), Some(&of_ipv4))]));
    check(
        &mut rules_v6(),
        &[("web", Some(both)), ("api", Some(of_ipv4))],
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
fn an_endpoint_of_one_family_changes_nothing_of_the_other() {
    let (mut web, mut rules) = (service_of_both(), rules());
    rules.update([(&name("web"), Some(&web))]);
    let came = Endpoint { address: "fd00:42:0:3::a2a:302".parse().unwrap(), port: 8080 };
    web.ports[0].endpoints.insert(came);
    let changed = Changed::Endpoints(BTreeMap::from([((Protocol::Tcp, 80), BTreeSet::from([came]))]));
    assert!(rules.update_changed([(&name("web"), Some(&web), &changed)]).is_empty());
}

#[test]
fn sources_of_one_family_let_nobody_of_the_other_in() {
    let mut web = service_of_both();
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
fn over_ipv6_choices_are_kept_under_hashes() {
    let mut web = service_of_both();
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
