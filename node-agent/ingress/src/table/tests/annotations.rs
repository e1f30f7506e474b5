//! Annotations that change who gets a request, or by which host.

use super::*;

/// Annotations of ingress-nginx.
pub(super) fn annotations(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(name, value)| (format!("nginx.ingress.kubernetes.io/{name}"), json!(value))).collect()
}

pub(super) fn to(host: &str, paths: &[&str], service: &str) -> Value {
    let paths: Vec<Value> = paths.iter().map(|text| path("Prefix", text, service)).collect();
    rules(&[(host, json!(paths))])
}

#[test]
fn a_canary_gets_some_requests_of_the_rule_that_another_ingress_has() {
    let first = ingress("first", "2", &json!({}), to("a.example", &["/", "/x"], "a"));
    let canary = |more: (&str, &str), paths: &[&str]| {
        ingress("canary", "1", &annotations(&[("canary", "true"), more]), to("a.example", paths, "b"))
    };
    let some = table(vec![first.clone(), canary(("canary-weight", "1"), &["/x/"])]);
    check(&some, &[("a.example/", "pod1"), ("a.example/x", "pod2")]);
    assert_eq!(messages(&some), [""; 0]);
    let named = table(vec![first.clone(), canary(("canary-by-header", "new"), &["/"])]);
    check(&named, &[("a.example/", "pod1")]);
    let asked = Request::get("http://a.example/").header("new", "always").body(()).unwrap();
    assert_eq!(find(&named, EntryPoint::Http, &asked).unwrap().backend.unwrap().endpoints[0].port(), 2);
    let lost = table(vec![first, canary(("canary-weight", "100"), &["/y"])]);
    check(&lost, &[("a.example/y", "pod1")]);
    let told = "shop/canary BadCanary: there are no requests for the canary of a.example/y, which no other Ingress has";
    assert_eq!(messages(&lost), [told]);
}

#[test]
fn a_canary_without_pods_gets_nothing() {
    let weight = annotations(&[("canary", "true"), ("canary-weight", "100")]);
    let canary = ingress("canary", "1", &weight, to("a.example", &["/"], "gone"));
    let first = ingress("first", "2", &json!({}), to("a.example", &["/"], "a"));
    check(&table(vec![first, canary]), &[("a.example/", "pod1")]);
}

#[test]
fn a_service_may_lead_out_of_the_cluster() {
    let outside = |name: &str, host: &str, ports: Value| {
        let spec = json!({"type": "ExternalName", "externalName": host, "ports": ports});
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec})
    };
    let mut objects = vec![
        outside("plain", "api.example.", json!([])),
        outside("mapped", "api.example", json!([{"port": 80, "targetPort": 8080}])),
        outside("other", "api.example", json!([{"port": 81}])),
        outside("own", "127.0.0.1", json!([])),
    ];
    for name in ["plain", "mapped", "other", "own"] {
        objects.push(ingress(name, "", &json!({}), to(&format!("{name}.example"), &["/"], name)));
    }
    let table = world(&objects).table();
    let found =
        |name: &str| find(&table, EntryPoint::Http, &get(&format!("{name}.example/"))).unwrap().backend.unwrap();
    let host = "api.example".to_owned();
    assert_eq!(found("plain").outside, Some((host.clone(), 80)));
    assert_eq!(found("mapped").outside, Some((host, 8080)));
    assert!(!found("other").is_there() && !found("own").is_there());
    assert_eq!(messages(&table).len(), 2);
}

#[test]
fn hosts_may_have_more_names() {
    let aliases = annotations(&[("server-alias", "c.example, b.example, *.d.example")]);
    let table = table(vec![
        ingress("one", "1", &aliases, to("a.example", &["/"], "a")),
        ingress("two", "2", &json!({}), to("a.example", &["/x"], "b")),
        ingress("three", "3", &json!({}), to("b.example", &["/"], "c")),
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
fn the_other_form_of_a_host_leads_to_it() {
    let both = annotations(&[("from-to-www-redirect", "true")]);
    let mut with_tls = to("www.a.example", &["/"], "a");
    with_tls["tls"] = json!([{"hosts": ["www.a.example"], "secretName": "tls"}]);
    let table = table(vec![
        ingress("one", "1", &both, with_tls),
        ingress("two", "2", &both, to("b.example", &["/"], "b")),
        ingress("three", "3", &json!({}), to("www.b.example", &["/"], "c")),
        secret("tls", &["www.a.example", "a.example"]),
    ]);
    check(&table, &[("www.a.example/", "pod1"), ("b.example/", "pod2"), ("www.b.example/", "pod3")]);
    let found = find(&table, EntryPoint::Http, &get("a.example/")).unwrap();
    let (authority, uri) = ("a.example".parse().unwrap(), "/x?y=z".parse().unwrap());
    let requested = RequestUrl { is_secure: true, authority: &authority, uri: &uri };
    let (code, place) = found.route.options.redirects.find(requested, b"/x").unwrap();
    assert_eq!((code.as_u16(), place.as_str()), (308, "https://www.a.example/x?y=z"));
    assert!(table.certificate(EntryPoint::Https, Some("a.example")).is_some());
}

#[test]
fn passwords_by_which_nobody_can_log_in_are_told() {
    let login = annotations(&[("auth-type", "basic"), ("auth-secret", "people")]);
    let told = |hash: &str| {
        let file = k8s_openapi::ByteString(format!("jane:$apr1$a$b\njohn:{hash}\n").into_bytes());
        let metadata = json!({"name": "people", "namespace": "shop"});
        let people = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"auth": file}});
        messages(&table(vec![ingress("web", "", &login, to("a.example", &["/"], "a")), people]))
    };
    assert_eq!(told("$2y$04$a"), [""; 0]);
    let expected = "shop/web BadAnnotation: nginx.ingress.kubernetes.io/auth-secret must have passwords hashed by \
                    MD5 ($apr1$), bcrypt ($2y$, of cost 15 at most) or SHA-1 ({SHA}): nobody can log in by the \
                    others in Secret shop/people";
    assert_eq!([told("$5$a$b"), told("$6$a$b")], [[expected], [expected]]);
}

#[test]
fn passwords_of_another_namespace_are_not_used() {
    let login = annotations(&[("auth-type", "basic"), ("auth-secret", "till/people")]);
    let file = k8s_openapi::ByteString(b"jane:$apr1$a$b".to_vec());
    let metadata = json!({"name": "people", "namespace": "till"});
    let people = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"auth": file}});
    let table = table(vec![ingress("web", "", &login, to("a.example", &["/"], "a")), people]);
    let found = find(&table, EntryPoint::Http, &get("a.example/")).unwrap();
    assert!(!table.has_passwords(&found.route));
    let why = "Secret till/people is of another namespace";
    assert_eq!(
        messages(&table),
        [format!("shop/web NoPasswords: its Ingress is closed, since nobody can log in: {why}")]
    );
}
