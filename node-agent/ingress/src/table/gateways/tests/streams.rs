//! Tests the routing of connections by TLS server name or by port alone.

use xebec_gateway::RouteKind;

use super::*;
use crate::table::testing::service;
use crate::table::{ConnectionRoute, WatchedKind};

/// Describes the pod that a connection is routed to and whether TLS is terminated. `pod0` means that there is no valid
/// backend.
fn route_outcome(table: &Table, entry_point: EntryPoint, host: &str) -> String {
    match table.route_connection(entry_point, host, &mut |_| 0) {
        ConnectionRoute::Requests => "requests".to_owned(),
        ConnectionRoute::Nowhere => "nowhere".to_owned(),
        ConnectionRoute::Stream(stream) => {
            let pod = stream.backend.map_or(0, |backend| backend.endpoints[0].port());
            format!("pod{pod}{}", if stream.ends_tls { " without TLS" } else { "" })
        }
    }
}

fn tls(name: &str, hostname: &str, mode: &str) -> Value {
    let tls = json!({"mode": mode, "certificateRefs": [{"name": "tls"}]});
    json!({"name": name, "port": 443, "protocol": "TLS", "hostname": hostname, "tls": tls})
}

fn all_to(service: &str) -> Value {
    json!([{"backendRefs": [{"name": service, "port": 80}]}])
}

#[test]
fn most_specific_host_wins_and_then_the_first_route() {
    let listeners = [("all", ""), ("own", "own.example"), ("idle", "*.idle.test")];
    let listeners = json!(listeners.map(|(name, hostname)| tls(name, hostname, "Passthrough")));
    let routes = [
        route("TLSRoute", "a", "web", &["*.example"], &all_to("a")),
        route("TLSRoute", "b", "web", &["a.example"], &all_to("b")),
        route("TLSRoute", "c", "web", &["a.example", "*.b.example"], &all_to("c")),
    ];
    let table = state_with(&[&gateway("web", "", &listeners), &routes]).table();
    for (host, expected) in [
        ("a.example", "pod2"),
        ("x.a.example", "pod1"),
        ("x.b.example", "pod3"),
        ("own.example", "pod1"),
        ("a.idle.test", "nowhere"),
        // The catch-all listener does not change how unmatched hosts are handled.
        ("example", "requests"),
        ("", "requests"),
    ] {
        assert_eq!(route_outcome(&table, EntryPoint::Https, host), expected, "{host}");
    }
    check(&table, EntryPoint::Https, &[("GET a.example/", "404")]);
}

#[test]
fn https_and_tls_passthrough_share_a_port_by_host() {
    let refs = json!({"certificateRefs": [{"name": "tls"}]});
    let https = json!({"name": "https", "port": 443, "protocol": "HTTPS", "tls": refs});
    let listeners = json!([https, tls("db", "*.db.example", "Passthrough")]);
    let host = |host: &str| json!({"host": host, "http": {"paths": [path("Prefix", "/", "d")]}});
    let ingress_tls = json!([{"hosts": ["c.db.example"], "secretName": "tls"}]);
    let spec = json!({"rules": [host("c.db.example"), host("plain.db.example"), host("b.test")], "tls": ingress_tls});
    let objects = [
        route("HTTPRoute", "web", "web", &["a.example"], &all_to("a")),
        route("TLSRoute", "db", "web", &["*.db.example", "plain.db.example"], &all_to("b")),
        ingress("web", "", &json!({}), spec),
        secret("tls", &["a.example", "c.db.example"]),
    ];
    let table = state_with(&[&gateway("web", "", &listeners), &objects]).table();
    for (host, expected) in [
        ("a.example", "requests"),
        ("a.db.example", "pod2"),
        // The Ingress has a certificate only for the first of these hosts.
        ("c.db.example", "requests"),
        ("plain.db.example", "pod2"),
        ("b.test", "requests"),
        ("c.test", "requests"),
    ] {
        assert_eq!(route_outcome(&table, EntryPoint::Https, host), expected, "{host}");
    }
}

#[test]
fn terminate_listener_terminates_tls_once_it_has_a_certificate() {
    let listeners = json!([tls("ended", "a.example", "Terminate"), tls("passed", "b.example", "Passthrough")]);
    let policy = json!({
        "kind": "BackendTLSPolicy", "metadata": {"name": "b", "namespace": "shop"},
        "spec": {"targetRefs": [{"group": "", "kind": "Service", "name": "b"}]},
    });
    let mut tcp = route("TCPRoute", "tcp", "web", &[], &all_to("a"));
    let mut state = state_with(&[&gateway("web", "", &listeners), &[tcp.clone()]]);
    assert_eq!(route_outcome(&state.table(), EntryPoint::Https, "a.example"), "nowhere");
    set(&mut state, &secret("tls", &["a.example"]));
    assert_eq!(route_outcome(&state.table(), EntryPoint::Https, "a.example"), "pod1 without TLS");
    assert_eq!(
        route_outcome(&state.table(), EntryPoint::Https, "b.example"),
        "nowhere",
        "a TCPRoute must not attach to a passthrough listener"
    );
    assert!(state.table().certificate(EntryPoint::Https, Some("a.example")).is_some());
    tcp["spec"]["parentRefs"] = json!([]);
    let tls = route("TLSRoute", "tls", "web", &["a.example", "b.example"], &all_to("b"));
    [tcp, tls, policy].iter().for_each(|object| set(&mut state, object));
    let table = state.table();
    // The backend policy requires TLS, which only passthrough provides.
    assert_eq!(
        ["a.example", "b.example"].map(|host| route_outcome(&table, EntryPoint::Https, host)),
        ["pod0 without TLS", "pod2"]
    );
}

#[test]
fn tcp_and_udp_listeners_get_dedicated_ports() {
    let listener = |protocol: &str| json!({"name": protocol, "port": 53, "protocol": protocol});
    let annotations = json!({"xebec.dev/gateway": "shop/web"});
    let port = |protocol: &str, pod_port: u16| json!({"port": 53, "targetPort": pod_port, "protocol": protocol});
    let gateway_service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "gateway-web", "namespace": "kube-system", "annotations": annotations},
        "spec": {"ports": [port("TCP", 10_000), port("UDP", 10_001)]},
    });
    let mut dns = service("dns", None, &[([10, 0, 0, 1], 5).into()]);
    dns[0]["spec"]["ports"][0]["protocol"] = json!("UDP");
    dns[1]["ports"][0]["protocol"] = json!("UDP");
    let routes = [
        route("TCPRoute", "tcp", "web", &[], &all_to("a")),
        route("UDPRoute", "udp", "web", &[], &all_to("dns")),
        gateway_service,
    ];
    let gateway = gateway("web", "", &json!([listener("TCP"), listener("UDP")]));
    let mut state = state_with(&[&gateway, &routes, &dns]);
    let dedicated = [(10_000, PortProtocol::Tcp), (10_001, PortProtocol::Udp)];
    let dedicated = dedicated.map(|(pod_port, port_protocol)| EntryPoint::Own { pod_port, port: 53, port_protocol });
    let table = state.table();
    assert!(table.entry_points().into_iter().eq(dedicated));
    assert_eq!(dedicated.map(|entry_point| route_outcome(&table, entry_point, "")), ["pod1", "pod5"]);
    set(&mut state, &route("UDPRoute", "udp", "web", &[], &all_to("a")));
    let table = state.table();
    assert_eq!(route_outcome(&table, dedicated[1], ""), "pod0", "the Service has no UDP port");
    state.remove(WatchedKind::Route(RouteKind::Tcp), &Name::new("shop", "tcp"));
    assert_eq!(route_outcome(&state.table(), dedicated[0], ""), "nowhere");
}
