//! Tests the parser with realistic Corefiles.

use super::*;

/// The k3s default Corefile, plus a custom zone.
const COREFILE: &str = "
.:53 {
    errors
    health {
       lameduck 5s
    }
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    hosts /etc/coredns/NodeHosts {
      ttl 60
      reload 15s
      fallthrough
    }
    prometheus :9153
    forward . /etc/resolv.conf {
       max_concurrent 1000
    }
    cache 30
    loop
    reload
    loadbalance
    import /etc/coredns/custom/*.override
}
import /etc/coredns/custom/*.server
# The office.
Corp.Example.:53 branch.example { # and its branch
    errors
    forward . 10.1.2.3 10.1.2.4:5353
}
";

fn servers(file: &Corefile, name: &str) -> Vec<String> {
    file.servers(name).unwrap_or_default().iter().map(Upstream::to_string).collect()
}

/// Parses `text` as an override for the root zone.
fn parse_override(text: &str) -> Corefile {
    let file = Corefile::parse([("mine.override", text)]);
    assert_eq!(file.unserved, BTreeSet::new(), "{text}");
    file
}

#[test]
fn zone_is_forwarded_to_its_servers() {
    let file = Corefile::parse([("Corefile", COREFILE), ("NodeHosts", "10.0.0.1 n1\n10.0.0.2 n2")]);
    assert_eq!(file.unserved, BTreeSet::new());
    for name in ["corp.example", "git.corp.example", "a.b.branch.example"] {
        assert_eq!(servers(&file, name), ["10.1.2.3:53", "10.1.2.4:5353"], "{name}");
    }
    for name in ["example", "notcorp.example", "www.example.com"] {
        assert_eq!(file.servers(name), Some(vec![]), "{name}: uses the node's resolvers");
    }
    assert_eq!(file.host("n2"), Some(&BTreeSet::from([[10, 0, 0, 2].into()])), "the hosts file is a ConfigMap entry");
}

#[test]
fn overrides_apply_to_root_zone() {
    let text = "hosts {\n  10.0.0.5 Git.example wiki.example\n  fd00::6 git.example\n  ttl 60\n  fallthrough\n}\n\
        rewrite name shop.example till.shop.svc.cluster.local.\nforward . 9.9.9.9\n";
    let file = Corefile::parse([
        ("Corefile", ".:53 {\n forward . /etc/resolv.conf\n}"),
        ("mine.override", text),
        ("lab.server", "lab {\n forward . 10.9.9.9\n}\nhome {\n forward . /etc/resolv.conf\n}"),
    ]);
    assert_eq!(file.unserved, BTreeSet::new());
    assert_eq!(file.host("git.example").map(BTreeSet::len), Some(2));
    assert_eq!(file.host("wiki.example").map(BTreeSet::len), Some(1));
    assert_eq!(file.rewritten("shop.example").as_deref(), Some("till.shop.svc.cluster.local"));
    assert_eq!(servers(&file, "www.example.com"), ["9.9.9.9:53"]);
    assert_eq!(servers(&file, "x.lab"), ["10.9.9.9:53"]);
    assert_eq!(file.servers("x.home"), Some(vec![]), "the zone uses the node's resolvers");
}

#[test]
fn hosts_entries_have_reverse_records() {
    let file = parse_override("hosts {\n 10.0.0.5 git.example wiki.example\n 10.0.0.6 *.apps.example\n}");
    let names = |last: u8| file.hosts_at([10, 0, 0, last].into()).into_iter().flatten().cloned().collect::<Vec<_>>();
    assert_eq!(names(5), ["git.example", "wiki.example"]);
    assert_eq!(names(6), [""; 0], "wildcards have no reverse record");
    assert!(file.host("shop.apps.example").is_some());
    assert!(file.host("apps.example").is_none() && file.host("a.shop.apps.example").is_none());
    let one_way = parse_override("hosts {\n 10.0.0.5 git.example\n no_reverse\n}");
    assert!(one_way.host("git.example").is_some() && one_way.hosts_at([10, 0, 0, 5].into()).is_none());
}

#[test]
fn rewrite_supports_all_match_types() {
    let check = |rule: &str, name: &str, expected: Option<&str>| {
        assert_eq!(parse_override(rule).rewritten(name).as_deref(), expected, "{rule}: {name}");
    };
    let suffix = "rewrite name suffix .example.com .shop.svc.cluster.local answer auto";
    check(suffix, "till.example.com", Some("till.shop.svc.cluster.local"));
    check(suffix, "example.com", None);
    check("rewrite stop name prefix old new", "old.example", Some("new.example"));
    check("rewrite stop name prefix old new", "older.example", None);
    check("rewrite name substring eu.example us.example", "a.eu.example", Some("a.us.example"));
    check("rewrite name exact a.example b.example", "a.example", Some("b.example"));
    let regex = r"rewrite name regex (.*)-(us-west-1)\.example\.org {1}.service.{2}.consul";
    check(regex, "ftp-us-west-1.example.org", Some("ftp.service.us-west-1.consul"));
    check(regex, "ftp.example.org", None);
    let both = r#"rewrite stop {
        name regex "^(.*)\.example\.com\.$" {1}.default.svc.cluster.local
        answer name (.*)\.default\.svc\.cluster\.local {1}.example.com
    }"#;
    check(both, "web.example.com", Some("web.default.svc.cluster.local"));
    check("rewrite name suffix .arpa .arpa", "5.0.0.10.in-addr.arpa", None);
}

#[test]
fn rewrite_stops_at_first_match_unless_continue() {
    let rules = |mode: &str| format!("rewrite {mode} name suffix .a .b\nrewrite name suffix .b .c\n");
    assert_eq!(parse_override(&rules("stop")).rewritten("x.a").as_deref(), Some("x.b"));
    assert_eq!(parse_override(&rules("continue")).rewritten("x.a").as_deref(), Some("x.c"));
    let growing = parse_override(&"rewrite continue name substring a a.a\n".repeat(100));
    assert!(growing.rewritten("a").is_some_and(|name| name.len() < 2000), "rewriting stops when the name is too long");
}

#[test]
fn pattern_rewrites_apply_only_in_their_zone() {
    let override_file = ("all.override", "rewrite name suffix .example .all");
    let corp = ("corp.server", "corp.example {\n rewrite name prefix www web\n forward . 10.1.2.3\n}");
    let file = Corefile::parse([override_file, corp]);
    assert_eq!(file.rewritten("www.example").as_deref(), Some("www.all"));
    assert_eq!(file.rewritten("www.corp.example").as_deref(), Some("web.corp.example"));
    assert_eq!(file.rewritten("git.corp.example"), None);
}

#[test]
fn forward_options_select_protocol() {
    let quad9 = parse_override("forward . tls://9.9.9.9 tls://149.112.112.112 {\n tls_servername dns.quad9.net\n}");
    assert_eq!(servers(&quad9, "a"), ["tls://9.9.9.9:853%dns.quad9.net", "tls://149.112.112.112:853%dns.quad9.net"]);
    let each =
        parse_override("forward . tls://1.1.1.1%one.one.one.one tls://[2001:db8::1]:8853 {\n policy sequential\n}");
    assert_eq!(servers(&each, "a"), ["tls://1.1.1.1:853%one.one.one.one", "tls://[2001:db8::1]:8853"]);
    assert_eq!(servers(&parse_override("forward . 10.1.2.3 {\n force_tcp\n}"), "a"), ["tcp://10.1.2.3:53"]);
}

#[test]
fn excepted_names_are_not_forwarded() {
    let file = parse_override("forward . 9.9.9.9 {\n except internal corp.example\n}\nforward lab.internal 10.9.9.9");
    assert_eq!(servers(&file, "www.example"), ["9.9.9.9:53"]);
    assert_eq!((file.servers("internal"), file.servers("git.corp.example")), (None, None));
    assert_eq!(servers(&file, "x.lab.internal"), ["10.9.9.9:53"], "a longer zone has its own servers");
    let node_resolvers = parse_override("forward . /etc/resolv.conf {\n except internal\n}");
    assert_eq!((node_resolvers.servers("x.internal"), node_resolvers.servers("x")), (None, Some(vec![])));
}

#[test]
fn unsupported_directives_are_reported() {
    let text = "example.org {\n  template IN A {\n    answer x\n  }\n  forward . https://9.9.9.9 {\n    policy random\n  }\n\
        rewrite name regex ( b\n  rewrite ttl a 5\n  rewrite {\n    name suffix .a .b\n    answer value .b .a\n  }\n\
        forward . 10.1.2.3 {\n    tls /cert /key\n    next NXDOMAIN\n  }\n  hosts /etc/my.hosts\n\
        kubernetes {\n    noendpoints\n  }\n}\n\
        tls://example.com {\n}\n(shared) {\n  forward . 10.9.9.9\n}\nstray words\n}\n}\n";
    let file = Corefile::parse([("x.server", text)]);
    let expected = [
        "(shared)",
        "forward . https://9.9.9.9",
        "forward { next NXDOMAIN }",
        "forward { tls /cert /key }",
        "hosts /etc/my.hosts",
        "kubernetes { noendpoints }",
        "rewrite name regex ( b",
        "rewrite ttl a 5",
        "rewrite { answer value .b .a }",
        "stray words",
        "template IN A",
        "tls://example.com",
    ];
    assert_eq!(file.unserved, BTreeSet::from(expected.map(str::to_owned)));
    assert_eq!(servers(&file, "example.org"), ["10.1.2.3:53"]);
    assert_eq!(file.servers("example.com"), Some(vec![]));
}

#[test]
fn serialization_round_trips_and_reads_older_format() {
    let text = "hosts {\n 10.0.0.5 git.example\n}\nrewrite name regex a(.*) {1}\n\
        forward . tls://9.9.9.9%dns.quad9.net {\n except a\n}";
    let file = parse_override(text);
    let saved = serde_json::to_string(&file).unwrap();
    assert_eq!(serde_json::from_str::<Corefile>(&saved).unwrap(), file);
    let old = r#"{"forwards": {"corp.example": ["10.1.2.3:53"]}, "hosts": {"git.example": ["10.0.0.5"]},
        "aliases": {"shop.example": "till.shop"}, "unserved": []}"#;
    let old: Corefile = serde_json::from_str(old).unwrap();
    assert_eq!(servers(&old, "www.corp.example"), ["10.1.2.3:53"]);
    assert_eq!(old.rewritten("shop.example").as_deref(), Some("till.shop"));
    assert!(old.host("git.example").is_some());
}
