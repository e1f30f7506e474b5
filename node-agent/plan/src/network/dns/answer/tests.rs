//! Table tests of queries and answers for every record type in the specification.

use expect_test::{Expect, expect};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::network::addresses::RangesV6;
use crate::network::dns::{Corefile, Host, ServiceChange};
use crate::network::service::{Endpoint, EndpointsChange, Protocol};

fn zone() -> Zone {
    let [pods, services] = ["10.42.0.0/16", "10.43.0.0/16"].map(|range| range.parse().unwrap());
    Zone { domain: "cluster.local".into(), pods, services }
}

fn port(name: &str, protocol: Protocol, port: u16, endpoints: &[(&str, u16)]) -> Port {
    let endpoint = |(address, port): &(&str, u16)| Endpoint { address: address.parse().unwrap(), port: *port };
    Port { name: name.into(), protocol, port, node_port: 0, endpoints: endpoints.iter().map(endpoint).collect() }
}

fn host(address: &str, hostname: &str) -> Host {
    Host { address: address.parse().unwrap(), hostname: hostname.into() }
}

fn address(text: &str) -> Target {
    Target::Address(text.parse().unwrap())
}

/// Returns one Service of each kind in namespace `shop`, and `kube-dns`.
fn names() -> Names {
    let mut names = Names::default();
    let mut set = |namespace: &str, name: &str, service| {
        names.set(ServiceName { namespace: namespace.into(), name: name.into() }, service);
    };
    let (tcp, udp) = (Protocol::Tcp, Protocol::Udp);
    let ports = vec![port("http", tcp, 80, &[("10.42.1.5", 8080), ("10.42.2.6", 8080)]), port("", udp, 99, &[])];
    set("shop", "till", Service::new(address("10.43.0.9"), ports, []));
    let db = vec![port("sql", tcp, 5432, &[("10.42.1.7", 5433), ("10.42.2.8", 5433)])];
    set("shop", "db", Service::new(Target::Endpoints, db, [host("10.42.1.7", "db-0"), host("10.42.2.8", "db-1")]));
    set("shop", "peers", Service::new(Target::Endpoints, vec![], [host("10.42.1.9", ""), host("192.0.2.7", "")]));
    set("shop", "podless", Service::new(Target::Endpoints, vec![], []));
    set("shop", "bank", Service::new(Target::Name("Bank.example.com.".into()), vec![], []));
    set("kube-system", "kube-dns", Service::new(address("10.43.0.10"), vec![port("dns", udp, 53, &[])], []));
    names.complete(7);
    names
}

fn question(kind: QueryType, name: &str) -> Question {
    Question { labels: name.split('.').map(str::to_owned).collect(), kind }
}

fn record(address: &IpAddr) -> String {
    format!("{} {address}", if address.is_ipv4() { "A" } else { "AAAA" })
}

fn line(answer: &Answer) -> String {
    let data = |data: &RecordData| match data {
        RecordData::Address(address) => record(address),
        RecordData::Cname(name) => format!("CNAME {name}"),
        RecordData::Ns(name) => format!("NS {name}"),
        RecordData::Ptr(name) => format!("PTR {name}"),
        RecordData::Soa(soa) => format!("SOA {} {} {}", soa.server, soa.mailbox, soa.serial),
        RecordData::Srv { weight, port, target } => format!("SRV 0 {weight} {port} {target}"),
        RecordData::Txt(text) => format!("TXT {text:?}"),
    };
    match answer {
        Answer::Records { answers, additionals } => {
            let answers: Vec<String> = answers.iter().map(data).collect();
            let additionals: String = additionals
                .iter()
                .map(|(name, additional_data)| format!(" ({name} {})", record(additional_data)))
                .collect();
            format!("[{}]{additionals}", answers.join(", "))
        }
        other => format!("{other:?}"),
    }
}

fn check(questions: &[(QueryType, &str)], expect: Expect) {
    let (names, zone) = (names(), zone());
    let answer = |(kind, name): &(QueryType, &str)| {
        format!("{name} {kind:?}: {}\n", line(&zone.answer(&names, &question(*kind, name))))
    };
    expect.assert_eq(&questions.iter().map(answer).collect::<String>());
}

#[test]
fn cluster_ip_services_have_address_and_srv_records() {
    check(
        &[
            (QueryType::A, "till.shop.svc.cluster.local"),
            (QueryType::Other, "till.shop.svc.cluster.local"),
            (QueryType::Srv, "_http._tcp.till.shop.svc.cluster.local"),
            (QueryType::Srv, "till.shop.svc.cluster.local"),
            (QueryType::Srv, "_http._udp.till.shop.svc.cluster.local"),
            (QueryType::A, "_http._tcp.till.shop.svc.cluster.local"),
            (QueryType::A, "_tcp.till.shop.svc.cluster.local"),
            (QueryType::A, "_udp.till.shop.svc.cluster.local"),
            (QueryType::A, "10-42-1-5.till.shop.svc.cluster.local"),
            (QueryType::A, "10-42-1-6.till.shop.svc.cluster.local"),
        ],
        expect![[r#"
            till.shop.svc.cluster.local A: [A 10.43.0.9]
            till.shop.svc.cluster.local Other: []
            _http._tcp.till.shop.svc.cluster.local Srv: [SRV 0 100 80 till.shop.svc.cluster.local] (till.shop.svc.cluster.local A 10.43.0.9)
            till.shop.svc.cluster.local Srv: [SRV 0 50 80 till.shop.svc.cluster.local, SRV 0 50 99 till.shop.svc.cluster.local] (till.shop.svc.cluster.local A 10.43.0.9)
            _http._udp.till.shop.svc.cluster.local Srv: NoName
            _http._tcp.till.shop.svc.cluster.local A: [A 10.43.0.9]
            _tcp.till.shop.svc.cluster.local A: NoName
            _udp.till.shop.svc.cluster.local A: NoName
            10-42-1-5.till.shop.svc.cluster.local A: [A 10.42.1.5]
            10-42-1-6.till.shop.svc.cluster.local A: NoName
        "#]],
    );
}

#[test]
fn headless_services_resolve_to_their_hosts() {
    check(
        &[
            (QueryType::A, "db.shop.svc.cluster.local"),
            (QueryType::A, "db-0.db.shop.svc.cluster.local"),
            (QueryType::Other, "db-0.db.shop.svc.cluster.local"),
            (QueryType::A, "db-2.db.shop.svc.cluster.local"),
            (QueryType::Srv, "_sql._tcp.db.shop.svc.cluster.local"),
            (QueryType::A, "peers.shop.svc.cluster.local"),
            (QueryType::A, "10-42-1-9.peers.shop.svc.cluster.local"),
            (QueryType::A, "podless.shop.svc.cluster.local"),
            (QueryType::Srv, "podless.shop.svc.cluster.local"),
            (QueryType::Soa, "podless.shop.svc.cluster.local"),
            (QueryType::Srv, "peers.shop.svc.cluster.local"),
            (QueryType::Srv, "db-0.db.shop.svc.cluster.local"),
            (QueryType::A, "sql.tcp.db.shop.svc.cluster.local"),
        ],
        expect![[r#"
            db.shop.svc.cluster.local A: [A 10.42.1.7, A 10.42.2.8]
            db-0.db.shop.svc.cluster.local A: [A 10.42.1.7]
            db-0.db.shop.svc.cluster.local Other: []
            db-2.db.shop.svc.cluster.local A: NoName
            _sql._tcp.db.shop.svc.cluster.local Srv: [SRV 0 50 5433 db-0.db.shop.svc.cluster.local, SRV 0 50 5433 db-1.db.shop.svc.cluster.local] (db-0.db.shop.svc.cluster.local A 10.42.1.7) (db-1.db.shop.svc.cluster.local A 10.42.2.8)
            peers.shop.svc.cluster.local A: [A 10.42.1.9, A 192.0.2.7]
            10-42-1-9.peers.shop.svc.cluster.local A: [A 10.42.1.9]
            podless.shop.svc.cluster.local A: NoName
            podless.shop.svc.cluster.local Srv: NoName
            podless.shop.svc.cluster.local Soa: []
            peers.shop.svc.cluster.local Srv: []
            db-0.db.shop.svc.cluster.local Srv: [SRV 0 100 5433 db-0.db.shop.svc.cluster.local] (db-0.db.shop.svc.cluster.local A 10.42.1.7)
            sql.tcp.db.shop.svc.cluster.local A: [A 10.42.1.7, A 10.42.2.8]
        "#]],
    );
}

#[test]
fn external_name_pod_and_zone_records_are_answered() {
    check(
        &[
            (QueryType::A, "bank.shop.svc.cluster.local"),
            (QueryType::Cname, "bank.shop.svc.cluster.local"),
            (QueryType::A, "10-42-1-5.shop.pod.cluster.local"),
            (QueryType::A, "till.shop.pod.cluster.local"),
            (QueryType::Txt, "dns-version.cluster.local"),
            (QueryType::Soa, "cluster.local"),
            (QueryType::Ns, "cluster.local"),
            (QueryType::A, "ns.dns.cluster.local"),
            (QueryType::A, "shop.svc.cluster.local"),
            (QueryType::Txt, "shop.svc.cluster.local"),
            (QueryType::A, "dns.cluster.local"),
            (QueryType::A, "dns-version.cluster.local"),
            (QueryType::A, "other.pod.cluster.local"),
            (QueryType::Srv, "10-42-1-5.shop.pod.cluster.local"),
            (QueryType::Srv, "bank.shop.svc.cluster.local"),
        ],
        expect![[r#"
            bank.shop.svc.cluster.local A: [CNAME Bank.example.com]
            bank.shop.svc.cluster.local Cname: [CNAME Bank.example.com]
            10-42-1-5.shop.pod.cluster.local A: [A 10.42.1.5]
            till.shop.pod.cluster.local A: NoName
            dns-version.cluster.local Txt: [TXT "1.1.0"]
            cluster.local Soa: [SOA ns.dns.cluster.local hostmaster.cluster.local 7]
            cluster.local Ns: [NS kube-dns.kube-system.svc.cluster.local] (kube-dns.kube-system.svc.cluster.local A 10.43.0.10)
            ns.dns.cluster.local A: [A 10.43.0.10]
            shop.svc.cluster.local A: []
            shop.svc.cluster.local Txt: NoName
            dns.cluster.local A: NoName
            dns-version.cluster.local A: NoName
            other.pod.cluster.local A: NoName
            10-42-1-5.shop.pod.cluster.local Srv: [SRV 0 100 0 10-42-1-5.shop.pod.cluster.local] (10-42-1-5.shop.pod.cluster.local A 10.42.1.5)
            bank.shop.svc.cluster.local Srv: []
        "#]],
    );
}

#[test]
fn reverse_lookups_return_ptr_records() {
    check(
        &[
            (QueryType::Ptr, "9.0.43.10.in-addr.arpa"),
            (QueryType::Ptr, "7.1.42.10.in-addr.arpa"),
            (QueryType::Ptr, "5.1.42.10.in-addr.arpa"),
            (QueryType::A, "7.1.42.10.in-addr.arpa"),
            (QueryType::Ptr, "99.1.42.10.in-addr.arpa"),
            (QueryType::Ptr, "7.2.0.192.in-addr.arpa"),
            (QueryType::Ptr, "1.2.0.192.in-addr.arpa"),
        ],
        expect![[r#"
            9.0.43.10.in-addr.arpa Ptr: [PTR till.shop.svc.cluster.local]
            7.1.42.10.in-addr.arpa Ptr: [PTR db-0.db.shop.svc.cluster.local]
            5.1.42.10.in-addr.arpa Ptr: [PTR 10-42-1-5.till.shop.svc.cluster.local]
            7.1.42.10.in-addr.arpa A: NoName
            99.1.42.10.in-addr.arpa Ptr: NoName
            7.2.0.192.in-addr.arpa Ptr: [PTR 192-0-2-7.peers.shop.svc.cluster.local]
            1.2.0.192.in-addr.arpa Ptr: Elsewhere([])
        "#]],
    );
}

/// The queries that a resolver with the cluster's search path sends to resolve `www.example.com`.
#[test]
fn search_path_misses_are_denied_locally() {
    check(
        &[
            (QueryType::A, "www.example.com.shop.svc.cluster.local"),
            (QueryType::A, "www.example.com.svc.cluster.local"),
            (QueryType::A, "www.example.com.cluster.local"),
            (QueryType::A, "www.example.com"),
            (QueryType::A, "till.other.svc.cluster.local"),
            (QueryType::A, "other.svc.cluster.local"),
            (QueryType::A, "local"),
        ],
        expect![[r#"
            www.example.com.shop.svc.cluster.local A: NoName
            www.example.com.svc.cluster.local A: NoName
            www.example.com.cluster.local A: NoName
            www.example.com A: Elsewhere([])
            till.other.svc.cluster.local A: NoName
            other.svc.cluster.local A: NoName
            local A: Elsewhere([])
        "#]],
    );
}

/// Returns a dual-stack Service, and a headless Service whose only host is dual-stack.
fn dual_stack_names() -> Names {
    let mut names = Names::default();
    let mut set = |name: &str, service| names.set(ServiceName { namespace: "shop".into(), name: name.into() }, service);
    let both = Target::Both("10.43.0.9".parse().unwrap(), "fd00:43::9".parse().unwrap());
    set("till", Service::new(both, vec![port("http", Protocol::Tcp, 80, &[("fd00:42::a2a:105", 8080)])], []));
    let db = vec![port("sql", Protocol::Tcp, 5432, &[("10.42.1.7", 5433), ("fd00:42::a2a:107", 5433)])];
    let hosts = [host("10.42.1.7", "db-0"), host("fd00:42::a2a:107", "db-0")];
    set("db", Service::new(Target::Endpoints, db, hosts));
    names.set_ranges_v6(RangesV6 { pods: "fd00:42::/56".parse().unwrap(), services: "fd00:43::/112".parse().unwrap() });
    names.complete(7);
    names
}

/// Returns the reverse lookup name under `ip6.arpa`.
fn reverse(address: &str) -> String {
    let digits = format!("{:032x}", address.parse::<Ipv6Addr>().unwrap().to_bits());
    digits.chars().rev().map(|digit| format!("{digit}.")).collect::<String>() + "ip6.arpa"
}

#[test]
fn dual_stack_names_have_a_and_aaaa_records() {
    let (names, zone) = (dual_stack_names(), zone());
    let check = |kind: QueryType, name: &str, expect: &str| {
        assert_eq!(line(&zone.answer(&names, &question(kind, name))), expect, "{name} {kind:?}");
    };
    check(QueryType::A, "till.shop.svc.cluster.local", "[A 10.43.0.9]");
    check(QueryType::Aaaa, "till.shop.svc.cluster.local", "[AAAA fd00:43::9]");
    check(QueryType::Aaaa, "db.shop.svc.cluster.local", "[AAAA fd00:42::a2a:107]");
    check(QueryType::Aaaa, "db-0.db.shop.svc.cluster.local", "[AAAA fd00:42::a2a:107]");
    check(QueryType::Aaaa, "fd00-42--a2a-105.till.shop.svc.cluster.local", "[AAAA fd00:42::a2a:105]");
    check(QueryType::Aaaa, "fd00-42--5.shop.pod.cluster.local", "[AAAA fd00:42::5]");
    let db = "db-0.db.shop.svc.cluster.local";
    let both = format!("[SRV 0 50 5433 {db}] ({db} A 10.42.1.7) ({db} AAAA fd00:42::a2a:107)");
    check(QueryType::Srv, "_sql._tcp.db.shop.svc.cluster.local", &both);
    check(QueryType::Ptr, &reverse("fd00:43::9"), "[PTR till.shop.svc.cluster.local]");
    check(QueryType::Ptr, &reverse("fd00:42::a2a:107"), "[PTR db-0.db.shop.svc.cluster.local]");
    check(QueryType::Ptr, &reverse("fd00:42::a2a:105"), "[PTR fd00-42--a2a-105.till.shop.svc.cluster.local]");
    check(QueryType::Ptr, &reverse("fd00:42::99"), "NoName");
    check(QueryType::Ptr, &reverse("2001:db8::1"), "Elsewhere([])");
    check(QueryType::Ptr, "1.0.ip6.arpa", "Elsewhere([])");
}

#[test]
fn no_name_is_denied_before_the_first_sync() {
    let (names, zone) = (Names::default(), zone());
    let answer = |kind, name| zone.answer(&names, &question(kind, name));
    assert_eq!(answer(QueryType::A, "till.shop.svc.cluster.local"), Answer::NotYet);
    assert_eq!(answer(QueryType::Ptr, "9.0.43.10.in-addr.arpa"), Answer::NotYet);
    assert_eq!(answer(QueryType::A, "www.example.com"), Answer::Elsewhere(vec![]));
}

#[test]
fn corefile_settings_take_precedence() {
    let mut names = names();
    let text =
        "hosts {\n 10.0.0.5 git.example till.shop.svc.cluster.local\n}\nrewrite name shop.example till.shop.svc\n";
    let stub_zone = "corp.example {\n forward . 10.1.2.3 {\n except secret.corp.example\n }\n}";
    names.set_corefile(Corefile::parse([("a.override", text), ("b.server", stub_zone)]));
    let answer = |kind, name| line(&zone().answer(&names, &question(kind, name)));
    assert_eq!(answer(QueryType::A, "git.example"), "[A 10.0.0.5]");
    assert_eq!(answer(QueryType::Other, "git.example"), "[]");
    assert_eq!(answer(QueryType::A, "till.shop.svc.cluster.local"), "[A 10.0.0.5]");
    assert_eq!(answer(QueryType::Ptr, "5.0.0.10.in-addr.arpa"), "[PTR git.example, PTR till.shop.svc.cluster.local]");
    assert_eq!(answer(QueryType::Srv, "5.0.0.10.in-addr.arpa"), "[]");
    assert_eq!(answer(QueryType::A, "shop.example"), "Rewritten(\"till.shop.svc\")");
    let as_is = zone().answer_without_rewrite(&names, &question(QueryType::A, "shop.example"));
    assert_eq!(as_is, Answer::Elsewhere(vec![]), "a rewritten name must not be rewritten again");
    assert_eq!(answer(QueryType::A, "secret.corp.example"), "Nowhere");
    assert_eq!(answer(QueryType::A, "www.corp.example"), "Elsewhere([10.1.2.3:53])");
    assert_eq!(answer(QueryType::A, "www.example"), "Elsewhere([])");
}

#[test]
fn records_survive_serialization() {
    for names in [names(), dual_stack_names()] {
        let saved = serde_json::to_vec(&names).unwrap();
        assert_eq!(serde_json::from_slice::<Names>(&saved).unwrap(), names);
    }
}

/// Returns a host from the last byte of its address, with or without a host name.
fn some_host((last, named): (u8, bool)) -> Host {
    host(&format!("10.42.0.{last}"), if named { "named" } else { "" })
}

fn some_service(endpoints: &BTreeSet<u8>, hosts: &BTreeSet<(u8, bool)>) -> Service {
    let addresses: Vec<String> = endpoints.iter().map(|last| format!("10.42.0.{last}")).collect();
    let endpoints: Vec<(&str, u16)> = addresses.iter().map(|address| (address.as_str(), 80)).collect();
    let ports = vec![port("http", Protocol::Tcp, 80, &endpoints)];
    Service::new(Target::Endpoints, ports, hosts.iter().copied().map(some_host))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Incremental changes produce the same state as full updates, and removing the Service leaves nothing behind.
    #[test]
    fn incremental_changes_match_full_updates(steps in vec((vec(1..6u8, 0..5), vec((1..6u8, any::<bool>()), 0..5)), 1..12)) {
        let name = ServiceName { namespace: "shop".into(), name: "db".into() };
        let (mut endpoints, mut hosts) = (BTreeSet::new(), BTreeSet::new());
        let mut names = Names::default();
        names.set(name.clone(), some_service(&endpoints, &hosts));
        for (new_endpoints, new_hosts) in steps {
            let (new_endpoints, new_hosts) = (BTreeSet::from_iter(new_endpoints), BTreeSet::from_iter(new_hosts));
            let endpoint = |last: &u8| Endpoint { address: [10, 42, 0, *last].into(), port: 80 };
            let port = EndpointsChange {
                port: "http".into(),
                protocol: Protocol::Tcp,
                added: new_endpoints.difference(&endpoints).map(endpoint).collect(),
                removed: endpoints.difference(&new_endpoints).map(endpoint).collect(),
            };
            let added = new_hosts.difference(&hosts).copied().map(some_host).collect();
            let removed = hosts.difference(&new_hosts).copied().map(some_host).collect();
            names.change(&name, &ServiceChange { ports: vec![port], added, removed });
            (endpoints, hosts) = (new_endpoints, new_hosts);
            let mut rebuilt = Names::default();
            rebuilt.set(name.clone(), some_service(&endpoints, &hosts));
            prop_assert_eq!(&names, &rebuilt);
        }
        names.remove(&name);
        prop_assert_eq!(names, Names::default());
    }
}
