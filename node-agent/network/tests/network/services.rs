//! Tests Service routing: traffic policies, topology hints, load balancer addresses, source ranges and session
//! affinity.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, connect, ipproto, listen, socket_with};
use xebec_node_plan::network::service::Protocol::Tcp;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{AddressRange, Announced, EndpointHint, NetworkPort, NetworkService, NetworkSettings};
use xebec_test_support::skip;

use crate::fixture::{
    Fixture, Node, Pod, has_ipv6, in_zone, retry_until_refused, service, set_affinity, set_node_port, until,
    with_external_ip,
};

const CLUSTER_IP: &str = "10.43.0.10:80";
const SCTP_TIMEOUT: Duration = Duration::from_secs(3);

struct Scenario {
    nodes: [Node; 2],
    /// One pod on each node.
    pods: [Pod; 2],
}

/// Returns two nodes and a Service with one endpoint on each.
fn scenario(fixture: &std::sync::Arc<Fixture>) -> (Scenario, NetworkService) {
    let nodes = [Node::start(fixture, 1), Node::start(fixture, 2)];
    nodes.iter().for_each(|node| node.sync(5, &[]));
    let pods = [Pod::attach(&nodes[0], "a"), Pod::attach(&nodes[1], "b")];
    let mut web = service("web", CLUSTER_IP, &[&pods[0].endpoint(), &pods[1].endpoint()]);
    set_node_port(&mut web, 30080);
    (Scenario { nodes, pods }, web)
}

fn names(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// The other node does not know the Service, so it acts as an ordinary external client.
#[test]
fn local_external_traffic_policy_keeps_the_node_and_client_address() {
    let Some(fixture) = Fixture::new("x") else { return };
    let (scenario, web) = scenario(&fixture);
    let ([n1, n2], [a, _]) = (&scenario.nodes, &scenario.pods);
    let mut web = NetworkService { external_local: true, health_check_port: 30090, ..web };
    web.balancer_addresses = vec!["192.0.2.1".into()];
    n1.change(6, web);
    for address in ["192.0.2.1:30080", "192.0.2.1:80"] {
        assert_eq!(n2.responders(address), names(&["a"]), "{address}");
        assert_eq!(n2.request(address).unwrap().client, "192.0.2.2", "{address}");
        assert_eq!(n1.responders(address), names(&["a", "b"]), "{address} from the node itself");
        assert_eq!(a.responders(address), names(&["a", "b"]), "{address} from a pod");
    }
    assert_eq!(a.responders(CLUSTER_IP), names(&["a", "b"]));
    until(|| n2.get("192.0.2.1:30090") == "HTTP/1.1 200 OK");
    until(|| n2.get("192.0.2.1:10256") == "HTTP/1.1 200 OK");
    if has_ipv6() {
        until(|| n2.get("[2001:db8::1]:10256") == "HTTP/1.1 200 OK");
    } else {
        skip::because("IPv6");
    }
    until(|| n1.get("127.0.0.1:10249/proxyMode") == "HTTP/1.1 200 OK");

    n1.change_endpoints(7, "web", &[], &[&a.endpoint()]);
    until(|| n2.get("192.0.2.1:30090") == "HTTP/1.1 503 Service Unavailable");
    n2.request("192.0.2.1:30080").expect_err("the node has no local endpoint");
    assert_eq!(n1.request("192.0.2.1:30080").unwrap().server, "b");
    n1.change_endpoints(8, "web", &[&a.endpoint()], &[]);
    assert_eq!(n2.request("192.0.2.1:30080").unwrap().server, "a");
    n1.mark_terminating(9, "web", &a.endpoint());
    assert_eq!(n2.request("192.0.2.1:30080").unwrap().server, "a", "a terminating endpoint serves until it is removed");
    assert_eq!(n1.responders("192.0.2.1:30080"), names(&["b"]));
    until(|| n2.get("192.0.2.1:30090") == "HTTP/1.1 503 Service Unavailable");
}

#[test]
fn local_internal_traffic_policy_uses_local_endpoints() {
    let Some(fixture) = Fixture::new("i") else { return };
    let (scenario, web) = scenario(&fixture);
    let ([n1, n2], [a, b]) = (&scenario.nodes, &scenario.pods);
    let web = NetworkService { internal_local: true, ..web };
    scenario.nodes.iter().for_each(|node| node.change(6, web.clone()));
    assert_eq!((a.responders(CLUSTER_IP), b.responders(CLUSTER_IP)), (names(&["a"]), names(&["b"])));
    assert_eq!(n1.responders(CLUSTER_IP), names(&["a"]));
    assert_eq!(n2.responders("192.0.2.1:30080"), names(&["a", "b"]), "external traffic is not affected");
}

#[test]
fn traffic_stays_in_its_zone_while_it_has_ready_endpoints() {
    let Some(fixture) = Fixture::new("z") else { return };
    let (scenario, web) = scenario(&fixture);
    let ([n1, n2], [a, b]) = (&scenario.nodes, &scenario.pods);
    let hint = |pod: &Pod, zone: &str| {
        let address = pod.endpoint().split(':').next().unwrap().to_owned();
        EndpointHint { address, zone: zone.into(), node: String::new() }
    };
    let web = NetworkService { hints: vec![hint(a, "east"), hint(b, "west")], ..web };
    for (node, zone_change) in [(n1, in_zone(1, "east")), (n2, in_zone(2, "west"))] {
        node.apply_change(6, zone_change);
        node.change(7, web.clone());
    }
    assert_eq!((a.responders(CLUSTER_IP), b.responders(CLUSTER_IP)), (names(&["a"]), names(&["b"])));
    n1.change_endpoints(8, "web", &[], &[&a.endpoint()]);
    assert_eq!(a.responders(CLUSTER_IP), names(&["b"]), "the zone has no endpoint left");
    n1.change_endpoints(9, "web", &[&a.endpoint()], &[]);
    assert_eq!(a.responders(CLUSTER_IP), names(&["a"]));
    n1.apply_change(10, in_zone(1, "north"));
    assert_eq!(a.responders(CLUSTER_IP), names(&["a", "b"]), "no endpoint is hinted for the node's new zone");
    n1.apply_change(11, in_zone(1, "east"));
    n1.mark_terminating(12, "web", &a.endpoint());
    assert_eq!(
        a.responders(CLUSTER_IP),
        names(&["b"]),
        "a ready endpoint in another zone is preferred to a terminating local one"
    );
    n1.mark_terminating(13, "web", &b.endpoint());
    assert_eq!(a.responders(CLUSTER_IP), names(&["a", "b"]), "terminating endpoints serve until they are removed");
}

/// The nodes have no default route.
#[test]
fn additional_service_cidrs_are_routed() {
    const EXTRA_CLUSTER_IP: &str = "10.45.0.10:80";
    let Some(fixture) = Fixture::new("u") else { return };
    let (Scenario { nodes: [n1, _n2], pods: [a, b] }, _) = scenario(&fixture);
    let ranges = |ranges: &[&str]| {
        let service_cidrs = ranges.iter().map(|range| (*range).to_owned()).collect();
        Change::Settings(NetworkSettings { service_cidrs, ..NetworkSettings::default() })
    };
    n1.change(6, service("more", EXTRA_CLUSTER_IP, &[&a.endpoint(), &b.endpoint()]));
    n1.request(EXTRA_CLUSTER_IP).expect_err("there is no route");
    n1.apply_change(7, ranges(&["10.45.0.0/16"]));
    assert_eq!(n1.responders(EXTRA_CLUSTER_IP), names(&["a", "b"]));
    n1.change(8, service("more", EXTRA_CLUSTER_IP, &[]));
    retry_until_refused(|| a.request(EXTRA_CLUSTER_IP)).expect_err("a service without endpoints refuses connections");
    retry_until_refused(|| n1.request(EXTRA_CLUSTER_IP)).expect_err("connections from the node are refused too");
    n1.apply_change(9, ranges(&[]));
    let routes = n1.inside(|| std::process::Command::new("ip").arg("route").output().unwrap().stdout);
    let routes = String::from_utf8(routes).unwrap();
    assert!(routes.contains("10.43.0.0/16") && !routes.contains("10.45.0.0/16"), "{routes}");
}

#[test]
fn load_balancer_address_is_reachable_at_the_announcing_node() {
    let Some(fixture) = Fixture::new("v") else { return };
    let (Scenario { nodes: [n1, n2], pods: _pods }, web) = scenario(&fixture);
    let announced = |addresses: &[&str]| {
        Change::Announced(Announced { addresses: addresses.iter().map(|address| (*address).to_owned()).collect() })
    };
    let proxy_entries = |node: &Node| {
        let list = || std::process::Command::new("ip").args(["neighbour", "show", "proxy"]).output().unwrap().stdout;
        String::from_utf8(node.inside(list)).unwrap().matches("192.0.2.100").count()
    };
    n1.change(6, NetworkService { balancer_addresses: vec!["192.0.2.100".into()], ..web });
    n2.request("192.0.2.100:80").expect_err("no node announces the address");
    n1.apply_change(7, announced(&["192.0.2.100"]));
    until(|| n2.request("192.0.2.100:80").is_ok());
    assert_eq!(n2.responders("192.0.2.100:80"), names(&["a", "b"]));
    let n1 = n1.restart();
    assert_eq!((proxy_entries(&n1), n2.request("192.0.2.100:80").is_ok()), (1, true), "while the agent is down");
    n1.sync(8, &[]);
    assert_eq!(proxy_entries(&n1), 0);
}

#[test]
fn load_balancer_on_a_node_address_serves_all_addresses_of_the_node() {
    const ALL: [&str; 2] = ["192.0.2.1:80", "198.51.100.1:80"];
    let Some(fixture) = Fixture::new("k") else { return };
    fixture.add_address(1, "198.51.100.1");
    let (Scenario { nodes: [n1, n2], pods: _pods }, web) = scenario(&fixture);
    let balancer_at = |address: &str| NetworkService { balancer_addresses: vec![address.into()], ..web.clone() };
    n1.change(6, balancer_at("203.0.113.1"));
    for address in ALL {
        n2.request(address).expect_err("the address may belong to another node");
    }
    // NAT translates this external address to one of the node's own before packets arrive.
    n1.apply_change(7, with_external_ip(1, "203.0.113.1"));
    for address in ALL {
        assert_eq!(n2.responders(address), names(&["a", "b"]), "{address}");
    }
    n1.change(8, balancer_at("192.0.2.2"));
    n2.request(ALL[1]).expect_err("the address belongs to another node");
}

/// This lets a node's ports 80 and 443 forward to other nodes while its own ingress proxy is being replaced.
#[test]
fn load_balancer_port_takes_precedence_over_a_host_port() {
    const BALANCER_ADDRESS: &str = "192.0.2.1:80";
    let Some(fixture) = Fixture::new("5") else { return };
    let (Scenario { nodes: [n1, n2], pods: [a, _b] }, web) = scenario(&fixture);
    n1.publish_host_ports(&a, &[(None, Tcp, 80)]).unwrap();
    until(|| n2.request(BALANCER_ADDRESS).is_ok_and(|answer| answer.server == "a"));
    n1.change(6, NetworkService { balancer_addresses: vec!["192.0.2.1".into()], ..web.clone() });
    n1.mark_terminating(7, "web", &a.endpoint());
    assert_eq!(n2.responders(BALANCER_ADDRESS), names(&["b"]));
    n1.change(8, web);
    assert_eq!(n2.responders(BALANCER_ADDRESS), names(&["a"]));
    assert_eq!(
        n2.request(BALANCER_ADDRESS).unwrap().client,
        "192.0.2.2",
        "the client's source address is preserved again"
    );
}

#[test]
fn load_balancer_source_ranges_are_enforced() {
    let Some(fixture) = Fixture::new("s") else { return };
    let (scenario, web) = scenario(&fixture);
    let ([n1, n2], [a, _]) = (&scenario.nodes, &scenario.pods);
    let range = |first: &str, last: &str| AddressRange { first: first.into(), last: last.into() };
    let mut web = NetworkService { balancer_addresses: vec!["192.0.2.1".into()], ..web };
    web.external_addresses = vec!["203.0.113.9".into(), "10.42.1.77".into()];
    web.source_ranges = vec![range("198.51.100.0", "198.51.100.255"), range("192.0.2.2", "192.0.2.2")];
    n1.change(6, web.clone());
    n2.request("192.0.2.1:80").unwrap();
    a.request("203.0.113.9:80").unwrap();
    a.request("10.42.1.77:80").expect_err("a service cannot claim an address in the pod range");
    web.source_ranges.pop();
    n1.change(7, web);
    n2.request("192.0.2.1:80").expect_err("the client is not in the source ranges");
    n1.request("192.0.2.1:80").unwrap();
    n2.request("192.0.2.1:30080").unwrap();
}

/// Affinity is per port, so for some ports the client is bound to the endpoint that is removed.
#[test]
fn session_affinity_survives_changes_to_other_endpoints() {
    let Some(fixture) = Fixture::new("m") else { return };
    let (n1, ports) = (Node::start(&fixture, 1), 8000..8040);
    let (addresses, cluster_ip_v6) =
        if has_ipv6() { (vec!["10.43.0.10", "[fd00:43::10]"], "fd00:43::10") } else { (vec!["10.43.0.10"], "") };
    if has_ipv6() {
        n1.sync_dual_stack(5, &[]);
    } else {
        skip::because("IPv6");
        n1.sync(5, &[]);
    }
    let pods = ["a", "b", "c"].map(|name| Pod::attach(&n1, name));
    let sticky = |pods: &[Pod]| {
        let ipv6_endpoints = pods.iter().filter(|pod| pod.v6.is_some()).map(Pod::endpoint_v6);
        let endpoints: Vec<String> = pods.iter().map(Pod::endpoint).chain(ipv6_endpoints).collect();
        let mut web = service("web", CLUSTER_IP, &endpoints.iter().map(String::as_str).collect::<Vec<_>>());
        set_affinity(&mut web, 60);
        let port = |port: u32| NetworkPort { name: format!("p{port}"), port, ..web.ports[0].clone() };
        let ports = ports.clone().map(port).collect();
        NetworkService { ports, cluster_ip_v6: cluster_ip_v6.into(), ..web }
    };
    let choices = || -> Vec<String> {
        let targets = addresses.iter().flat_map(|address| ports.clone().map(move |port| format!("{address}:{port}")));
        targets.map(|target| pods[1].request(&target).unwrap().server).collect()
    };
    n1.change(6, sticky(&pods));
    let first = choices();
    assert_eq!(first.iter().cloned().collect::<BTreeSet<_>>(), names(&["a", "b", "c"]));
    n1.change(7, sticky(&pods[1..]));
    let second = choices();
    for (before, after) in first.iter().zip(&second).filter(|(before, _)| *before != "a") {
        assert_eq!(before, after, "a client was moved off a healthy endpoint");
    }
    assert!(!second.contains(&"a".to_owned()));
    assert_eq!(choices(), second, "reassigned clients keep their new endpoint");
    n1.change(8, sticky(&pods));
    assert_eq!(choices(), second, "no client moves to an added endpoint");
}

/// A client that does not fit in the affinity table is still served, each time by any endpoint.
#[test]
fn full_affinity_table_does_not_reject_clients() {
    let Some(fixture) = Fixture::new("4") else { return };
    let (Scenario { nodes: [n1, _n2], pods: [a, _b] }, mut web) = scenario(&fixture);
    set_affinity(&mut web, 600);
    n1.change(6, web);
    let known = a.responders(CLUSTER_IP);
    assert_eq!(known.len(), 1);
    let add = |client: &str, ports: RangeInclusive<u16>| {
        let choices: Vec<String> = ports.map(|port| format!("{client} . 10.43.0.99 . tcp . {port} : 0")).collect();
        fixture.try_load_rules(1, &format!("add element ip xebec affinity {{ {} }}", choices.join(", ")))
    };
    assert!(add("198.51.100.1", 1..=u16::MAX), "the table holds 65,536 entries and already has one");
    assert!(!add("198.51.100.2", 1..=1), "the table is now full");
    assert_eq!(a.responders(CLUSTER_IP), known, "a known client keeps its endpoint");
    assert_eq!(n1.responders(CLUSTER_IP), names(&["a", "b"]));
}

/// Opens a one-to-one (TCP-style) SCTP socket. Returns `None` if the kernel does not support SCTP.
fn sctp() -> Option<OwnedFd> {
    match socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, Some(ipproto::SCTP)) {
        Ok(socket) => Some(socket),
        Err(Errno::PROTONOSUPPORT | Errno::SOCKTNOSUPPORT) => None,
        Err(error) => panic!("cannot open an SCTP socket: {error}"),
    }
}

/// Makes the pod send its name to every SCTP client that connects to its endpoint.
fn serve_sctp(pod: &Pod, name: &'static str) {
    let endpoint: SocketAddr = pod.endpoint().parse().unwrap();
    let listener = pod.inside(move || {
        let socket = sctp().unwrap();
        bind(&socket, &SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), endpoint.port())).unwrap();
        listen(&socket, 16).unwrap();
        TcpListener::from(socket)
    });
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            // The client may have disconnected.
            drop(stream.unwrap().write_all(name.as_bytes()));
        }
    });
}

fn request_sctp(pod: &Pod, address: &str) -> io::Result<String> {
    let address: SocketAddr = address.parse().unwrap();
    pod.inside(move || {
        let mut stream = TcpStream::from(sctp().unwrap());
        stream.set_read_timeout(Some(SCTP_TIMEOUT))?;
        // This timeout also applies to `connect`.
        stream.set_write_timeout(Some(SCTP_TIMEOUT))?;
        connect(&stream, &address)?;
        let mut name = String::new();
        stream.read_to_string(&mut name).map(|_| name)
    })
}

/// The same port number has different endpoints for each protocol.
#[test]
fn services_support_sctp() {
    if sctp().is_none() {
        skip::because("SCTP");
        return;
    }
    let Some(fixture) = Fixture::new("t") else { return };
    let (Scenario { nodes: [n1, _n2], pods: [a, b] }, mut web) = scenario(&fixture);
    serve_sctp(&a, "a");
    serve_sctp(&b, "b");
    let sctp_port = NetworkPort { name: "sctp".into(), protocol: "SCTP".into(), ..web.ports[0].clone() };
    web.ports[0].endpoints.truncate(1);
    web.ports.push(sctp_port);
    n1.change(6, web.clone());
    let sctp_responders = || (0..25).map(|_| request_sctp(&a, CLUSTER_IP).unwrap()).collect::<BTreeSet<_>>();
    assert_eq!((sctp_responders(), a.responders(CLUSTER_IP)), (names(&["a", "b"]), names(&["a"])));
    web.ports[1].endpoints.remove(0);
    n1.change(7, web);
    assert_eq!((sctp_responders(), a.responders(CLUSTER_IP)), (names(&["b"]), names(&["a"])));
}
