mod annotations;
mod destinations;
mod guards;
mod ownership;

use http::Request;
use serde_json::{Value, json};

use super::testing::{backend, find, ingress, path, secret, service, services, set, world};
use super::*;

fn get(url: &str) -> Request<()> {
    Request::get(format!("http://{url}")).body(()).unwrap()
}

/// Whose pod a request gets to, and which path it is asked for there: `web`, `web /x`, or nothing.
fn lead(table: &Table, url: &str) -> String {
    let Some(found) = find(table, EntryPoint::Http, &get(url)) else { return String::new() };
    let service = match found.backend.unwrap().endpoints.first() {
        Some(endpoint) => format!("pod{}", endpoint.port()),
        None => "nobody".to_owned(),
    };
    found.path.map_or(service.clone(), |path| format!("{service} {path}"))
}

fn table(ingresses: Vec<Value>) -> Table {
    world(&[ingresses, services()].concat()).table()
}

fn rules(hosts: &[(&str, Value)]) -> Value {
    let rule = |(host, paths): &(&str, Value)| match *host {
        "" => json!({"http": {"paths": paths}}),
        host => json!({"host": host, "http": {"paths": paths}}),
    };
    json!({"rules": hosts.iter().map(rule).collect::<Vec<_>>()})
}

fn check(table: &Table, cases: &[(&str, &str)]) {
    for (url, expected) in cases {
        assert_eq!(lead(table, url), *expected, "{url}");
    }
}

fn messages(table: &Table) -> Vec<String> {
    table
        .problems()
        .iter()
        .map(|problem| format!("{} {}: {}", problem.owner.name, problem.reason, problem.message))
        .collect()
}

#[test]
fn the_closest_host_is_chosen_before_any_path() {
    let spec = rules(&[
        ("a.example", json!([path("Prefix", "/a", "a")])),
        ("*.a.example", json!([path("Prefix", "/", "b")])),
        ("", json!([path("Prefix", "/", "c")])),
    ]);
    let table = table(vec![ingress("web", "", &json!({}), spec)]);
    assert_eq!(messages(&table), [""; 0]);
    check(
        &table,
        &[
            ("a.example/a", "pod1"),
            ("a.example/b", ""),
            ("x.a.example/b", "pod2"),
            ("x.y.a.example/b", "pod3"),
            ("b.example/", "pod3"),
        ],
    );
}

#[test]
fn the_longest_path_wins_and_an_exact_one_before_it() {
    let paths = json!([
        path("Prefix", "/", "a"),
        path("Prefix", "/shop/", "b"),
        path("Prefix", "/shop/cart", "c"),
        path("Exact", "/shop/cart", "d"),
        path("ImplementationSpecific", "/v1.0", "d"),
    ]);
    let table = table(vec![ingress("web", "", &json!({}), rules(&[("a.example", paths)]))]);
    check(
        &table,
        &[
            ("a.example/", "pod1"),
            ("a.example/shopping", "pod1"),
            ("a.example/shop", "pod2"),
            ("a.example/shop/", "pod2"),
            ("a.example/shop/cart", "pod4"),
            ("a.example/shop/cart/", "pod3"),
            ("a.example/shop/cart/1/2/3", "pod3"),
            ("a.example/shop/cart/../x", "pod2"),
            ("a.example/v1.0/x", "pod4"),
            ("a.example/v1x0/x", "pod1"),
        ],
    );
}

#[test]
fn what_no_rule_fits_goes_to_a_default_backend() {
    let mut with_rules = rules(&[("a.example", json!([path("Exact", "/", "a")]))]);
    with_rules["defaultBackend"] = backend("b");
    let with_rules = ingress("one", "", &json!({}), with_rules);
    let other = ingress("two", "", &json!({}), rules(&[("b.example", json!([path("Exact", "/", "d")]))]));
    let of_all = ingress("three", "", &json!({}), json!({"defaultBackend": backend("c")}));
    let present = |ingresses: &[&Value]| table(ingresses.iter().map(|one| (*one).clone()).collect());
    check(
        &present(&[&with_rules, &other, &of_all]),
        &[("a.example/", "pod1"), ("a.example/x", "pod2"), ("b.example/x", "pod3"), ("c.example/x", "pod3")],
    );
    check(&present(&[&with_rules, &other]), &[("a.example/x", "pod2"), ("b.example/x", ""), ("c.example/x", "pod2")]);
}

#[test]
fn of_two_that_claim_a_path_the_older_has_it() {
    let claim = |name: &str, created: &str, to: &str| {
        let paths = json!([path("Prefix", "/", to), path("Prefix", "/x", to), path("Prefix", "/x/", to)]);
        ingress(name, created, &json!({}), rules(&[("a.example", paths)]))
    };
    let older = claim("z", "2026-01-01T00:00:00Z", "a");
    let younger = claim("a", "2026-01-02T00:00:00Z", "b");
    let table = table(vec![younger, older]);
    check(&table, &[("a.example/", "pod1"), ("a.example/x", "pod1")]);
    let told =
        |path: &str| format!("shop/a PathTaken: a.example{path} leads where Ingress shop/z says, which is older");
    assert_eq!(messages(&table), ["/", "/x", "/x/"].map(told));
    assert_eq!(table.problems()[0].uid, "a");
}

#[test]
fn paths_are_rewritten_by_patterns() {
    let annotations = |target: &str| json!({"nginx.ingress.kubernetes.io/rewrite-target": target});
    let groups = json!([path("ImplementationSpecific", "/api(/|$)(.*)", "a"), path("Prefix", "/plain", "b")]);
    let root = json!([path("Prefix", "/", "c")]);
    let table = table(vec![
        ingress("api", "1", &annotations("/$2"), rules(&[("a.example", groups)])),
        ingress("web", "2", &annotations("/"), rules(&[("a.example", root)])),
    ]);
    check(
        &table,
        &[
            ("a.example/api/v1/x", "pod1 /v1/x"),
            ("a.example/API", "pod1 /"),
            ("a.example/apis", "pod3"),
            ("a.example/plain/x", "pod2 /"),
            ("a.example/css/x", "pod3"),
        ],
    );
}

#[test]
fn only_ingresses_of_our_classes_count() {
    let with = |class: Value, annotations: Value| {
        let mut one = ingress("web", "", &annotations, rules(&[("", json!([path("Prefix", "/", "a")]))]));
        one["spec"]["ingressClassName"] = class;
        one
    };
    let old = "kubernetes.io/ingress.class";
    for (class, annotations, expected) in [
        (json!("xebec"), json!({}), "pod1"),
        (json!("nginx"), json!({}), ""),
        (json!(null), json!({}), ""),
        (json!(null), json!({old: "xebec"}), "pod1"),
        (json!(null), json!({old: "nginx"}), ""),
    ] {
        check(&table(vec![with(class, annotations)]), &[("a.example/", expected)]);
    }
    let default = json!({"ingressclass.kubernetes.io/is-default-class": "true"});
    let class = json!({"kind": "IngressClass", "metadata": {"name": "other", "annotations": default}, "spec": {"controller": "xebec.io/ingress"}});
    check(&table(vec![with(json!(null), json!({})), class]), &[("a.example/", "pod1")]);
}

#[test]
fn what_leads_nowhere_is_told() {
    let paths = json!([
        path("Prefix", "/gone", "gone"),
        {"pathType": "Prefix", "path": "/port", "backend": {"service": {"name": "a", "port": {"name": "admin"}}}},
        {"pathType": "Prefix", "path": "/bucket", "backend": {"resource": {"kind": "Bucket", "name": "b"}}},
        path("Prefix", "/out", "out"),
        path("Prefix", "/(?!x)", "a"),
    ]);
    let external = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "out", "namespace": "shop"},
        "spec": {"type": "ExternalName"},
    });
    let annotations = json!({"nginx.ingress.kubernetes.io/use-regex": "true"});
    let mut spec = rules(&[("a.example", paths)]);
    spec["tls"] = json!([{"hosts": ["a.example"], "secretName": "none"}]);
    let table = table(vec![ingress("web", "", &annotations, spec), external]);
    check(
        &table,
        &[("a.example/gone", "nobody"), ("a.example/port", "nobody"), ("a.example/out", "nobody"), ("a.example/x", "")],
    );
    let messages = messages(&table);
    let told = [
        "BadBackend: a backend that is not a Service leads nowhere",
        "BadPath: a.example/(?!x) leads nowhere, since it is no regular expression: ",
        "NoBackend: Service shop/a has no TCP port \"admin\"",
        "NoBackend: Service shop/out is of type ExternalName and names no host that an Ingress may lead to",
        "NoBackend: there is no Service shop/gone",
        "NoCertificate: there is no Secret shop/none",
    ];
    assert_eq!(messages.len(), told.len(), "{messages:?}");
    for (message, expected) in messages.iter().zip(told) {
        assert!(message.starts_with(&format!("shop/web {expected}")), "{message}");
    }
}

#[test]
fn pods_that_end_get_requests_only_while_there_are_no_others() {
    let mut world = world(&[ingress("web", "", &json!({}), rules(&[("", json!([path("Prefix", "/", "a")]))]))]);
    let mut objects = service("a", Some("kubernetes.io/h2c"), &[([10, 0, 0, 1], 1).into(), ([10, 0, 0, 2], 1).into()]);
    objects.iter().for_each(|object| set(&mut world, object));
    let found = |world: &mut World| find(&world.table(), EntryPoint::Http, &get("a.example/")).unwrap();
    let backend = |world: &mut World| (*found(world).backend.unwrap()).clone();
    let both: [SocketAddr; 2] = [([10, 0, 0, 1], 1).into(), ([10, 0, 0, 2], 1).into()];
    assert_eq!(backend(&mut world), Backend { protocol: Protocol::H2c, endpoints: both.to_vec(), outside: None });
    objects[1]["endpoints"][0]["conditions"] = json!({"ready": false, "serving": true, "terminating": true});
    set(&mut world, &objects[1]);
    assert_eq!(backend(&mut world).endpoints, both[1..]);
    world.remove(Source::EndpointSlice, &super::testing::name(&objects[2]));
    assert_eq!(backend(&mut world).endpoints, both[..1]);
    objects[1]["endpoints"][0]["conditions"] = json!({"ready": false, "serving": false, "terminating": true});
    set(&mut world, &objects[1]);
    assert_eq!(backend(&mut world).endpoints, []);
}

#[test]
fn a_pod_of_both_families_is_one_endpoint() {
    let rules = rules(&[("", json!([path("Prefix", "/", "a")]))]);
    let mut world = world(&[ingress("web", "", &json!({}), rules)]);
    let mut check = |pods: &[SocketAddr], expect: &[SocketAddr]| {
        service("a", None, pods).iter().for_each(|object| set(&mut world, object));
        let backend = find(&world.table(), EntryPoint::Http, &get("a.example/")).unwrap().backend.unwrap();
        assert_eq!(backend.endpoints, expect);
    };
    let (v4, v6): (SocketAddr, SocketAddr) = (([10, 0, 0, 1], 1).into(), "[fd00::1]:1".parse().unwrap());
    check(&[v6], &[v6]);
    check(&[v6, v4], &[v4]);
}

#[test]
fn certificates_are_found_by_host() {
    let mut spec = rules(&[("a.example", json!([path("Prefix", "/", "a")]))]);
    spec["tls"] = json!([{"secretName": "one"}, {"secretName": "two", "hosts": ["*.b.example", "c.example"]}]);
    let objects =
        vec![ingress("web", "", &json!({}), spec), secret("one", &["a.example"]), secret("two", &["*.b.example"])];
    let mut world = world(&objects);
    assert_eq!(world.secrets(), BTreeSet::from(["one", "two"].map(|name| Name::new("shop", name))));
    let table = world.table();
    let shown = |host: &str| table.certificate(EntryPoint::Https, Some(host)).map(|found| found.cert[0].clone());
    assert!(shown("a.example").is_some() && shown("a.example") != shown("x.b.example"));
    assert_eq!(shown("x.b.example"), shown("c.example"));
    assert_eq!([shown("b.example"), shown("x.y.b.example")], [None, None]);
    assert!(table.certificate(EntryPoint::Https, None).is_none());
    let certificates =
        messages(&table).into_iter().filter(|message| message.contains("ertificate")).collect::<Vec<_>>();
    assert_eq!(certificates, ["shop/web NoCertificate: the certificate of Secret shop/two is not for c.example"]);
}

#[test]
fn a_certificate_for_all_hosts_sends_nobody_to_https_whom_it_is_not_for() {
    let all = json!({"defaultBackend": backend("a"), "tls": [{"secretName": "one"}]});
    let table = world(&[ingress("all", "", &json!({}), all), secret("one", &["a.example"])]).table();
    assert!(table.certificate(EntryPoint::Https, Some("b.example")).is_some());
    assert_eq!(["a.example", "b.example", "192.0.2.1"].map(|host| table.has_https(host)), [true, false, false]);
}

#[test]
fn a_certificate_that_does_not_fit_its_key_is_told_and_not_shown() {
    let spec = json!({"defaultBackend": backend("a"), "tls": [{"secretName": "one", "hosts": ["a.example"]}]});
    let (mut mixed, other) = (secret("one", &["a.example"]), secret("other", &["a.example"]));
    mixed["data"]["tls.key"] = other["data"]["tls.key"].clone();
    let table = table(vec![ingress("web", "", &json!({}), spec), mixed]);
    assert!(table.certificate(EntryPoint::Https, Some("a.example")).is_none());
    let messages = messages(&table);
    assert!(messages[0].starts_with("shop/web NoCertificate: Secret shop/one: TLS cannot use it"), "{messages:?}");
}

#[test]
fn certificates_are_looked_into_when_they_change() {
    let spec = json!({"defaultBackend": backend("a"), "tls": [{"secretName": "one", "hosts": ["a.example"]}]});
    let mut world = world(&[ingress("web", "", &json!({}), spec), secret("one", &["a.example"])]);
    let first = world.table().certificates;
    services().iter().for_each(|object| set(&mut world, object));
    assert!(Arc::ptr_eq(&first, &world.table().certificates));
    set(&mut world, &secret("one", &["a.example"]));
    let shown = |certificates: &Certificates| certificates.find("a.example").map(|(found, _)| found.cert[0].clone());
    assert_ne!(shown(&first), shown(&world.table().certificates));
    world.remove(Source::Secret, &Name::new("shop", "one"));
    assert_eq!(shown(&world.table().certificates), None);
}

#[test]
fn pods_behind_services_that_no_rule_names_cost_no_table() {
    let spec = rules(&[("a.example", json!([path("Prefix", "/", "a")]))]);
    let mut world = world(&[vec![ingress("web", "", &json!({}), spec)], services()].concat());
    assert!(world.has_changed(), "there was none yet");
    let mut made = 0;
    let mut hear = |objects: Vec<Value>| {
        objects.iter().for_each(|object| set(&mut world, object));
        if world.has_changed() {
            made += 1;
            check(&world.table(), &[("a.example/", "pod9")]);
        }
        made
    };
    let pods = |port: u16| [SocketAddr::from(([10, 0, 0, 2], port))];
    assert_eq!(hear(service("a", None, &pods(9))), 1);
    for number in 0..1_000 {
        assert_eq!(hear(service(&format!("other-{number}"), None, &pods(7))), 1);
    }
    assert_eq!(hear(service("a", None, &pods(9))), 2);
}
