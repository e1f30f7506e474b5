mod streams;

use http::Request;
use serde_json::{Value, json};
use xebec_api::gateway::protocol::PortProtocol;

use crate::table::testing::{
    find, gateway, host_record, ingress, moved, path, route, secret, security, services, set, world,
};
use crate::table::{EntryPoint, Name, Table, World};

/// `POST a.example/x?y=1 name:value`.
fn request(text: &str) -> Request<()> {
    let words: Vec<&str> = text.split(' ').collect();
    let request = Request::builder().method(words[0]).uri(format!("http://{}", words[1]));
    let headers = words[2..].iter().map(|word| word.split_once(':').unwrap());
    headers.fold(request, |request, (name, value)| request.header(name, value)).body(()).unwrap()
}

/// Whose pod each request gets to, or with which error it ends.
fn check(table: &Table, entry_point: EntryPoint, cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        let led = match find(table, entry_point, &request(text)).map(|found| found.backend) {
            None => "404".to_owned(),
            Some(None) => "500".to_owned(),
            Some(Some(backend)) => {
                backend.endpoints.first().map_or("503".to_owned(), |pod| format!("pod{}", pod.port()))
            }
        };
        assert_eq!(led, *expected, "{text} at {entry_point:?}");
    }
}

fn with(objects: &[&[Value]]) -> World {
    world(&[objects.concat(), services()].concat())
}

fn http(name: &str, port: u16, hostname: &str) -> Value {
    json!({"name": name, "port": port, "protocol": "HTTP", "hostname": hostname})
}

/// A rule for requests that match one of these, which leads to port 80 of a Service.
fn rule(matches: Value, service: &str) -> Value {
    json!({"matches": matches, "backendRefs": [{"name": service, "port": 80}]})
}

fn prefix(path: &str) -> Value {
    json!({"path": {"type": "PathPrefix", "value": path}})
}

#[test]
fn what_wants_more_of_a_request_comes_first() {
    let version = |value: &str| json!([{"name": "version", "value": value}]);
    let one = json!([
        rule(json!([prefix("/"), {"headers": version("one")}]), "a"),
        rule(json!([prefix("/v2")]), "b"),
        rule(json!([{"path": {"type": "Exact", "value": "/v2/exact"}}]), "a"),
    ]);
    let other = json!([
        rule(json!([prefix("/v2")]), "d"),
        rule(json!([{"headers": version("two")}]), "c"),
        rule(json!([{"method": "PUT"}, {"queryParams": [{"name": "animal", "value": "whale"}]}]), "d"),
    ]);
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let routes = [route("HTTPRoute", "one", "web", &[], &one), route("HTTPRoute", "two", "web", &[], &other)];
    check(
        &with(&[&gateway, &routes]).table(),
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
fn the_closest_listener_has_a_request_and_then_the_closest_route() {
    let listeners = json!([http("all", 80, ""), http("wild", 80, "*.example"), http("own", 80, "a.example")]);
    let all = |service: &str| json!([rule(json!([prefix("/")]), service)]);
    let mut of_own = route("HTTPRoute", "own", "web", &["*.example"], &all("c"));
    of_own["spec"]["parentRefs"][0]["sectionName"] = json!("own");
    let routes = [
        of_own,
        route("HTTPRoute", "wide", "web", &["*.b.example", "x.test"], &all("a")),
        route("HTTPRoute", "near", "web", &["c.b.example"], &json!([rule(json!([prefix("/near")]), "b")])),
    ];
    check(
        &with(&[&gateway("web", "", &listeners), &routes]).table(),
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
fn no_listener_takes_a_host_from_an_older_gateway_whose_route_names_it() {
    let all = |service: &str| json!([rule(json!([prefix("/")]), service)]);
    let gateways = [("1", ""), ("2", "*.example"), ("3", "a.example")]
        .map(|(name, hostname)| gateway(name, name, &json!([http("web", 80, hostname)])));
    let named = route("HTTPRoute", "one", "1", &["a.example"], &all("a"));
    let others = [route("HTTPRoute", "two", "2", &[], &all("b")), route("HTTPRoute", "three", "3", &[], &all("c"))];
    let gateways = gateways.concat();
    check(
        &with(&[&gateways, &others, &[named]]).table(),
        EntryPoint::Http,
        &[("GET a.example/", "pod1"), ("GET b.example/", "pod2")],
    );
    check(&with(&[&gateways, &others]).table(), EntryPoint::Http, &[("GET a.example/", "pod3")]);
}

#[test]
fn ingresses_and_gateways_share_a_port_by_host() {
    let rules = json!([rule(json!([prefix("/")]), "a")]);
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let routes = [route("HTTPRoute", "web", "web", &["a.example", "*.example"], &rules)];
    let of = |host: &str| json!({"host": host, "http": {"paths": [path("Prefix", "/ingress", "b")]}});
    let mut spec = json!({"rules": [of("a.example"), of("b.example")]});
    spec["defaultBackend"] = json!({"service": {"name": "c", "port": {"number": 80}}});
    let mut world = with(&[&gateway, &routes, &[ingress("web", "", &json!({}), spec)]]);
    check(
        &world.table(),
        EntryPoint::Http,
        &[
            ("GET a.example/ingress", "pod2"),
            ("GET b.example/ingress", "pod2"),
            ("GET b.example/", "pod3"),
            ("GET c.example/", "pod1"),
            ("GET c.test/", "pod3"),
        ],
    );
    world.forget_gateways();
    check(&world.table(), EntryPoint::Http, &[("GET c.example/", "pod3")]);
}

#[test]
fn a_port_of_its_own_leads_to_one_gateway() {
    let all = |service: &str| json!([rule(json!([prefix("/")]), service)]);
    let [first, second] = ["first", "second"].map(|name| gateway(name, name, &json!([http("all", 80, "")])));
    let routes =
        [route("HTTPRoute", "one", "first", &[], &all("a")), route("HTTPRoute", "two", "second", &[], &all("b"))];
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "gateway-second", "namespace": "kube-system", "annotations": {"xebec.dev/gateway": "shop/second"}},
        "spec": {"ports": [{"port": 80, "targetPort": 10_000}]},
    });
    let mut world = with(&[&first, &second, &routes]);
    assert!(world.table().entry_points().is_empty());
    set(&mut world, &service);
    let own = EntryPoint::Own { pod_port: 10_000, port: 80, port_protocol: PortProtocol::Http };
    let table = world.table();
    assert_eq!(table.entry_points().into_iter().collect::<Vec<_>>(), [own]);
    check(&table, EntryPoint::Http, &[("GET a.example/", "pod1")]);
    check(&table, own, &[("GET a.example/", "pod2")]);
    check(
        &table,
        EntryPoint::Own { pod_port: 10_001, port: 80, port_protocol: PortProtocol::Http },
        &[("GET a.example/", "404")],
    );
}

#[test]
fn who_cannot_be_asked_is_an_error_and_no_other_rule() {
    let backend = |name: &str, namespace: &str| json!({"name": name, "namespace": namespace, "port": 80});
    let at = |path: &str, backends: Value| json!({"matches": [prefix(path)], "backendRefs": backends});
    let mut refused = at("/refused", json!([backend("a", "shop")]));
    refused["filters"] =
        json!([{"type": "ExtensionRef", "extensionRef": {"group": "x", "kind": "Login", "name": "x"}}]);
    let rules = json!([
        at("/", json!([backend("a", "shop")])),
        at("/gone", json!([backend("gone", "shop")])),
        at("/other", json!([backend("a", "till")])),
        at("/none", json!([])),
        at("/unweighted", json!([{"name": "a", "port": 80, "weight": 0}])),
        at("/second", json!([{"name": "gone", "port": 80, "weight": 0}, backend("b", "shop")])),
        at("/secure", json!([backend("d", "shop")])),
        refused,
    ]);
    let policy = json!({
        "kind": "BackendTLSPolicy", "metadata": {"name": "d", "namespace": "shop"},
        "spec": {"targetRefs": [{"group": "", "kind": "Service", "name": "d"}]},
    });
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let mut world = with(&[&gateway, &[route("HTTPRoute", "web", "web", &[], &rules), policy]]);
    let cases =
        ["/gone", "/other", "/none", "/unweighted", "/secure", "/refused"].map(|path| format!("GET a.example{path}"));
    let mut cases: Vec<(&str, &str)> = cases.iter().map(|text| (text.as_str(), "500")).collect();
    cases.extend([("GET a.example/x", "pod1"), ("GET a.example/second", "pod2")]);
    check(&world.table(), EntryPoint::Http, &cases);
    let from = json!([{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "shop"}]);
    set(
        &mut world,
        &json!({
            "kind": "ReferenceGrant", "metadata": {"name": "shop", "namespace": "till"},
            "spec": {"from": from, "to": [{"group": "", "kind": "Service"}]},
        }),
    );
    let mut service = services().remove(0);
    service["metadata"]["namespace"] = json!("till");
    set(&mut world, &service);
    check(&world.table(), EntryPoint::Http, &[("GET a.example/other", "503")]);
}

#[test]
fn calls_by_grpc_have_routes_of_their_own() {
    let method = |service: &str, method: &str| json!([{"method": {"service": service, "method": method}}]);
    let rules = json!([rule(method("shop.Till", "Pay"), "a"), rule(method("shop.Till", ""), "b")]);
    let gateway = gateway("web", "", &json!([http("all", 80, "")]));
    let table = with(&[&gateway, &[route("GRPCRoute", "web", "web", &[], &rules)]]).table();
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
fn listeners_have_their_certificates_and_are_closed_without() {
    let https = |name: &str, hostname: &str, secret: &str| {
        let tls = json!({"certificateRefs": [{"name": secret}]});
        json!({"name": name, "port": 443, "protocol": "HTTPS", "hostname": hostname, "tls": tls})
    };
    let listeners = json!([https("a", "a.example", "one"), https("b", "b.example", "none")]);
    let rules = json!([rule(json!([prefix("/")]), "a")]);
    let routes = [route("HTTPRoute", "web", "web", &[], &rules)];
    let mut world = with(&[&gateway("web", "", &listeners), &routes, &[secret("one", &["a.example"])]]);
    assert_eq!(world.secrets().into_iter().collect::<Vec<_>>(), ["none", "one"].map(|name| Name::new("shop", name)));
    let table = world.table();
    let has = |host: &str| table.certificate(EntryPoint::Https, Some(host)).is_some();
    assert_eq!(["a.example", "b.example"].map(has), [true, false]);
    check(&table, EntryPoint::Https, &[("GET a.example/", "pod1"), ("GET b.example/", "404")]);
    check(&table, EntryPoint::Http, &[("GET a.example/", "404")]);
    let told: Vec<String> = table.problems().iter().map(|one| format!("{}: {}", one.owner, one.message)).collect();
    assert_eq!(told, ["Gateway shop/web: there is no Secret shop/none"]);
}

#[test]
fn a_match_that_is_not_understood_closes_what_it_may_be_for() {
    let pattern = |value: &str| json!({"type": "RegularExpression", "name": "role", "value": value});
    let rules = json!([
        rule(json!([prefix("/")]), "a"),
        rule(json!([{"path": pattern("/staff/(?!ping).*")}]), "b"),
        rule(json!([{"headers": [pattern("(?!guest).*")]}]), "b"),
    ]);
    let table =
        with(&[&gateway("web", "", &json!([http("all", 80, "")])), &[route("HTTPRoute", "one", "web", &[], &rules)]])
            .table();
    let cases =
        [("GET a.example/x", "pod1"), ("GET a.example/staff/list", "500"), ("GET a.example/x role:admin", "500")];
    check(&table, EntryPoint::Http, &cases);
}

#[test]
fn the_host_of_a_refused_listener_is_not_served_by_a_wildcard() {
    let mut guarded = http("admin", 80, "admin.example");
    guarded["filters"] = json!({"requests": []});
    let gateway = gateway("web", "", &json!([guarded, http("all", 80, "*.example")]));
    let table = with(&[&gateway, &[route("HTTPRoute", "one", "web", &[], &json!([rule(json!([]), "a")]))]]).table();
    check(&table, EntryPoint::Http, &[("GET a.example/", "pod1"), ("GET admin.example/", "404")]);
}

#[test]
fn gateways_and_routes_do_not_take_hosts_of_other_namespaces() {
    let login = json!([rule(json!([prefix("/login")]), "b")]);
    let theirs = |hostname: &str| {
        let mut objects = gateway("old", "1", &json!([http("web", 80, hostname)]));
        objects[1] = moved(objects[1].clone(), "other");
        objects.push(moved(route("HTTPRoute", "old", "old", &["a.example"], &login), "other"));
        objects
    };
    let mut own = gateway("web", "2", &json!([http("web", 80, "a.example")]));
    own.push(route("HTTPRoute", "web", "web", &[], &json!([rule(json!([]), "a")])));
    let settings = |mode| [security("ingress-hosts", mode), host_record(&json!({"a.example": "shop"}), "")];
    for hostname in ["a.example", "*.example", ""] {
        let table = with(&[&theirs(hostname), &own, &settings("enforce")]).table();
        check(&table, EntryPoint::Http, &[("GET a.example/login", "pod1")]);
        assert!(table.problems().iter().any(|problem| problem.reason == "HostTaken"), "{hostname}");
        let table = with(&[&theirs(hostname), &own, &settings("warn")]).table();
        check(&table, EntryPoint::Http, &[("GET a.example/login", "500")]);
    }
}
