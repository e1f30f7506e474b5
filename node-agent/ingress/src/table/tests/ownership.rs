//! Tests that hosts and their certificates belong to one namespace.

use super::annotations::{annotations, rules_to};
use super::*;
use crate::table::testing::{host_record, in_namespace, security};

/// Builds a table in which `shop` has an Ingress with a certificate and is the recorded owner of its host, and `other`
/// has an older Ingress that routes to pod 9.
fn contested(mode: &str, (host, own_annotations): (&str, Value), foreign: (Value, Value)) -> Table {
    let mut owner_spec = rules_to(host, &["/app"], "a");
    owner_spec["tls"] = json!([{"secretName": "tls"}]);
    let mut objects = vec![ingress("old", "1", &foreign.0, foreign.1), secret("tls", &["login.shop.example"])];
    objects.extend(service("theirs", None, &[([10, 0, 0, 9], 9).into()]));
    let mut objects: Vec<Value> = objects.into_iter().map(|object| in_namespace(object, "other")).collect();
    objects.extend([ingress("web", "2", &own_annotations, owner_spec), secret("tls", &["*.shop.example"])]);
    objects.extend([security("ingress-hosts", mode), host_record(&json!({host.replace('*', "_"): "shop"}), "")]);
    table(objects)
}

const HOST: &str = "login.shop.example";

/// Returns ways to take over requests for `HOST`: annotations, spec, and a path that they would capture.
fn takeover_attempts() -> Vec<(Value, Value, &'static str)> {
    let canary = annotations(&[("canary", "true"), ("canary-weight", "100")]);
    vec![
        (json!({}), rules_to(HOST, &["/app"], "theirs"), "/app"),
        (json!({}), rules_to(HOST, &["/app/login"], "theirs"), "/app/login"),
        (canary, rules_to(HOST, &["/app"], "theirs"), "/app"),
        (json!({}), json!({"defaultBackend": backend("theirs")}), "/elsewhere"),
    ]
}

#[test]
fn another_namespace_gets_no_requests_for_an_owned_host() {
    for (foreign, spec, path) in takeover_attempts() {
        let outcome = |mode: &str, own_annotations: Value| {
            route_outcome(
                &contested(mode, (HOST, own_annotations), (foreign.clone(), spec.clone())),
                &format!("{HOST}{path}"),
            )
        };
        assert_eq!(outcome("enforce", json!({})), if path == "/elsewhere" { "" } else { "pod1" }, "{spec}");
        assert_eq!(outcome("enforce", json!({"xebec.dev/share-hosts-with": "other"})), "pod9", "{spec}");
        assert_eq!(outcome("warn", json!({})), "pod9", "{spec}");
    }
}

#[test]
fn owned_wildcard_is_not_overridden_by_foreign_rules_aliases_redirects_or_certificates() {
    let tls = json!({"defaultBackend": backend("theirs"), "tls": [{"hosts": [HOST], "secretName": "tls"}]});
    for foreign in [
        (json!({}), rules_to(HOST, &["/"], "theirs")),
        (annotations(&[("server-alias", HOST)]), rules_to("other.example", &["/"], "theirs")),
        (annotations(&[("from-to-www-redirect", "true")]), rules_to(&format!("www.{HOST}"), &["/"], "theirs")),
        (json!({}), tls),
    ] {
        let table = contested("enforce", ("*.shop.example", json!({})), foreign.clone());
        assert_eq!(route_outcome(&table, &format!("{HOST}/app")), "pod1", "{foreign:?}");
        let served = |host| table.certificate(EntryPoint::Https, Some(host)).unwrap().cert[0].clone();
        assert_eq!(served(HOST), served("www.shop.example"), "{foreign:?}");
    }
}

#[test]
fn conflict_is_reported_on_both_objects() {
    for (mode, effect) in [("enforce", "is not served"), ("warn", "ingress-hosts=enforce")] {
        let reported = messages(&contested(mode, (HOST, json!({})), (json!({}), rules_to(HOST, &["/x"], "theirs"))));
        let starts = ["other/old HostTaken: login.shop.example belongs to namespace shop", "shop/web HostContested"];
        assert_eq!(reported.len(), 2, "{reported:?}");
        assert!(
            reported.iter().zip(starts).all(|(message, start)| message.starts_with(start) && message.contains(effect)),
            "{reported:?}"
        );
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
        assert!(is_valid_for(&table.certificate(EntryPoint::Https, Some(HOST)).unwrap(), HOST), "{host}");
    }
}

#[test]
fn a_foreign_wildcard_does_not_hide_the_owners_rules_for_all_hosts() {
    let mut owner_spec = rules_to("", &["/"], "a");
    owner_spec["tls"] = json!([{"hosts": [HOST]}]);
    let foreign = in_namespace(ingress("new", "2", &json!({}), rules_to("*.shop.example", &["/"], "b")), "other");
    let table = table(vec![ingress("web", "1", &json!({}), owner_spec), foreign, security("ingress-hosts", "enforce")]);
    check(&table, &[("login.shop.example/", "pod1"), ("www.shop.example/", "no endpoints")]);
}

/// Builds a table in which `shop` routes `HOST`, and the older `other` routes only `www.shop.example` but has a
/// certificate for `foreign_tls_host`, which an earlier release recorded as its own.
fn with_foreign_certificate(foreign_tls_host: &str, own_tls: Value) -> Table {
    let mut foreign = rules_to("www.shop.example", &["/"], "b");
    foreign["tls"] = json!([{"hosts": [foreign_tls_host], "secretName": "tls"}]);
    let mut own = rules_to(HOST, &["/"], "a");
    own["tls"] = own_tls;
    table(vec![
        in_namespace(ingress("old", "1", &json!({}), foreign), "other"),
        in_namespace(secret("tls", &["*.shop.example", "other.example"]), "other"),
        ingress("web", "2", &json!({}), own),
        secret("tls", &["*.shop.example"]),
        security("ingress-hosts", "enforce"),
        host_record(&json!({foreign_tls_host.replace('*', "_"): "other"}), ""),
    ])
}

#[test]
fn certificate_neither_claims_nor_serves_a_host_that_another_namespace_routes() {
    for (tls_host, expected) in
        [("*.shop.example", &[][..]), (HOST, &["other/old HostTaken", "shop/web HostContested"])]
    {
        let table = with_foreign_certificate(tls_host, json!([]));
        check(&table, &[("login.shop.example/", "pod1")]);
        assert!(table.certificate(EntryPoint::Https, Some(HOST)).is_none() && !table.has_https(HOST), "{tls_host}");
        let reported = messages(&table);
        let reasons = reported.iter().filter_map(|message| message.split(':').next());
        assert_eq!(Vec::from_iter(reasons.filter(|reason| reason.contains(" Host"))), expected);
    }
}

#[test]
fn each_namespace_serves_its_own_certificate_for_the_same_wildcard() {
    let table = with_foreign_certificate("*.shop.example", json!([{"hosts": ["*.shop.example"], "secretName": "tls"}]));
    let is_foreign = |host| is_valid_for(&table.certificate(EntryPoint::Https, Some(host)).unwrap(), "other.example");
    assert!(!is_foreign(HOST) && is_foreign("www.shop.example"));
}
