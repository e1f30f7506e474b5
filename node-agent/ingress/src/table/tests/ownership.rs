//! Hosts and their certificates belong to a namespace.

use super::annotations::{annotations, to};
use super::*;
use crate::table::testing::{host_record, moved, security};

/// `shop` has an Ingress with a certificate and is the recorded owner of its host; `other` has an older one that leads to pod 9.
fn contested(mode: &str, (host, own_annotations): (&str, Value), theirs: (Value, Value)) -> Table {
    let mut own = to(host, &["/app"], "a");
    own["tls"] = json!([{"secretName": "tls"}]);
    let mut objects = vec![ingress("old", "1", &theirs.0, theirs.1), secret("tls", &["login.shop.example"])];
    objects.extend(service("theirs", None, &[([10, 0, 0, 9], 9).into()]));
    let mut objects: Vec<Value> = objects.into_iter().map(|object| moved(object, "other")).collect();
    objects.extend([ingress("web", "2", &own_annotations, own), secret("tls", &["*.shop.example"])]);
    objects.extend([security("ingress-hosts", mode), host_record(&json!({host.replace('*', "_"): "shop"}), "")]);
    table(objects)
}

const HOST: &str = "login.shop.example";

/// Ways to get requests for that host: annotations, spec, and a path that they reach.
fn attempts() -> Vec<(Value, Value, &'static str)> {
    let canary = annotations(&[("canary", "true"), ("canary-weight", "100")]);
    vec![
        (json!({}), to(HOST, &["/app"], "theirs"), "/app"),
        (json!({}), to(HOST, &["/app/login"], "theirs"), "/app/login"),
        (canary, to(HOST, &["/app"], "theirs"), "/app"),
        (json!({}), json!({"defaultBackend": backend("theirs")}), "/elsewhere"),
    ]
}

#[test]
fn another_namespace_gets_no_requests_for_an_owned_host() {
    for (theirs, spec, path) in attempts() {
        let led = |mode: &str, own: Value| {
            lead(&contested(mode, (HOST, own), (theirs.clone(), spec.clone())), &format!("{HOST}{path}"))
        };
        assert_eq!(led("enforce", json!({})), if path == "/elsewhere" { "" } else { "pod1" }, "{spec}");
        assert_eq!(led("enforce", json!({"xebec.dev/share-hosts-with": "other"})), "pod9", "{spec}");
        assert_eq!(led("warn", json!({})), "pod9", "{spec}");
    }
}

#[test]
fn a_wildcard_is_not_undercut_by_rules_aliases_redirects_or_certificates() {
    let tls = json!({"defaultBackend": backend("theirs"), "tls": [{"hosts": [HOST], "secretName": "tls"}]});
    for theirs in [
        (json!({}), to(HOST, &["/"], "theirs")),
        (annotations(&[("server-alias", HOST)]), to("other.example", &["/"], "theirs")),
        (annotations(&[("from-to-www-redirect", "true")]), to(&format!("www.{HOST}"), &["/"], "theirs")),
        (json!({}), tls),
    ] {
        let table = contested("enforce", ("*.shop.example", json!({})), theirs.clone());
        assert_eq!(lead(&table, &format!("{HOST}/app")), "pod1", "{theirs:?}");
        let shown = |host| table.certificate(EntryPoint::Https, Some(host)).unwrap().cert[0].clone();
        assert_eq!(shown(HOST), shown("www.shop.example"), "{theirs:?}");
    }
}

#[test]
fn both_sides_hear_of_a_conflict() {
    for (mode, effect) in [("enforce", "is not served"), ("warn", "ingress-hosts=enforce")] {
        let all = messages(&contested(mode, (HOST, json!({})), (json!({}), to(HOST, &["/x"], "theirs"))));
        let starts = ["other/old HostTaken: login.shop.example belongs to namespace shop", "shop/web HostContested"];
        assert_eq!(all.len(), 2, "{all:?}");
        assert!(all.iter().zip(starts).all(|(one, start)| one.starts_with(start) && one.contains(effect)), "{all:?}");
    }
}

#[test]
fn a_certificate_never_displaces_one_for_a_host_that_it_does_not_cover() {
    let with_tls = |name: &str, created: &str, host: &str| {
        let spec = json!({"defaultBackend": backend("a"), "tls": [{"hosts": [host], "secretName": name}]});
        ingress(name, created, &json!({}), spec)
    };
    for host in ["*.shop.example", HOST] {
        let secrets = [secret("wrong", &["unrelated.example"]), secret("right", &[host])];
        let table = table([[with_tls("wrong", "1", HOST), with_tls("right", "2", host)], secrets].concat());
        assert!(is_for(&table.certificate(EntryPoint::Https, Some(HOST)).unwrap(), HOST), "{host}");
    }
}

#[test]
fn a_foreign_wildcard_does_not_hide_the_owners_rules_for_all_hosts() {
    let mut own = to("", &["/"], "a");
    own["tls"] = json!([{"hosts": [HOST]}]);
    let theirs = moved(ingress("new", "2", &json!({}), to("*.shop.example", &["/"], "b")), "other");
    let table = table(vec![ingress("web", "1", &json!({}), own), theirs, security("ingress-hosts", "enforce")]);
    check(&table, &[("login.shop.example/", "pod1"), ("www.shop.example/", "nobody")]);
}
