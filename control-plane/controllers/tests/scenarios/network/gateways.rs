//! The status of Gateways and routes: listener attachment, reference resolution and addresses.

use serde_json::Value;
use xebec_controllers::{Settings, update_settings};

use super::ingresses::{cluster, start_proxy_on};
use super::service_lb::pool;
use super::*;
use crate::support::crash::assert_crash_consistent;
use crate::support::settings;

const GROUP: &str = "gateway.networking.k8s.io";

fn object(kind: &str, namespace: &str, name: &str, spec: Value) -> Value {
    let mut metadata = json!({"name": name});
    if !namespace.is_empty() {
        metadata["namespace"] = json!(namespace);
    }
    json!({"apiVersion": format!("{GROUP}/v1"), "kind": kind, "metadata": metadata, "spec": spec})
}

fn gateway(name: &str, listeners: Value) -> Value {
    object("Gateway", "default", name, json!({"gatewayClassName": "xebec", "listeners": listeners}))
}

fn http(name: &str, port: u16) -> Value {
    json!({"name": name, "port": port, "protocol": "HTTP"})
}

/// Returns a cluster with two nodes, the GatewayClass, a Service and these objects.
fn with_class(objects: impl IntoIterator<Item = Value>) -> Cluster {
    let mut cluster = cluster();
    let class = object("GatewayClass", "", "xebec", json!({"controllerName": "xebec.io/gateway"}));
    let existing =
        [class, namespace("default"), with(service("web", "web"), json!({"spec": {"ports": [{"port": 80}]}}))];
    existing.into_iter().chain(objects).for_each(|object| cluster.create(object).unwrap());
    cluster
}

fn default_ref(resource: Resource, name: &str) -> ObjectRef {
    ObjectRef::new(resource, "default", name)
}

/// Summarizes conditions as `Accepted ResolvedRefs=InvalidKind`: the type of a true condition, `type=reason` for any
/// other.
fn summarize(conditions: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let describe = |item: &Value| match text(&item["status"]).as_str() {
        "True" => text(&item["type"]),
        _ => format!("{}={}", text(&item["type"]), text(&item["reason"])),
    };
    conditions.as_array().into_iter().flatten().map(describe).collect::<Vec<_>>().join(" ")
}

/// Summarizes a Gateway's conditions, and each listener's attached route count and conditions.
fn gateway_status(cluster: &Cluster, name: &str) -> Vec<String> {
    let status = &cluster.get(&default_ref(Resource::GATEWAYS, name)).unwrap()["status"];
    let listener = |item: &Value| {
        format!("{} {}: {}", item["name"].as_str().unwrap(), item["attachedRoutes"], summarize(&item["conditions"]))
    };
    let listeners = status["listeners"].as_array().unwrap().iter().map(listener);
    [summarize(&status["conditions"])].into_iter().chain(listeners).collect()
}

fn addresses(cluster: &Cluster, name: &str) -> Vec<String> {
    let status = &cluster.get(&default_ref(Resource::GATEWAYS, name)).unwrap()["status"];
    let addresses = status["addresses"].as_array().into_iter().flatten();
    addresses.map(|address| address["value"].as_str().unwrap().to_owned()).collect()
}

fn http_route_status(cluster: &Cluster, name: &str) -> Vec<String> {
    route_status(cluster, Resource::HTTP_ROUTES, name)
}

fn route_status(cluster: &Cluster, resource: Resource, name: &str) -> Vec<String> {
    let route = cluster.get(&default_ref(resource, name)).unwrap();
    let parents = route["status"]["parents"].as_array().into_iter().flatten();
    parents
        .map(|parent| {
            format!("{}: {}", parent["parentRef"]["name"].as_str().unwrap(), summarize(&parent["conditions"]))
        })
        .collect()
}

fn route(name: &str, parent: &Value, backend: &str) -> Value {
    let rules = json!([{"backendRefs": [{"name": backend, "port": 80}]}]);
    object("HTTPRoute", "default", name, json!({"parentRefs": [parent], "rules": rules}))
}

const SERVED: &str = "Accepted Conflicted=NoConflicts ResolvedRefs Programmed";

#[test]
fn gateway_deploys_the_proxy_and_gets_the_addresses_of_ready_nodes() {
    let parent = json!({"name": "door"});
    let mut cluster = with_class([gateway("door", json!([http("http", 80)])), route("web", &parent, "web")]);
    cluster.settle();
    let pending = "http 1: Accepted Conflicted=NoConflicts ResolvedRefs Programmed=Pending";
    assert_eq!(gateway_status(&cluster, "door"), ["Accepted Programmed=AddressNotAssigned", pending]);
    start_proxy_on(&mut cluster, "n2");
    assert_eq!(gateway_status(&cluster, "door"), ["Accepted Programmed", &format!("http 1: {SERVED}")]);
    assert_eq!(addresses(&cluster, "door"), ["192.0.2.2"]);
    assert_eq!(http_route_status(&cluster, "web"), ["door: Accepted ResolvedRefs"]);
    let generations = |cluster: &Cluster, object: ObjectRef| {
        let object = cluster.get(&object).unwrap();
        (object["metadata"]["generation"].clone(), object["status"]["conditions"][0]["observedGeneration"].clone())
    };
    cluster.edit(&default_ref(Resource::GATEWAYS, "door"), json!({"spec": {"listeners": [http("other", 80)]}}));
    cluster.settle();
    assert_eq!(generations(&cluster, default_ref(Resource::GATEWAYS, "door")), (json!(2), json!(2)));
    assert_eq!(gateway_status(&cluster, "door")[1], format!("other 1: {SERVED}"));
    cluster.remove(&default_ref(Resource::GATEWAYS, "door"));
    cluster.settle();
    assert_eq!((http_route_status(&cluster, "web"), cluster.all(Resource::DAEMON_SETS).len()), (vec![], 0));
}

#[test]
fn gateway_with_unshared_ports_gets_its_own_service() {
    let mut cluster = with_class([
        gateway("a", json!([http("http", 80), http("admin", 8080)])),
        gateway("b", json!([http("http", 80)])),
    ]);
    start_proxy_on(&mut cluster, "n1");
    let is_gateway_service = |service: &&Value| service["metadata"]["annotations"]["xebec.dev/gateway"].is_string();
    let services = cluster.all(Resource::SERVICES).into_iter().filter(is_gateway_service);
    let describe = |service: &Value| {
        let port = &service["spec"]["ports"][0];
        json!([
            service["metadata"]["annotations"]["xebec.dev/gateway"],
            service["spec"]["type"],
            port["port"],
            port["targetPort"]
        ])
    };
    let services: Vec<Value> = services.map(describe).collect();
    let expected = [json!(["default/a", "LoadBalancer", 8080, 10_000]), json!(["default/b", "ClusterIP", 80, 10_001])];
    assert_eq!(services, expected);
    assert_eq!(addresses(&cluster, "a"), ["198.51.100.1"]);
    assert_eq!(gateway_status(&cluster, "b")[0], "Accepted Programmed=AddressNotAssigned");
    let service =
        cluster.all(Resource::SERVICES).into_iter().find(|service| service["spec"]["type"] == "ClusterIP").unwrap();
    let service = reference(service);
    cluster.edit(&service, json!({"spec": {"clusterIP": "10.43.0.7"}}));
    cluster.settle();
    assert_eq!(addresses(&cluster, "b"), ["10.43.0.7"]);
    cluster.remove(&default_ref(Resource::GATEWAYS, "a"));
    cluster.settle();
    assert_eq!((addresses(&cluster, "b"), cluster.get(&service)), (vec!["198.51.100.1".to_owned()], None));
}

#[test]
fn gateway_gets_an_ipv6_address_only_if_all_ports_are_served_there() {
    let mut cluster = with_class([gateway("door", json!([http("http", 80)]))]);
    let internal = |address: &str| json!({"type": "InternalIP", "address": address});
    let dual_stack_addresses = json!([internal("192.0.2.2"), internal("2001:db8::2")]);
    cluster.edit(&ObjectRef::cluster(Resource::NODES, "n2"), json!({"status": {"addresses": dual_stack_addresses}}));
    start_proxy_on(&mut cluster, "n2");
    let pods: Vec<ObjectRef> = cluster.all(Resource::PODS).into_iter().map(reference).collect();
    for pod in pods {
        cluster.edit(&pod, json!({"status": {"podIPs": [{"ip": "10.42.0.1"}, {"ip": "fd00:42::1"}]}}));
    }
    let all_gateways_key = Key::new(Controller::GatewayStatus, ObjectRef::cluster(Resource::GATEWAYS, ""));
    cluster.due.insert(all_gateways_key.clone());
    cluster.settle();
    assert_eq!(addresses(&cluster, "door"), ["192.0.2.2", "2001:db8::2"]);

    let listeners = json!([http("http", 80), http("admin", 8080)]);
    cluster.edit(&default_ref(Resource::GATEWAYS, "door"), json!({"spec": {"listeners": listeners}}));
    cluster.settle();
    assert_eq!(addresses(&cluster, "door"), ["192.0.2.2"], "the Gateway's Service is IPv4-only");
    let ranges = "10.42.0.0/16,fd00:42::/56".parse().unwrap();
    update_settings(&mut cluster.state, Settings { cluster_cidr: ranges, ..settings() });
    cluster.due.insert(all_gateways_key);
    cluster.settle();
    let is_gateway_service = |service: &&Value| service["spec"]["ipFamilyPolicy"] == "PreferDualStack";
    let service = reference(cluster.all(Resource::SERVICES).into_iter().find(is_gateway_service).unwrap());
    cluster.edit(&service, json!({"spec": {"ipFamilies": ["IPv4", "IPv6"]}}));
    cluster.settle();
    assert_eq!(addresses(&cluster, "door"), ["192.0.2.2", "2001:db8::2"]);
}

#[test]
fn port_conflict_makes_all_dedicated_listeners_unavailable_but_not_shared_ones() {
    let older = with(service("older", "older"), json!({"spec": {"type": "LoadBalancer", "ports": [{"port": 8081}]}}));
    let listeners = json!([http("http", 80), http("a", 8080), http("b", 8081)]);
    let mut cluster = with_class([older, gateway("door", listeners)]);
    start_proxy_on(&mut cluster, "n1");
    let unavailable = "Accepted=PortUnavailable Conflicted=NoConflicts ResolvedRefs Programmed=Invalid";
    let expected = [
        "Accepted Programmed",
        &format!("http 0: {SERVED}"),
        &format!("a 0: {unavailable}"),
        &format!("b 0: {unavailable}"),
    ];
    assert_eq!(gateway_status(&cluster, "door"), expected);
}

#[test]
fn address_pool_avoids_listener_port_conflicts() {
    let ports = json!([{"port": 80}, {"port": 8080}]);
    let older = with(service("older", "older"), json!({"spec": {"type": "LoadBalancer", "ports": ports}}));
    let mut cluster = with_class([older]);
    cluster.now = 1;
    cluster.create(gateway("door", json!([http("http", 80), http("admin", 8080)]))).unwrap();
    start_proxy_on(&mut cluster, "n1");
    let unavailable = "0: Accepted=PortUnavailable Conflicted=NoConflicts ResolvedRefs Programmed=Invalid";
    assert_eq!(gateway_status(&cluster, "door")[1..], [format!("http {unavailable}"), format!("admin {unavailable}")]);
    cluster.create(pool("192.0.2.100/30")).unwrap();
    cluster.settle();
    assert_eq!(gateway_status(&cluster, "door")[1..], [format!("http 0: {SERVED}"), format!("admin 0: {SERVED}")]);
    assert_eq!(addresses(&cluster, "door"), ["192.0.2.101"], "all of the Gateway's ports share this address");
    let has_port = |port: u16| {
        let services = cluster.all(Resource::SERVICES).into_iter();
        let of_proxy = services.filter(|service| service["metadata"]["namespace"] == "kube-system");
        let mut ingress_entries = of_proxy.map(|service| &service["status"]["loadBalancer"]["ingress"][0]);
        ingress_entries.any(|point| point["ip"] == "192.0.2.101" && point["ports"][0]["port"] == port)
    };
    assert!(has_port(80) && has_port(8080));
    let requested = json!([{"type": "IPAddress", "value": "192.0.2.101"}]);
    cluster.edit(&default_ref(Resource::GATEWAYS, "door"), json!({"spec": {"addresses": requested}}));
    cluster.settle();
    assert_eq!(gateway_status(&cluster, "door")[0], "Accepted Programmed");
}

#[test]
fn gateway_retains_a_pool_address_allocated_before_the_proxys() {
    let mut cluster = with_class([gateway("door", json!([http("http", 80), http("admin", 8080)]))]);
    start_proxy_on(&mut cluster, "n1");
    cluster.create(pool("192.0.2.100/30")).unwrap();
    cluster.settle();
    assert_eq!(addresses(&cluster, "door"), ["192.0.2.100"]);
    let is_gateway_service = |service: &&Value| service["metadata"]["annotations"]["xebec.dev/gateway"].is_string();
    let gateway_service = reference(cluster.all(Resource::SERVICES).into_iter().find(is_gateway_service).unwrap());
    let point = json!({"ip": "192.0.2.102", "ipMode": "VIP", "ports": [{"port": 8080, "protocol": "TCP"}]});
    cluster.edit(&gateway_service, json!({"status": {"loadBalancer": {"ingress": [point]}}}));
    cluster.remove(&ObjectRef::new(Resource::SERVICES, "kube-system", "ingress"));
    cluster.settle();
    assert_eq!(addresses(&cluster, "door"), ["192.0.2.102"], "the proxy joins the Gateway's address");
}

#[test]
fn route_change_requeues_only_its_parent_gateways() {
    let mut cluster = with_class(["door", "other"].map(|name| gateway(name, json!([http("http", 80)]))));
    cluster.settle();
    cluster.create(route("web", &json!({"name": "door"}), "web")).unwrap();
    let queued = cluster.due.iter().filter(|key| key.controller == Controller::GatewayStatus);
    assert_eq!(queued.map(|key| key.object.name.to_string()).collect::<Vec<_>>(), ["door"]);
    cluster.settle();
    assert_eq!(gateway_status(&cluster, "door")[1].split(':').next(), Some("http 1"));
}

#[test]
fn a_listener_without_its_certificate_is_not_served() {
    let refs = json!([{"group": "", "kind": "Secret", "name": "key"}]);
    let https = json!({"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": refs}});
    let mut cluster = with_class([gateway("door", json!([https]))]);
    start_proxy_on(&mut cluster, "n1");
    let invalid = "https 0: Accepted Conflicted=NoConflicts ResolvedRefs=InvalidCertificateRef Programmed=Invalid";
    assert_eq!(gateway_status(&cluster, "door"), ["Accepted Programmed=Invalid", invalid]);
    let role = default_ref(Resource::ROLES, "system:ingress");
    assert_eq!(cluster.get(&role).unwrap()["rules"][0]["resourceNames"], json!(["key"]));
    let text = |label: &str| json!(k8s_openapi::ByteString(format!("-----BEGIN {label}-----").into_bytes()));
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key", "namespace": "default"},
        "data": {"tls.crt": text("CERTIFICATE"), "tls.key": text("PRIVATE KEY")},
    });
    cluster.create(secret).unwrap();
    cluster.settle();
    assert_eq!(gateway_status(&cluster, "door"), ["Accepted Programmed", &format!("https 0: {SERVED}")]);
}

#[test]
fn route_status_reports_rejections_and_unresolved_references() {
    let parent = json!({"name": "door"});
    let mut other = route("other", &json!({"name": "door", "sectionName": "none"}), "web");
    other["status"] =
        json!({"parents": [{"controllerName": "example.org/a", "parentRef": {"name": "theirs"}, "conditions": []}]});
    let mut partially_invalid = route("odd", &parent, "web");
    partially_invalid["spec"]["rules"].as_array_mut().unwrap().push(json!({"filters": [{"type": "ExternalAuth"}]}));
    let mut cluster = with_class([
        gateway("door", json!([http("http", 80)])),
        route("lost", &parent, "gone"),
        other,
        partially_invalid,
        route("stranger", &json!({"name": "elsewhere"}), "web"),
    ]);
    start_proxy_on(&mut cluster, "n1");
    assert_eq!(http_route_status(&cluster, "lost"), ["door: Accepted ResolvedRefs=BackendNotFound"]);
    assert_eq!(http_route_status(&cluster, "other"), ["theirs: ", "door: Accepted=NoMatchingParent ResolvedRefs"]);
    assert_eq!(http_route_status(&cluster, "odd"), ["door: Accepted ResolvedRefs PartiallyInvalid"]);
    assert_eq!(http_route_status(&cluster, "stranger"), [""; 0]);
    assert_eq!(gateway_status(&cluster, "door")[1], format!("http 2: {SERVED}"));
    cluster.create(with(service("gone", "gone"), json!({"spec": {"ports": [{"port": 80}]}}))).unwrap();
    cluster.settle();
    assert_eq!(http_route_status(&cluster, "lost"), ["door: Accepted ResolvedRefs"]);
}

#[test]
fn tcp_udp_and_tls_routes_attach_to_matching_listeners() {
    let route = |kind: &str, name: &str| {
        let rules = json!([{"backendRefs": [{"name": "web", "port": 80}]}]);
        object(kind, "default", name, json!({"parentRefs": [{"name": "door"}], "rules": rules}))
    };
    let listener = |protocol: &str| json!({"name": protocol, "port": 53, "protocol": protocol});
    let passthrough = json!({"name": "TLS", "port": 443, "protocol": "TLS", "tls": {"mode": "Passthrough"}});
    let mut second = route("TCPRoute", "second");
    second["spec"]["rules"].as_array_mut().unwrap().push(json!({"backendRefs": []}));
    let mut cluster = with_class([
        gateway("door", json!([listener("TCP"), listener("UDP"), passthrough])),
        route("TCPRoute", "first"),
        second,
        route("UDPRoute", "dns"),
        route("TLSRoute", "tls"),
        route("HTTPRoute", "http"),
    ]);
    start_proxy_on(&mut cluster, "n1");
    let listeners = ["TCP 2", "UDP 1", "TLS 1"].map(|listener| format!("{listener}: {SERVED}"));
    assert_eq!(gateway_status(&cluster, "door")[1..], listeners);
    let services = cluster.all(Resource::SERVICES);
    let proxy_service = services.iter().find(|service| service["metadata"]["namespace"] == "kube-system").unwrap();
    let port = |name: &str, protocol: &str, pod_port: u16| json!({"name": name, "port": 53, "protocol": protocol, "targetPort": pod_port});
    assert_eq!(proxy_service["spec"]["ports"], json!([port("port-53", "TCP", 10_000), port("udp-53", "UDP", 10_001)]));
    let check = |cluster: &Cluster, tcp: &str, tls: &str| {
        for (resource, name, expected) in [
            (Resource::TCP_ROUTES, "first", tcp),
            (Resource::TLS_ROUTES, "tls", tls),
            (Resource::UDP_ROUTES, "dns", "Accepted ResolvedRefs=BackendNotFound"),
        ] {
            assert_eq!(route_status(cluster, resource, name), [format!("door: {expected}")]);
        }
    };
    assert_eq!(
        route_status(&cluster, Resource::TCP_ROUTES, "second"),
        ["door: Accepted ResolvedRefs PartiallyInvalid"]
    );
    assert_eq!(http_route_status(&cluster, "http"), ["door: Accepted=NotAllowedByListeners ResolvedRefs"]);
    check(&cluster, "Accepted ResolvedRefs", "Accepted ResolvedRefs");
    let policy = json!({"targetRefs": [{"group": "", "kind": "Service", "name": "web"}]});
    cluster.create(object("BackendTLSPolicy", "default", "web", policy)).unwrap();
    cluster.settle();
    // TLS passthrough satisfies the BackendTLSPolicy.
    check(&cluster, "Accepted ResolvedRefs=UnsupportedProtocol", "Accepted ResolvedRefs");
}

#[test]
fn cross_namespace_backend_requires_a_reference_grant() {
    let mut web = route("web", &json!({"name": "door"}), "till");
    web["spec"]["rules"][0]["backendRefs"][0]["namespace"] = json!("shop");
    let mut cluster = with_class([gateway("door", json!([http("http", 80)])), web]);
    let mut backend = service("till", "till");
    backend["metadata"]["namespace"] = json!("shop");
    backend["spec"]["ports"] = json!([{"port": 80}]);
    cluster.create(backend).unwrap();
    cluster.settle();
    assert_eq!(http_route_status(&cluster, "web"), ["door: Accepted ResolvedRefs=RefNotPermitted"]);
    let from = json!([{"group": GROUP, "kind": "HTTPRoute", "namespace": "default"}]);
    let grant = json!({"from": from, "to": [{"group": "", "kind": "Service"}]});
    cluster.create(object("ReferenceGrant", "shop", "web", grant)).unwrap();
    cluster.settle();
    assert_eq!(http_route_status(&cluster, "web"), ["door: Accepted ResolvedRefs"]);
    let policy = json!({"targetRefs": [{"group": "", "kind": "Service", "name": "till"}]});
    cluster.create(object("BackendTLSPolicy", "shop", "till", policy)).unwrap();
    cluster.settle();
    assert_eq!(http_route_status(&cluster, "web"), ["door: Accepted ResolvedRefs=UnsupportedProtocol"]);
}

#[test]
fn gateway_class_reports_whether_the_crd_version_is_supported() {
    let definition = |release: &str| {
        let annotations = json!({"gateway.networking.k8s.io/bundle-version": release});
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("gateways.{GROUP}"), "annotations": annotations}, "spec": {},
        })
    };
    let class = ObjectRef::cluster(Resource::GATEWAY_CLASSES, "xebec");
    for (release, expected) in
        [("v1.7.0", "Accepted SupportedVersion"), ("v1.99.0", "Accepted SupportedVersion=UnsupportedVersion")]
    {
        let mut cluster = with_class([definition(release)]);
        cluster.settle();
        let status = &cluster.get(&class).unwrap()["status"];
        assert_eq!(summarize(&status["conditions"]), expected);
        assert!(status["supportedFeatures"].as_array().unwrap().contains(&json!({"name": "HTTPRoute"})));
    }
}

#[test]
fn route_status_names_the_accepting_gateway() {
    check(
        &with_class([gateway("door", json!([http("http", 80)])), route("web", &json!({"name": "door"}), "web")]),
        Controller::Route,
        &default_ref(Resource::HTTP_ROUTES, "web"),
        expect![[r#"
            patch status httproutes.gateway.networking.k8s.io/default/web@10 {"status":{"parents":[{"conditions":[{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"","observedGeneration":1,"reason":"Accepted","status":"True","type":"Accepted"},{"lastTransitionTime":"2030-01-01T00:00:00Z","message":"","observedGeneration":1,"reason":"ResolvedRefs","status":"True","type":"ResolvedRefs"}],"controllerName":"xebec.io/gateway","parentRef":{"name":"door"}}]}}
        "#]],
    );
}

#[test]
fn gateway_and_route_status_is_unaffected_by_leader_changes() {
    let http_gateway = gateway("door", json!([http("http", 80)]));
    let existing = with_class([http_gateway, route("web", &json!({"name": "door"}), "web")]).objects;
    let objects = || existing.values().map(|(object, _)| object.clone()).collect::<Vec<Value>>();
    let kinds = [Resource::GATEWAY_CLASSES, Resource::GATEWAYS, Resource::HTTP_ROUTES];
    let actions = assert_crash_consistent(&kinds, &objects, &|cluster| {
        start_proxy_on(cluster, "n2");
        assert_eq!(gateway_status(cluster, "door"), ["Accepted Programmed", &format!("http 1: {SERVED}")]);
        assert_eq!(http_route_status(cluster, "web"), ["door: Accepted ResolvedRefs"]);
        cluster.remove(&default_ref(Resource::GATEWAYS, "door"));
        cluster.settle();
        assert_eq!(http_route_status(cluster, "web"), [""; 0]);
    });
    expect![[r#"
        patch status gatewayclasses.gateway.networking.k8s.io/xebec
        patch status gateways.gateway.networking.k8s.io/default/door
        patch status httproutes.gateway.networking.k8s.io/default/web
        patch status gateways.gateway.networking.k8s.io/default/door
        patch status httproutes.gateway.networking.k8s.io/default/web
    "#]]
    .assert_eq(&actions);
}
