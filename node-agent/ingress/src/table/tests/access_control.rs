//! Tests that access control applies to every request that it is meant for, or else the route fails closed.

use super::annotations::{annotations, rules_to};
use super::*;

const ALLOWLIST: (&str, &str) = ("whitelist-source-range", "192.0.2.0/24");
const REGEX: (&str, &str) = ("use-regex", "true");

type Annotations<'a> = &'a [(&'a str, &'a str)];

/// Builds a table from Ingresses of one host, given as annotations and paths, oldest first.
fn site(ingresses: &[(Annotations<'_>, &[&str])]) -> Table {
    let numbered = ingresses.iter().zip(0..).map(|((pairs, paths), age)| {
        ingress(&format!("i{age}"), &format!("{age}"), &annotations(pairs), rules_to("a.example", paths, "a"))
    });
    table(numbered.collect())
}

fn check_access(table: &Table, cases: &[(&str, &str)]) {
    for (path, expected) in cases {
        let options = find(table, EntryPoint::Http, &get(&format!("a.example{path}"))).unwrap().route.options.clone();
        let is_allowed = options.allows([203, 0, 113, 1].into());
        let found = [(options.is_closed, "closed"), (!is_allowed, "guarded")].into_iter().find(|(holds, _)| *holds);
        assert_eq!(found.map_or("open", |(_, word)| word), *expected, "{path}");
    }
}

fn reasons(table: &Table) -> Vec<String> {
    table.problems().iter().map(|problem| format!("{} {}", problem.owner.name.name, problem.reason)).collect()
}

#[test]
fn invalid_restricted_pattern_fails_closed_for_its_prefix() {
    let table = site(&[(&[], &["/"]), (&[ALLOWLIST, REGEX], &["/staff/(?!ping).*"])]);
    check_access(&table, &[("/staff/list", "closed"), ("/STAFF/list", "closed"), ("/shop", "open")]);
    assert_eq!(reasons(&table), ["i1 BadPath"]);
}

#[test]
fn regular_expressions_apply_to_all_paths_of_a_host() {
    let restricted = ["/v[12]/staff", "/books", "/shelf/", "/c++"];
    for switch in [REGEX, ("rewrite-target", "/$1")] {
        let table = site(&[(&[], &["/"]), (&[switch], &["/page/([0-9]+)"]), (&[ALLOWLIST], &restricted)]);
        let paths = ["/books", "/v1/staff", "/BOOKS", "/books.csv", "/shelf", "/c++"];
        check_access(&table, &paths.map(|path| (path, "guarded")));
        check_access(&table, &[("/v3/staff", "open")]);
    }
    check_access(
        &site(&[(&[], &["/"]), (&[ALLOWLIST], &restricted)]),
        &[("/books/1", "guarded"), ("/books.csv", "open")],
    );
}

#[test]
fn restricted_exact_path_is_a_pattern_on_a_regex_host() {
    let exact = rules(&[("a.example", json!([path("Exact", "/books", "a")]))]);
    let table = table(vec![
        ingress("site", "1", &annotations(&[REGEX]), rules_to("a.example", &["/"], "a")),
        ingress("books", "2", &annotations(&[ALLOWLIST]), exact),
    ]);
    check_access(&table, &[("/books", "guarded"), ("/Books/", "guarded"), ("/", "open")]);
}

#[test]
fn general_pattern_does_not_shadow_a_restricted_path() {
    let table = site(&[(&[REGEX], &["/(.*)"]), (&[ALLOWLIST], &["/a"]), (&[], &["/api", "/b"])]);
    check_access(&table, &[("/a/x", "guarded"), ("/x", "open")]);
    let owner = |url: &str| find(&table, EntryPoint::Http, &get(url)).unwrap().route.owner.name.name.clone();
    assert_eq!([owner("a.example/api/x"), owner("a.example/b/x")], ["i2", "i0"]);
    assert_eq!(reasons(&table), ["i2 PathHidden"]);
}

#[test]
fn restricted_pattern_stays_a_regex_despite_malformed_annotations() {
    let table = site(&[(&[], &["/"]), (&[ALLOWLIST, ("use-regex", "yes")], &["/staff/.*"])]);
    check_access(&table, &[("/staff/x", "guarded")]);
    let table = site(&[(&[], &["/"]), (&[("rewrite-target", "/$geoip_city/$1")], &["/staff/(.*)"])]);
    check_access(&table, &[("/staff/x", "closed"), ("/", "open")]);
}

#[test]
fn server_snippet_makes_all_ingresses_of_its_host_fail_closed() {
    let snippet = |name| site(&[(&[], &["/"]), (&[(name, "location /private { return 404; }")], &["/a"])]);
    check_access(&snippet("server-snippet"), &[("/private", "closed"), ("/a", "closed")]);
    assert_eq!(reasons(&snippet("server-snippet")), ["i0 HostClosed", "i1 UnknownAnnotation"]);
    check_access(&snippet("configuration-snippet"), &[("/", "open"), ("/a", "closed")]);
}

#[test]
fn dropping_a_rule_does_not_bypass_its_access_control() {
    check_access(&site(&[(&[], &["/", "/a"]), (&[ALLOWLIST], &["/a"])]), &[("/a", "closed"), ("/", "open")]);
    let bucket =
        json!([{"pathType": "Prefix", "path": "/b", "backend": {"resource": {"kind": "Bucket", "name": "b"}}}]);
    let open = ingress("site", "1", &json!({}), rules_to("a.example", &["/"], "a"));
    let restricted = ingress("bucket", "2", &annotations(&[ALLOWLIST]), rules(&[("a.example", bucket)]));
    check_access(&table(vec![open.clone(), restricted]), &[("/b", "guarded")]);
    let canary = annotations(&[ALLOWLIST, ("canary", "true"), ("canary-weight", "100")]);
    let table = table(vec![open, ingress("canary", "2", &canary, rules_to("a.example", &["/"], "b"))]);
    check(&table, &[("a.example/", "pod1")]);
    assert_eq!(reasons(&table), ["canary BadCanary"]);
}

/// Builds a table with a public `/` and one annotated path of type `ImplementationSpecific`.
fn beside_public_root(annotations: &Value, text: &str) -> Table {
    table(vec![
        ingress("site", "1", &json!({}), rules_to("a.example", &["/"], "a")),
        ingress("admin", "2", annotations, rules(&[("a.example", json!([path("ImplementationSpecific", text, "b")]))])),
    ])
}

#[test]
fn implementation_specific_path_guards_every_path_that_starts_with_it() {
    let guarded = beside_public_root(&annotations(&[ALLOWLIST]), "/admin");
    check_access(&guarded, &[("/admin.html", "guarded"), ("/admins/1", "guarded"), ("/admi", "open")]);
    let closed = beside_public_root(&json!({"konghq.com/plugins": "key-auth"}), "/admin");
    check_access(&closed, &[("/admin.html", "closed")]);
    check(&beside_public_root(&json!({}), "/admin"), &[("a.example/admin.html", "pod1")]);
}

#[test]
fn conflicting_path_closes_all_that_its_guard_covers() {
    let admin = rules(&[("a.example", json!([path("ImplementationSpecific", "/admin", "b")]))]);
    let table = table(vec![
        ingress("site", "1", &json!({}), rules_to("a.example", &["/", "/admin"], "a")),
        ingress("admin", "2", &annotations(&[ALLOWLIST]), admin),
    ]);
    check_access(&table, &[("/admin.html", "closed"), ("/", "open")]);
}

#[test]
fn guard_covers_the_path_syntax_of_other_controllers() {
    for (text, closed, open) in [
        ("/admin/*", "/admin/", "/administrator"),
        ("/admin/*", "/admin", "/admi"),
        ("/admin*", "/admins/1", "/admi"),
        ("/*/edit", "/page/1/edit", "/page/1"),
        ("/*.php", "/a%0A/b.php", "/b.png"),
        ("/v?/staff", "/v2/staff", "/v2/shop"),
        ("/admin/.*", "/admin/x", "/shop"),
        ("/(staff|admin)", "/admin/x", "/shop"),
        ("/~/users/\\d+", "/users/7", "/users/me"),
        ("/users/{id}/edit", "/users/7/edit", "/shop"),
        ("/users/:id/edit", "/users/7/edit", "/users/7"),
    ] {
        let table = beside_public_root(&json!({"alb.ingress.kubernetes.io/auth-type": "oidc"}), text);
        check_access(&table, &[(closed, "closed"), (open, "open")]);
    }
    check_access(&beside_public_root(&annotations(&[ALLOWLIST]), "/admin/*"), &[("/admin/x", "guarded")]);
    assert_eq!(reasons(&beside_public_root(&json!({}), "/admin/*")), ["admin BadPath"]);
}

#[test]
fn ingress_for_a_private_network_is_not_served_to_everyone() {
    for (key, value, expected) in [
        ("traefik.ingress.kubernetes.io/router.entrypoints", "internal", "closed"),
        ("traefik.ingress.kubernetes.io/router.entrypoints", "vpn, websecure-lan", "closed"),
        ("traefik.ingress.kubernetes.io/router.entrypoints", "internal, web", "open"),
        ("traefik.ingress.kubernetes.io/frontend-entry-points", "office", "closed"),
        ("traefik.ingress.kubernetes.io/frontend-entry-points", "http,https", "open"),
        ("alb.ingress.kubernetes.io/scheme", "internal", "closed"),
        ("alb.ingress.kubernetes.io/scheme", "internet-facing", "open"),
        ("alb.ingress.kubernetes.io/address-type", "intranet", "closed"),
        ("alb.ingress.kubernetes.io/conditions.web", r#"[{"field":"source-ip"}]"#, "closed"),
        ("alb.ingress.kubernetes.io/actions.no", r#"{"type":"fixed-response"}"#, "closed"),
        ("alb.ingress.kubernetes.io/actions.ssl-redirect", r#"{"type":"redirect"}"#, "open"),
        ("alb.ingress.kubernetes.io/healthcheck-path", "/internal/health", "open"),
        ("appgw.ingress.kubernetes.io/use-private-ip", "true", "closed"),
        ("appgw.ingress.kubernetes.io/use-private-ip", "false", "open"),
        ("zalando.org/skipper-predicate", r#"ClientIP("10.0.0.0/8")"#, "closed"),
        ("zalando.org/skipper-routes", "Path(\"/admin\") -> status(403) -> <shunt>", "closed"),
        ("zalando.org/aws-load-balancer-scheme", "internal", "closed"),
        ("konghq.com/methods", "GET", "closed"),
        ("haproxy.org/route-acl", "src 10.0.0.0/8", "closed"),
        ("k8s.ngrok.com/traffic-policy", "login", "closed"),
        ("cert-manager.io/cluster-issuer", "internal", "open"),
    ] {
        let table = beside_public_root(&json!({key: value}), "/admin");
        assert_eq!(reasons(&table).len(), usize::from(expected == "closed"), "{key}: {value}");
        check_access(&table, &[("/admin", expected)]);
    }
}

#[test]
fn passthrough_is_off_where_it_would_bypass_access_control() {
    let passthrough = ("ssl-passthrough", "true");
    let login = ("auth-url", "https://login.example");
    for (table, expected) in [
        (site(&[(&[passthrough], &["/"])]), true),
        (site(&[(&[passthrough, ALLOWLIST], &["/"]), (&[ALLOWLIST], &["/admin"])]), true),
        (site(&[(&[passthrough], &["/"]), (&[ALLOWLIST], &["/admin"])]), false),
        (site(&[(&[passthrough, login], &["/"])]), false),
        (site(&[(&[passthrough], &["/app"]), (&[], &["/"])]), false),
    ] {
        let is_stream = |entry_point, host| {
            matches!(table.route_connection(entry_point, host, &mut |_| 0), ConnectionRoute::Stream(_))
        };
        assert_eq!(is_stream(EntryPoint::Https, "a.example"), expected, "{:?}", messages(&table));
        assert!(!is_stream(EntryPoint::Https, "b.example") && !is_stream(EntryPoint::Http, "a.example"));
        assert!(expected || reasons(&table) == ["i0 BadPassthrough"]);
    }
}
