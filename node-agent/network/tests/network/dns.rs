//! Tests that a pod's queries to the cluster DNS address are answered by its own node, and that hosts outside the
//! cluster get no answer.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::process::Command;
use std::time::Duration;

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use xebec_node_network::NetworkScope;
use xebec_proto::v1::{NetworkPort, NetworkService, ServiceName};
use xebec_test_support::skip;

use crate::fixture::{self, Fixture, Node, Pod, service, until};

const SERVER: &str = "10.43.0.10:53";
const QUERY_TIMEOUT: Duration = Duration::from_millis(500);

fn dns_service(endpoints: &[&str]) -> NetworkService {
    let mut service = service("", SERVER, endpoints);
    service.name = Some(ServiceName { namespace: "kube-system".into(), name: "kube-dns".into() });
    let udp = NetworkPort { name: "dns".into(), protocol: "UDP".into(), ..service.ports[0].clone() };
    service.ports.push(udp);
    service
}

fn request(name: &str, kind: RecordType) -> Vec<u8> {
    let mut request = Message::query();
    request.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    request.to_vec().unwrap()
}

/// Returns the addresses in a reply, or its response code if it has none.
fn summarize_reply(reply: &[u8]) -> String {
    let reply = Message::from_vec(reply).unwrap();
    let addresses: Vec<String> = reply.answers.iter().map(|record| record.data.to_string()).collect();
    if addresses.is_empty() { format!("{:?}", reply.response_code) } else { addresses.join(" ") }
}

fn query_udp(server: &str, name: &str) -> io::Result<String> {
    query(server, name, RecordType::A)
}

fn query(server: &str, name: &str, kind: RecordType) -> io::Result<String> {
    let socket = UdpSocket::bind(if server.starts_with('[') { "[::]:0" } else { "0.0.0.0:0" })?;
    socket.set_read_timeout(Some(QUERY_TIMEOUT))?;
    socket.connect(server)?;
    socket.send(&request(name, kind))?;
    let mut reply = [0; 4096];
    let length = socket.recv(&mut reply)?;
    Ok(summarize_reply(&reply[..length]))
}

fn query_tcp(server: &str, name: &str) -> io::Result<String> {
    let server: SocketAddr = server.parse().unwrap();
    let mut stream = TcpStream::connect_timeout(&server, QUERY_TIMEOUT)?;
    stream.set_read_timeout(Some(QUERY_TIMEOUT))?;
    let request = request(name, RecordType::A);
    stream.write_all(&u16::try_from(request.len()).unwrap().to_be_bytes())?;
    stream.write_all(&request)?;
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut reply = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut reply)?;
    Ok(summarize_reply(&reply))
}

const WEB: &str = "web.default.svc.cluster.local.";

#[test]
fn node_answers_dns_queries_of_its_pods() {
    let Some(fixture) = Fixture::new("d") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.serve_dns();
    n1.sync(5, &[dns_service(&[]), service("web", "10.43.0.20:80", &[])]);
    let pod = Pod::attach(&n1, "a");
    until(|| pod.inside(|| query_udp(SERVER, WEB)).is_ok_and(|address| address == "10.43.0.20"));
    assert_eq!(pod.inside(|| query_tcp(SERVER, WEB)).unwrap(), "10.43.0.20");
    assert_eq!(pod.inside(|| query_udp(SERVER, "none.default.svc.cluster.local.")).unwrap(), "NXDomain");
    assert_eq!(n1.inside(|| query_udp(SERVER, WEB)).unwrap(), "10.43.0.20", "from the node itself");
    assert_eq!(n1.inside(|| query_tcp(SERVER, WEB)).unwrap(), "10.43.0.20", "from the node itself");
    check_external_hosts_get_no_answer(&fixture);

    n1.change(6, service("web", "10.43.0.21:80", &[]));
    assert_eq!(pod.inside(|| query_udp(SERVER, WEB)).unwrap(), "10.43.0.21", "the change takes effect immediately");
    let n1 = n1.restart();
    n1.adopt(&[&pod]);
    let unanswered = pod.inside(|| query_udp(SERVER, WEB)).unwrap_err();
    assert_ne!(
        unanswered.kind(),
        io::ErrorKind::ConnectionRefused,
        "queries time out instead of being refused, so that clients retry"
    );
    n1.serve_dns();
    until(|| pod.inside(|| query_udp(SERVER, WEB)).is_ok_and(|code| code == "ServFail"));
    n1.sync(7, &[dns_service(&[&pod.endpoint()]), service("web", "10.43.0.21:80", &[])]);
    let client = pod.udp_client(SERVER);
    assert_eq!(client.request(), "a", "a kube-dns service with endpoints gets the queries instead");
}

#[test]
fn dns_works_behind_a_default_drop_input_chain() {
    let Some(fixture) = Fixture::new("2") else { return };
    fixture.block_inbound(1);
    let n1 = Node::start(&fixture, 1);
    n1.serve_dns();
    n1.sync(5, &[dns_service(&[]), service("web", "10.43.0.20:80", &[])]);
    let pod = Pod::attach(&n1, "a");
    until(|| pod.inside(|| query_udp(SERVER, WEB)).is_ok_and(|address| address == "10.43.0.20"));
    assert_eq!(pod.inside(|| query_tcp(SERVER, WEB)).unwrap(), "10.43.0.20");
    check_external_hosts_get_no_answer(&fixture);
}

/// A CNI plugin has given the pod an address outside the cluster's ranges, and the node has two addresses.
#[test]
fn dns_answers_pods_and_node_from_any_source_address() {
    let Some(fixture) = Fixture::new("3") else { return };
    let n1 = Node::start_with_scope(&fixture, 1, NetworkScope::Rules);
    n1.serve_dns();
    n1.sync(5, &[dns_service(&[]), service("web", "10.43.0.20:80", &[])]);
    let plugins = n1.plugins();
    n1.set_next_pod_ip("10.9.0.7");
    let pod = Pod::attach_with(&n1, "a", plugins);
    until(|| pod.inside(|| query_udp(SERVER, WEB)).is_ok_and(|address| address == "10.43.0.20"));
    assert_eq!(pod.inside(|| query_tcp(SERVER, WEB)).unwrap(), "10.43.0.20");
    for arguments in ["address add 198.51.100.1/32 dev cable", "route add default via 192.0.2.2 src 198.51.100.1"] {
        let ip = move || Command::new("ip").args(arguments.split(' ')).status().unwrap();
        assert!(n1.inside(ip).success(), "{arguments}");
    }
    until(|| n1.inside(|| query_udp(SERVER, WEB)).is_ok_and(|address| address == "10.43.0.20"));
    check_external_hosts_get_no_answer(&fixture);
}

fn check_external_hosts_get_no_answer(fixture: &Fixture) {
    for (network, server) in [("10.43.0.10/32", SERVER), ("169.254.1.53/32", "169.254.1.53:1053")] {
        let reply = fixture::on_neighbour_host(fixture, network, || query_udp(server, WEB));
        assert!(reply.is_err(), "{server} answered an external host: {reply:?}");
        let reply = fixture::on_neighbour_host(fixture, network, || query_tcp(server, WEB));
        assert!(reply.is_err(), "{server} answered an external host: {reply:?}");
    }
}

/// If the cluster DNS Service has an IPv6 address too, the node also answers there.
#[test]
fn dns_works_over_ipv6() {
    const SERVER_V6: &str = "[fd00:43::a]:53";
    if !fixture::has_ipv6() {
        return skip::because("IPv6");
    }
    let Some(fixture) = Fixture::new("g") else { return };
    let n1 = Node::start(&fixture, 1);
    let server = NetworkService { cluster_ip_v6: "fd00:43::a".into(), ..dns_service(&[]) };
    let web = NetworkService { cluster_ip_v6: "fd00:43::20".into(), ..service("web", "10.43.0.20:80", &[]) };
    n1.sync_dual_stack(5, &[server, web]);
    n1.serve_dns();
    let pod = Pod::attach(&n1, "a");
    until(|| pod.inside(|| query(SERVER_V6, WEB, RecordType::AAAA)).is_ok_and(|address| address == "fd00:43::20"));
    assert_eq!(pod.inside(|| query(SERVER_V6, WEB, RecordType::A)).unwrap(), "10.43.0.20");
    assert_eq!(pod.inside(|| query(SERVER, WEB, RecordType::AAAA)).unwrap(), "fd00:43::20");
    assert_eq!(n1.inside(|| query(SERVER_V6, WEB, RecordType::AAAA)).unwrap(), "fd00:43::20", "from the node itself");
    let reply = fixture::on_neighbour_host(&fixture, "fd78:6562:6563::53/128", || {
        query("[fd78:6562:6563::53]:1053", WEB, RecordType::A)
    });
    assert!(reply.is_err(), "an external host got an answer: {reply:?}");
}
