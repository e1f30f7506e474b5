//! Tests of the routing table that Gateways and their routes produce.

mod streams;

use http::Request;
use serde_json::{Value, json};
use xebec_gateway::protocol::PortProtocol;

use crate::table::testing::{
    find, fixture, gateway, host_record, in_namespace, ingress, path, route, secret, security, services, set,
};
use crate::table::{EntryPoint, IngressState, Name, Table};

/// Parses a request such as `POST a.example/x?y=1 name:value`.
fn request(text: &str) -> Request<()> {
    let words: Vec<&str> = text.split(' ').collect();
    let request = Request::builder().method(words[0]).uri(format!("http://{}", words[1]));
    let headers = words[2..].iter().map(|word| word.split_once(':').unwrap());
    headers.fold(request, |request, (name, value)| request.header(name, value)).body(()).unwrap()
}

/// Checks the pod, or the error status, that each request is routed to.
fn check(table: &Table, entry_point: EntryPoint, cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        let outcome = match find(table, entry_point, &request(text)).map(|found| found.backend) {
            None => "404".to_owned(),
            Some(None) => "500".to_owned(),
            Some(Some(backend)) => {
                backend.endpoints.first().map_or("503".to_owned(), |pod| format!("pod{}", pod.port()))
            }
        };
        assert_eq!(outcome, *expected, "{text} at {entry_point:?}");
    }
}

fn state_with(objects: &[&[Value]]) -> IngressState {
    fixture(&[objects.concat(), services()].concat())
}

fn http(name: &str, port: u16, hostname: &str) -> Value {
    json!({"name": name, "port": port, "protocol": "HTTP", "hostname": hostname})
}

/// Returns a rule with these matches that routes to port 80 of a Service.
fn rule(matches: Value, service: &str) -> Value {
    json!({"matches": matches, "backendRefs": [{"name": service, "port": 80}]})
}

fn prefix(path: &str) -> Value {
    json!({"path": {"type": "PathPrefix", "value": path}})
}

#[test]
fn more_specific_matches_take_precedence() {
    let version = |value: &str| json!([{"name": "version", "value": value}]);
    let first_rules = json!([
        rule(json!([prefix("/"), {"headers": version("one")}]), "a"),
        rule(json!([prefix("/v2")]), "b"),
        rule(json!([{"path": {"type": "Exact", "value": "/v2/exact"}}]), "a"),
    ]);
    let second_rules = json!([
        rule(json!([prefix("/v2")]), "d"),
        rule(json!([{"headers": version("two")}]), "c"),
        rule(json!([{"method": "PUT"}, {"queryParams": [{"name": "animal", "value": "whale"}]}]), "d"),
    ]);
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let routes =
        [route("HTTPRoute", "one", "web", &[], &first_rules), route("HTTPRoute", "two", "web", &[], &second_rules)];
    check(
        &state_with(&[&gateway, &routes]).table(),
        EntryPoint::Http,
        &[
            ("GET a.example/", "pod1"),
            ("GET a.example/v2", "pod2"),
            ("GET a.example/v2x", "pod1"),
            ("GET a.example/v2/exact", "pod1"),
            ("GET a.example/ version:two", "pod3"),
            ("GET a.example/v2/x version:two", "pod2"),
            ("PUT a.example/ version:two", "pod4"),
            ("GET a.example/?animal=whale", "pod4"),
            ("GET a.example/?animal=whale version:one", "pod1"),
        ],
    );
}

#[test]
fn most_specific_listener_wins_and_then_most_specific_route() {
    let listeners = json!([http("all", 80, ""), http("wild", 80, "*.example"), http("own", 80, "a.example")]);
    let all_paths_to = |service: &str| json!([rule(json!([prefix("/")]), service)]);
    let mut section_route = route("HTTPRoute", "own", "web", &["*.example"], &all_paths_to("c"));
    section_route["spec"]["parentRefs"][0]["sectionName"] = json!("own");
    let routes = [
        section_route,
        route("HTTPRoute", "wide", "web", &["*.b.example", "x.test"], &all_paths_to("a")),
        route("HTTPRoute", "near", "web", &["c.b.example"], &json!([rule(json!([prefix("/near")]), "b")])),
    ];
    check(
        &state_with(&[&gateway("web", "", &listeners), &routes]).table(),
        EntryPoint::Http,
        &[
            ("GET a.example/", "pod3"),
            ("GET c.b.example/near", "pod2"),
            ("GET c.b.example/", "pod1"),
            ("GET x.c.b.example/", "pod1"),
            ("GET x.test/", "pod1"),
            ("GET b.example/", "404"),
            ("GET y.test/", "404"),
        ],
    );
}

#[test]
fn listener_cannot_take_a_host_that_a_route_of_an_older_gateway_names() {
    let all_paths_to = |service: &str| json!([rule(json!([prefix("/")]), service)]);
    let gateways = [("1", ""), ("2", "*.example"), ("3", "a.example")]
        .map(|(name, hostname)| gateway(name, name, &json!([http("web", 80, hostname)])));
    let named = route("HTTPRoute", "one", "1", &["a.example"], &all_paths_to("a"));
    let others = [
        route("HTTPRoute", "two", "2", &[], &all_paths_to("b")),
        route("HTTPRoute", "three", "3", &[], &all_paths_to("c")),
    ];
    let gateways = gateways.concat();
    check(
        &state_with(&[&gateways, &others, &[named]]).table(),
        EntryPoint::Http,
        &[("GET a.example/", "pod1"), ("GET b.example/", "pod2")],
    );
    check(&state_with(&[&gateways, &others]).table(), EntryPoint::Http, &[("GET a.example/", "pod3")]);
}

#[test]
fn ingresses_and_gateways_share_a_port_by_host() {
    let rules = json!([rule(json!([prefix("/")]), "a")]);
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let routes = [route("HTTPRoute", "web", "web", &["a.example", "*.example"], &rules)];
    let host_rule = |host: &str| json!({"host": host, "http": {"paths": [path("Prefix", "/ingress", "b")]}});
    let mut spec = json!({"rules": [host_rule("a.example"), host_rule("b.example")]});
    spec["defaultBackend"] = json!({"service": {"name": "c", "port": {"number": 80}}});
    let mut state = state_with(&[&gateway, &routes, &[ingress("web", "", &json!({}), spec)]]);
    check(
        &state.table(),
        EntryPoint::Http,
        &[
            ("GET a.example/ingress", "pod2"),
            ("GET b.example/ingress", "pod2"),
            ("GET b.example/", "pod3"),
            ("GET c.example/", "pod1"),
            ("GET c.test/", "pod3"),
        ],
    );
    state.clear_gateways();
    check(&state.table(), EntryPoint::Http, &[("GET c.example/", "pod3")]);
}

#[test]
fn dedicated_port_routes_to_its_gateway_only() {
    let all_paths_to = |service: &str| json!([rule(json!([prefix("/")]), service)]);
    let [first, second] = ["first", "second"].map(|name| gateway(name, name, &json!([http("all", 80, "")])));
    let routes = [
        route("HTTPRoute", "one", "first", &[], &all_paths_to("a")),
        route("HTTPRoute", "two", "second", &[], &all_paths_to("b")),
    ];
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "gateway-second", "namespace": "kube-system", "annotations": {"xebec.dev/gateway": "shop/second"}},
        "spec": {"ports": [{"port": 80, "targetPort": 10_000}]},
    });
    let mut state = state_with(&[&first, &second, &routes]);
    assert!(state.table().entry_points().is_empty());
    set(&mut state, &service);
    let dedicated = EntryPoint::Own { pod_port: 10_000, port: 80, port_protocol: PortProtocol::Http };
    let table = state.table();
    assert_eq!(table.entry_points().into_iter().collect::<Vec<_>>(), [dedicated]);
    check(&table, EntryPoint::Http, &[("GET a.example/", "pod1")]);
    check(&table, dedicated, &[("GET a.example/", "pod2")]);
    check(
        &table,
        EntryPoint::Own { pod_port: 10_001, port: 80, port_protocol: PortProtocol::Http },
        &[("GET a.example/", "404")],
    );
}

#[test]
fn invalid_backend_returns_500_instead_of_falling_through() {
    let backend = |name: &str, namespace: &str| json!({"name": name, "namespace": namespace, "port": 80});
    let rule_for = |path: &str, backends: Value| json!({"matches": [prefix(path)], "backendRefs": backends});
    let mut rejected = rule_for("/refused", json!([backend("a", "shop")]));
    rejected["filters"] =
        json!([{"type": "ExtensionRef", "extensionRef": {"group": "x", "kind": "Login", "name": "x"}}]);
    let rules = json!([
        rule_for("/", json!([backend("a", "shop")])),
        rule_for("/gone", json!([backend("gone", "shop")])),
        rule_for("/other", json!([backend("a", "till")])),
        rule_for("/none", json!([])),
        rule_for("/unweighted", json!([{"name": "a", "port": 80, "weight": 0}])),
        rule_for("/second", json!([{"name": "gone", "port": 80, "weight": 0}, backend("b", "shop")])),
        rule_for("/secure", json!([backend("d", "shop")])),
        rejected,
    ]);
    let policy = json!({
        "kind": "BackendTLSPolicy", "metadata": {"name": "d", "namespace": "shop"},
        "spec": {"targetRefs": [{"group": "", "kind": "Service", "name": "d"}]},
    });
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let mut state = state_with(&[&gateway, &[route("HTTPRoute", "web", "web", &[], &rules), policy]]);
    let cases =
        ["/gone", "/other", "/none", "/unweighted", "/secure", "/refused"].map(|path| format!("GET a.example{path}"));
    let mut cases: Vec<(&str, &str)> = cases.iter().map(|text| (text.as_str(), "500")).collect();
    cases.extend([("GET a.example/x", "pod1"), ("GET a.example/second", "pod2")]);
    check(&state.table(), EntryPoint::Http, &cases);
    let from = json!([{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "shop"}]);
    set(
        &mut state,
        &json!({
            "kind": "ReferenceGrant", "metadata": {"name": "shop", "namespace": "till"},
            "spec": {"from": from, "to": [{"group": "", "kind": "Service"}]},
        }),
    );
    let mut service = services().remove(0);
    service["metadata"]["namespace"] = json!("till");
    set(&mut state, &service);
    check(&state.table(), EntryPoint::Http, &[("GET a.example/other", "503")]);
}

#[test]
fn grpc_routes_match_service_and_method() {
    let method = |service: &str, method: &str| json!([{"method": {"service": service, "method": method}}]);
    let rules = json!([rule(method("shop.Till", "Pay"), "a"), rule(method("shop.Till", ""), "b")]);
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let table = state_with(&[&gateway, &[route("GRPCRoute", "web", "web", &[], &rules)]]).table();
    check(
        &table,
        EntryPoint::Http,
        &[
            ("POST a.example/shop.Till/Pay content-type:application/grpc", "pod1"),
            ("POST a.example/shop.Till/Open content-type:application/grpc", "pod2"),
            ("POST a.example/shop.Tills/Open content-type:application/grpc", "404"),
            ("POST a.example/shop.Till/Pay", "404"),
        ],
    );
}

#[test]
fn https_listener_is_served_only_with_a_certificate() {
    let https = |name: &str, hostname: &str, secret: &str| {
        let tls = json!({"certificateRefs": [{"name": secret}]});
        json!({"name": name, "port": 443, "protocol": "HTTPS", "hostname": hostname, "tls": tls})
    };
    let listeners = json!([https("a", "a.example", "one"), https("b", "b.example", "none")]);
    let rules = json!([rule(json!([prefix("/")]), "a")]);
    let routes = [route("HTTPRoute", "web", "web", &[], &rules)];
    let mut state = state_with(&[&gateway("web", "", &listeners), &routes, &[secret("one", &["a.example"])]]);
    assert_eq!(state.secrets().into_iter().collect::<Vec<_>>(), ["none", "one"].map(|name| Name::new("shop", name)));
    let table = state.table();
    let has_certificate = |host: &str| table.certificate(EntryPoint::Https, Some(host)).is_some();
    assert_eq!(["a.example", "b.example"].map(has_certificate), [true, false]);
    check(&table, EntryPoint::Https, &[("GET a.example/", "pod1"), ("GET b.example/", "404")]);
    check(&table, EntryPoint::Http, &[("GET a.example/", "404")]);
    let messages: Vec<String> =
        table.problems().iter().map(|problem| format!("{}: {}", problem.owner, problem.message)).collect();
    assert_eq!(messages, ["Gateway shop/web: Secret shop/none not found"]);
}

#[test]
fn unsupported_match_fails_closed() {
    let pattern = |value: &str| json!({"type": "RegularExpression", "name": "role", "value": value});
    let rules = json!([
        rule(json!([prefix("/")]), "a"),
        rule(json!([{"path": pattern("/staff/(?!ping).*")}]), "b"),
        rule(json!([{"headers": [pattern("(?!guest).*")]}]), "b"),
    ]);
    let table = state_with(&[
        &gateway("web", "", &json!([http("all", 80, "")])),
        &[route("HTTPRoute", "one", "web", &[], &rules)],
    ])
    .table();
    let cases =
        [("GET a.example/x", "pod1"), ("GET a.example/staff/list", "500"), ("GET a.example/x role:admin", "500")];
    check(&table, EntryPoint::Http, &cases);
}

#[test]
fn host_of_a_rejected_listener_is_not_served_by_a_wildcard() {
    let mut unsupported = http("admin", 80, "admin.example");
    unsupported["filters"] = json!({"requests": []});
    let gateway = gateway("web", "", &json!([unsupported, http("all", 80, "*.example")]));
    let table =
        state_with(&[&gateway, &[route("HTTPRoute", "one", "web", &[], &json!([rule(json!([]), "a")]))]]).table();
    check(&table, EntryPoint::Http, &[("GET a.example/", "pod1"), ("GET admin.example/", "404")]);
}

#[test]
fn gateways_and_routes_do_not_take_hosts_of_other_namespaces() {
    let login = json!([rule(json!([prefix("/login")]), "b")]);
    let other_namespace = |hostname: &str| {
        let mut objects = gateway("old", "1", &json!([http("web", 80, hostname)]));
        objects[1] = in_namespace(objects[1].clone(), "other");
        objects.push(in_namespace(route("HTTPRoute", "old", "old", &["a.example"], &login), "other"));
        objects
    };
    let mut owner_objects = gateway("web", "2", &json!([http("web", 80, "a.example")]));
    owner_objects.push(route("HTTPRoute", "web", "web", &[], &json!([rule(json!([]), "a")])));
    let settings = |mode| [security("ingress-hosts", mode), host_record(&json!({"a.example": "shop"}), "")];
    for hostname in ["a.example", "*.example", ""] {
        let table = state_with(&[&other_namespace(hostname), &owner_objects, &settings("enforce")]).table();
        check(&table, EntryPoint::Http, &[("GET a.example/login", "pod1")]);
        assert!(table.problems().iter().any(|problem| problem.reason == "HostTaken"), "{hostname}");
        let table = state_with(&[&other_namespace(hostname), &owner_objects, &settings("warn")]).table();
        check(&table, EntryPoint::Http, &[("GET a.example/login", "500")]);
    }
}
