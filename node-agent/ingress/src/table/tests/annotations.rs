//! Tests annotations that affect routing.

use super::*;

/// Returns annotations with the ingress-nginx prefix.
pub(super) fn annotations(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(name, value)| (format!("nginx.ingress.kubernetes.io/{name}"), json!(value))).collect()
}

pub(super) fn rules_to(host: &str, paths: &[&str], service: &str) -> Value {
    let paths: Vec<Value> = paths.iter().map(|text| path("Prefix", text, service)).collect();
    rules(&[(host, json!(paths))])
}

#[test]
fn canary_gets_selected_requests_of_the_primary_ingress() {
    let primary = ingress("first", "2", &json!({}), rules_to("a.example", &["/", "/x"], "a"));
    let canary = |extra_annotation: (&str, &str), paths: &[&str]| {
        ingress("canary", "1", &annotations(&[("canary", "true"), extra_annotation]), rules_to("a.example", paths, "b"))
    };
    let weighted = table(vec![primary.clone(), canary(("canary-weight", "1"), &["/x/"])]);
    check(&weighted, &[("a.example/", "pod1"), ("a.example/x", "pod2")]);
    assert_eq!(messages(&weighted), [""; 0]);
    let by_header = table(vec![primary.clone(), canary(("canary-by-header", "new"), &["/"])]);
    check(&by_header, &[("a.example/", "pod1")]);
    let request = Request::get("http://a.example/").header("new", "always").body(()).unwrap();
    assert_eq!(find(&by_header, EntryPoint::Http, &request).unwrap().backend.unwrap().endpoints[0].port(), 2);
    let orphaned = table(vec![primary, canary(("canary-weight", "100"), &["/y"])]);
    check(&orphaned, &[("a.example/y", "pod1")]);
    let expected_message =
        "shop/canary BadCanary: the canary for a.example/y gets no requests: no other Ingress has this path";
    assert_eq!(messages(&orphaned), [expected_message]);
}

#[test]
fn canary_without_pods_gets_no_requests() {
    let weight = annotations(&[("canary", "true"), ("canary-weight", "100")]);
    let canary = ingress("canary", "1", &weight, rules_to("a.example", &["/"], "gone"));
    let primary = ingress("first", "2", &json!({}), rules_to("a.example", &["/"], "a"));
    check(&table(vec![primary, canary]), &[("a.example/", "pod1")]);
}

#[test]
fn external_name_service_resolves_to_an_external_host() {
    let external_service = |name: &str, host: &str, ports: Value| {
        let spec = json!({"type": "ExternalName", "externalName": host, "ports": ports});
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec})
    };
    let mut objects = vec![
        external_service("plain", "api.example.", json!([])),
        external_service("mapped", "api.example", json!([{"port": 80, "targetPort": 8080}])),
        external_service("other", "api.example", json!([{"port": 81}])),
        external_service("own", "127.0.0.1", json!([])),
    ];
    for name in ["plain", "mapped", "other", "own"] {
        objects.push(ingress(name, "", &json!({}), rules_to(&format!("{name}.example"), &["/"], name)));
    }
    let table = fixture(&objects).table();
    let found =
        |name: &str| find(&table, EntryPoint::Http, &get(&format!("{name}.example/"))).unwrap().backend.unwrap();
    let host = "api.example".to_owned();
    assert_eq!(found("plain").outside, Some((host.clone(), 80)));
    assert_eq!(found("mapped").outside, Some((host, 8080)));
    assert!(!found("other").has_targets() && !found("own").has_targets());
    assert_eq!(messages(&table).len(), 2);
}

#[test]
fn server_alias_adds_host_names() {
    let aliases = annotations(&[("server-alias", "c.example, b.example, *.d.example")]);
    let table = table(vec![
        ingress("one", "1", &aliases, rules_to("a.example", &["/"], "a")),
        ingress("two", "2", &json!({}), rules_to("a.example", &["/x"], "b")),
        ingress("three", "3", &json!({}), rules_to("b.example", &["/"], "c")),
    ]);
    let cases = [
        ("c.example/", "pod1"),
        ("c.example/x", "pod2"),
        ("x.d.example/", "pod1"),
        ("b.example/", "pod3"),
        ("d.example/", ""),
    ];
    check(&table, &cases);
}

#[test]
fn www_counterpart_redirects_to_the_host() {
    let both = annotations(&[("from-to-www-redirect", "true")]);
    let mut with_tls = rules_to("www.a.example", &["/"], "a");
    with_tls["tls"] = json!([{"hosts": ["www.a.example"], "secretName": "tls"}]);
    let table = table(vec![
        ingress("one", "1", &both, with_tls),
        ingress("two", "2", &both, rules_to("b.example", &["/"], "b")),
        ingress("three", "3", &json!({}), rules_to("www.b.example", &["/"], "c")),
        secret("tls", &["www.a.example", "a.example"]),
    ]);
    check(&table, &[("www.a.example/", "pod1"), ("b.example/", "pod2"), ("www.b.example/", "pod3")]);
    let found = find(&table, EntryPoint::Http, &get("a.example/")).unwrap();
    let (authority, uri) = ("a.example".parse().unwrap(), "/x?y=z".parse().unwrap());
    let requested = RequestUrl { is_secure: true, authority: &authority, uri: &uri };
    let (code, location) = found.route.options.redirects.find(requested, b"/x").unwrap();
    assert_eq!((code.as_u16(), location.as_str()), (308, "https://www.a.example/x?y=z"));
    assert!(table.certificate(EntryPoint::Https, Some("a.example")).is_some());
}

#[test]
fn unsupported_password_hashes_are_reported() {
    let login = annotations(&[("auth-type", "basic"), ("auth-secret", "people")]);
    let messages_for = |hash: &str| {
        let file = k8s_openapi::ByteString(format!("jane:$apr1$a$b\njohn:{hash}\n").into_bytes());
        let metadata = json!({"name": "people", "namespace": "shop"});
        let auth_secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"auth": file}});
        messages(&table(vec![ingress("web", "", &login, rules_to("a.example", &["/"], "a")), auth_secret]))
    };
    assert_eq!(messages_for("$2y$04$a"), [""; 0]);
    let expected = "shop/web BadAnnotation: nginx.ingress.kubernetes.io/auth-secret must have passwords hashed with MD5 \
         ($apr1$), bcrypt ($2y$, cost at most 15) or SHA-1 ({SHA}): users with other hashes in Secret \
         shop/people cannot log in";
    assert_eq!([messages_for("$5$a$b"), messages_for("$6$a$b")], [[expected], [expected]]);
}

#[test]
fn passwords_of_another_namespace_are_not_used() {
    let login = annotations(&[("auth-type", "basic"), ("auth-secret", "till/people")]);
    let file = k8s_openapi::ByteString(b"jane:$apr1$a$b".to_vec());
    let metadata = json!({"name": "people", "namespace": "till"});
    let auth_secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"auth": file}});
    let table = table(vec![ingress("web", "", &login, rules_to("a.example", &["/"], "a")), auth_secret]);
    let found = find(&table, EntryPoint::Http, &get("a.example/")).unwrap();
    assert!(!table.has_passwords(&found.route));
    let reason = "Secret till/people is in another namespace";
    assert_eq!(
        messages(&table),
        [format!("shop/web NoPasswords: the Ingress rejects all requests, because no user can log in: {reason}")]
    );
}

#[test]
fn capture_groups_are_substituted() {
    for (target, expected) in [("$1x$2/$9", "pod1 /xa/"), ("$2", "pod1 /a"), ("/", "pod1 /"), ("/$20", "pod1 /a0")] {
        let spec = rules_to("a.example", &["/shop(/|$)(.*)"], "a");
        let table = table(vec![ingress("web", "", &annotations(&[("rewrite-target", target)]), spec)]);
        check(&table, &[("a.example/shop/a", expected)]);
    }
}

#[test]
fn annotations_that_cannot_take_effect_are_reported() {
    for (annotation, expected) in [
        (("x-forwarded-prefix", "/a"), "needs rewrite-target"),
        (("custom-http-errors", "404"), "needs default-backend"),
        (("custom-http-errors", "404, 200"), "from 400 to 599"),
        (("default-backend", "missing"), "Service shop/missing not found"),
        (("default-backend", "blog/errors"), "in the namespace of the Ingress"),
        (("cors-allow-origin", " "), "list of origins"),
        (("upstream-hash-by", "$geoip_city"), "supported variables"),
    ] {
        let table = table(vec![ingress("web", "", &annotations(&[annotation]), rules_to("a.example", &["/"], "a"))]);
        check(&table, &[("a.example/", "pod1")]);
        assert!(matches!(&messages(&table)[..], [message] if message.contains(expected)), "{:?}", messages(&table));
    }
}

#[test]
fn default_backend_can_have_a_canary() {
    let canary = annotations(&[("canary", "true"), ("canary-weight", "100")]);
    let table = table(vec![
        ingress("first", "1", &json!({}), json!({"defaultBackend": backend("a")})),
        ingress("canary", "2", &canary, json!({"defaultBackend": backend("b")})),
    ]);
    check(&table, &[("a.example/", "pod2")]);
}

#[test]
fn error_pages_come_from_the_global_default_backend_unless_another_tenant_owns_it() {
    for (namespace, expected) in [("shop", true), ("kube-system", true), ("blog", false)] {
        let global = ingress("errors", "", &json!({}), json!({"defaultBackend": backend("b")}));
        let web =
            ingress("web", "", &annotations(&[("custom-http-errors", "404")]), rules_to("a.example", &["/"], "a"));
        let table = table(vec![web, testing::in_namespace(global, namespace)]);
        let route = find(&table, EntryPoint::Http, &get("a.example/")).unwrap().route;
        assert_eq!(table.error_backend(&route).is_some(), expected, "{namespace}");
    }
}
