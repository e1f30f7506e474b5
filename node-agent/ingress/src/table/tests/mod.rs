//! Tests of the routing table that Ingresses produce.

mod access_control;
mod annotations;
mod destinations;
mod ownership;

use http::Request;
use serde_json::{Value, json};

use super::testing::{backend, find, fixture, ingress, path, secret, service, services, set};
use super::*;

fn get(url: &str) -> Request<()> {
    Request::get(format!("http://{url}")).body(()).unwrap()
}

/// Describes the pod that a request is routed to and its rewritten path, if any: `pod1`, `pod1 /x`, or an empty string.
fn route_outcome(table: &Table, url: &str) -> String {
    let Some(found) = find(table, EntryPoint::Http, &get(url)) else { return String::new() };
    let service = match found.backend.unwrap().endpoints.first() {
        Some(endpoint) => format!("pod{}", endpoint.port()),
        None => "no endpoints".to_owned(),
    };
    found.path.map_or(service.clone(), |path| format!("{service} {path}"))
}

fn table(ingresses: Vec<Value>) -> Table {
    fixture(&[ingresses, services()].concat()).table()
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
        assert_eq!(route_outcome(table, url), *expected, "{url}");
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
fn most_specific_host_is_chosen_before_the_path() {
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
fn exact_path_wins_and_then_the_longest_prefix() {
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
fn unmatched_requests_go_to_a_default_backend() {
    let mut with_rules = rules(&[("a.example", json!([path("Exact", "/", "a")]))]);
    with_rules["defaultBackend"] = backend("b");
    let with_rules = ingress("one", "", &json!({}), with_rules);
    let other = ingress("two", "", &json!({}), rules(&[("b.example", json!([path("Exact", "/", "d")]))]));
    let global_default = ingress("three", "", &json!({}), json!({"defaultBackend": backend("c")}));
    let table_of = |ingresses: &[&Value]| table(ingresses.iter().map(|object| (*object).clone()).collect());
    check(
        &table_of(&[&with_rules, &other, &global_default]),
        &[("a.example/", "pod1"), ("a.example/x", "pod2"), ("b.example/x", "pod3"), ("c.example/x", "pod3")],
    );
    check(&table_of(&[&with_rules, &other]), &[("a.example/x", "pod2"), ("b.example/x", ""), ("c.example/x", "pod2")]);
}

#[test]
fn older_ingress_wins_a_path_conflict() {
    let claim = |name: &str, created: &str, to: &str| {
        let paths = json!([path("Prefix", "/", to), path("Prefix", "/x", to), path("Prefix", "/x/", to)]);
        ingress(name, created, &json!({}), rules(&[("a.example", paths)]))
    };
    let older = claim("z", "2026-01-01T00:00:00Z", "a");
    let newer = claim("a", "2026-01-02T00:00:00Z", "b");
    let table = table(vec![newer, older]);
    check(&table, &[("a.example/", "pod1"), ("a.example/x", "pod1")]);
    let expected_message =
        |path: &str| format!("shop/a PathTaken: a.example{path} is already served by the older Ingress shop/z");
    assert_eq!(messages(&table), ["/", "/x", "/x/"].map(expected_message));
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
fn ingresses_of_other_classes_are_ignored() {
    let with = |class: Value, annotations: Value| {
        let mut object = ingress("web", "", &annotations, rules(&[("", json!([path("Prefix", "/", "a")]))]));
        object["spec"]["ingressClassName"] = class;
        object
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
fn invalid_backends_paths_and_secrets_are_reported() {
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
        &[
            ("a.example/gone", "no endpoints"),
            ("a.example/port", "no endpoints"),
            ("a.example/out", "no endpoints"),
            ("a.example/x", ""),
        ],
    );
    let messages = messages(&table);
    let expected_prefixes = [
        "BadBackend: a backend that is not a Service is not supported",
        "BadPath: a.example/(?!x) is ignored, because it is not a valid regular expression: ",
        "NoBackend: Service shop/a has no TCP port \"admin\"",
        "NoBackend: Service shop/gone not found",
        "NoBackend: Service shop/out is of type ExternalName and its host is empty or not allowed for an \
         Ingress",
        "NoCertificate: Secret shop/none not found",
    ];
    assert_eq!(messages.len(), expected_prefixes.len(), "{messages:?}");
    for (message, expected) in messages.iter().zip(expected_prefixes) {
        assert!(message.starts_with(&format!("shop/web {expected}")), "{message}");
    }
}

#[test]
fn terminating_endpoints_are_used_only_if_none_is_ready() {
    let mut state = fixture(&[ingress("web", "", &json!({}), rules(&[("", json!([path("Prefix", "/", "a")]))]))]);
    let mut objects = service("a", Some("kubernetes.io/h2c"), &[([10, 0, 0, 1], 1).into(), ([10, 0, 0, 2], 1).into()]);
    objects.iter().for_each(|object| set(&mut state, object));
    let found = |state: &mut IngressState| find(&state.table(), EntryPoint::Http, &get("a.example/")).unwrap();
    let backend = |state: &mut IngressState| (*found(state).backend.unwrap()).clone();
    let both: [SocketAddr; 2] = [([10, 0, 0, 1], 1).into(), ([10, 0, 0, 2], 1).into()];
    assert_eq!(backend(&mut state), Backend { protocol: Protocol::H2c, endpoints: both.to_vec(), outside: None });
    objects[1]["endpoints"][0]["conditions"] = json!({"ready": false, "serving": true, "terminating": true});
    set(&mut state, &objects[1]);
    assert_eq!(backend(&mut state).endpoints, both[1..]);
    state.remove(WatchedKind::EndpointSlice, &super::testing::name(&objects[2]));
    assert_eq!(backend(&mut state).endpoints, both[..1]);
    objects[1]["endpoints"][0]["conditions"] = json!({"ready": false, "serving": false, "terminating": true});
    set(&mut state, &objects[1]);
    assert_eq!(backend(&mut state).endpoints, []);
}

#[test]
fn dual_stack_pod_is_one_endpoint() {
    let rules = rules(&[("", json!([path("Prefix", "/", "a")]))]);
    let mut state = fixture(&[ingress("web", "", &json!({}), rules)]);
    let mut check = |pods: &[SocketAddr], expect: &[SocketAddr]| {
        service("a", None, pods).iter().for_each(|object| set(&mut state, object));
        let backend = find(&state.table(), EntryPoint::Http, &get("a.example/")).unwrap().backend.unwrap();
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
    let mut state = fixture(&objects);
    assert_eq!(state.secrets(), BTreeSet::from(["one", "two"].map(|name| Name::new("shop", name))));
    let table = state.table();
    let served = |host: &str| table.certificate(EntryPoint::Https, Some(host)).map(|found| found.cert[0].clone());
    assert!(served("a.example").is_some() && served("a.example") != served("x.b.example"));
    assert_eq!(served("x.b.example"), served("c.example"));
    assert_eq!([served("b.example"), served("x.y.b.example")], [None, None]);
    assert!(table.certificate(EntryPoint::Https, None).is_none());
    let certificates =
        messages(&table).into_iter().filter(|message| message.contains("ertificate")).collect::<Vec<_>>();
    assert_eq!(certificates, ["shop/web NoCertificate: the certificate in Secret shop/two is not valid for c.example"]);
}

#[test]
fn default_certificate_enables_https_redirect_only_for_hosts_it_covers() {
    let catch_all = json!({"defaultBackend": backend("a"), "tls": [{"secretName": "one"}]});
    let table = fixture(&[ingress("all", "", &json!({}), catch_all), secret("one", &["a.example"])]).table();
    assert!(table.certificate(EntryPoint::Https, Some("b.example")).is_some());
    assert_eq!(["a.example", "b.example", "192.0.2.1"].map(|host| table.has_https(host)), [true, false, false]);
}

#[test]
fn certificate_with_mismatched_key_is_reported_and_not_served() {
    let spec = json!({"defaultBackend": backend("a"), "tls": [{"secretName": "one", "hosts": ["a.example"]}]});
    let (mut mixed, other) = (secret("one", &["a.example"]), secret("other", &["a.example"]));
    mixed["data"]["tls.key"] = other["data"]["tls.key"].clone();
    let table = table(vec![ingress("web", "", &json!({}), spec), mixed]);
    assert!(table.certificate(EntryPoint::Https, Some("a.example")).is_none());
    let messages = messages(&table);
    assert!(messages[0].starts_with("shop/web NoCertificate: Secret shop/one: unusable for TLS"), "{messages:?}");
}

#[test]
fn certificates_are_revalidated_only_when_they_change() {
    let spec = json!({"defaultBackend": backend("a"), "tls": [{"secretName": "one", "hosts": ["a.example"]}]});
    let mut state = fixture(&[ingress("web", "", &json!({}), spec), secret("one", &["a.example"])]);
    let first = state.table().certificates;
    services().iter().for_each(|object| set(&mut state, object));
    assert!(Arc::ptr_eq(&first, &state.table().certificates));
    set(&mut state, &secret("one", &["a.example"]));
    let served = |certificates: &Certificates| certificates.find("a.example").map(|(found, _)| found.cert[0].clone());
    assert_ne!(served(&first), served(&state.table().certificates));
    state.remove(WatchedKind::Secret, &Name::new("shop", "one"));
    assert_eq!(served(&state.table().certificates), None);
}

#[test]
fn changes_to_unreferenced_services_do_not_rebuild_the_table() {
    let spec = rules(&[("a.example", json!([path("Prefix", "/", "a")]))]);
    let mut state = fixture(&[vec![ingress("web", "", &json!({}), spec)], services()].concat());
    assert!(state.has_changed(), "no table has been built yet");
    let mut rebuilds = 0;
    let mut apply = |objects: Vec<Value>| {
        objects.iter().for_each(|object| set(&mut state, object));
        if state.has_changed() {
            rebuilds += 1;
            check(&state.table(), &[("a.example/", "pod9")]);
        }
        rebuilds
    };
    let pods = |port: u16| [SocketAddr::from(([10, 0, 0, 2], port))];
    assert_eq!(apply(service("a", None, &pods(9))), 1);
    for number in 0..1_000 {
        assert_eq!(apply(service(&format!("other-{number}"), None, &pods(7))), 1);
    }
    assert_eq!(apply(service("a", None, &pods(9))), 2);
}

#[test]
fn route_matches_decoded_paths_and_rewrites_them_as_sent() {
    let rule = |prefix: &str| {
        json!({
            "matches": [{"path": {"type": "PathPrefix", "value": prefix}}],
            "filters": [{"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/new"}}}],
            "backendRefs": [{"name": "a", "port": 80}],
        })
    };
    let mut objects = testing::gateway("edge", "", &json!([{"name": "web", "port": 80, "protocol": "HTTP"}]));
    objects.push(testing::route("HTTPRoute", "web", "edge", &[], &json!([rule("/old"), rule("/my%20files")])));
    check(
        &table(objects),
        &[
            ("a.example/old/group%2Fproject/%2b%3B", "pod1 /new/group%2Fproject/%2b%3B"),
            ("a.example//%6Fld/https://b.example//", "pod1 /new/https://b.example//"),
            ("a.example/old", "pod1 /new"),
            ("a.example/old%2Fx/y", "pod1 /new/x/y"),
            ("a.example/old/a%2Fb/../../x", "pod1 /new/x"),
            ("a.example/x/../old/y", "pod1 /new/y"),
            ("a.example/my%20files/a%2Fb", "pod1 /new/a%2Fb"),
        ],
    );
}
