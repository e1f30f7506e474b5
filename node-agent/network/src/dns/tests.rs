//! Tests the DNS server on loopback, with a fake upstream resolver.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use xebec_node_plan::network::dns::{Corefile, Host, Names, Service, Target, Upstream, Zone};
use xebec_node_plan::network::service::{Port, Protocol, ServiceName};
use xebec_proto::tls::{ClientIdentity, client_config, provider};

use super::{NameServer, Resolvers, Transport, exchange, forwarder, server};
use crate::{KnownNames, LocalAddresses};

const TEST_TIMEOUT: Duration = Duration::from_secs(10);
const LOOPBACK: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

/// Adds the test Services: one of each type, and a headless one with many endpoints.
pub(crate) fn add_test_services(names: &mut Names) {
    let mut set = |name: &str, service| {
        names.set(ServiceName { namespace: "shop".into(), name: name.into() }, service);
    };
    let port = Port {
        name: "http".into(),
        protocol: Protocol::Tcp,
        port: 80,
        node_port: 0,
        endpoints: std::iter::empty().collect(),
    };
    set("till", Service::new(Target::Address([10, 43, 0, 9].into()), vec![port], []));
    set("bank", Service::new(Target::Name("www.example.com".into()), vec![], []));
    set("alias", Service::new(Target::Name("till.shop.svc.cluster.local".into()), vec![], []));
    set("ring", Service::new(Target::Name("ring.shop.svc.cluster.local".into()), vec![], []));
    let hosts = (0..200).map(|last| Host { address: [10, 42, 7, last].into(), hostname: String::new() });
    set("crowd", Service::new(Target::Endpoints, vec![], hosts));
    names.complete(1);
}

/// A fake upstream resolver that has an address for names in `example.com` and counts UDP queries.
struct FakeResolver {
    address: SocketAddr,
    query_count: Arc<AtomicUsize>,
}

impl FakeResolver {
    async fn start() -> FakeResolver {
        let (udp, tcp) = server::bind(LOOPBACK.into()).await.unwrap();
        let (address, query_count) = (udp.local_addr().unwrap(), Arc::new(AtomicUsize::new(0)));
        let count = query_count.clone();
        tokio::spawn(async move {
            let mut packet = [0; 2048];
            loop {
                let (length, client) = udp.recv_from(&mut packet).await.unwrap();
                count.fetch_add(1, Ordering::Relaxed);
                let reply = upstream_reply(&packet[..length], false);
                udp.send_to(&reply, client).await.unwrap();
            }
        });
        tokio::spawn(answer_streams(tcp));
        FakeResolver { address, query_count }
    }

    fn query_count(&self) -> usize {
        self.query_count.load(Ordering::Relaxed)
    }
}

async fn answer_streams(listener: TcpListener) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let request = exchange::read(&mut stream).await.unwrap();
        exchange::write(&mut stream, &upstream_reply(&request, true)).await.unwrap();
    }
}

/// Builds the upstream reply. The answer for `long.example.com` does not fit in a datagram, other names in that zone
/// have one address, and names in other zones do not exist.
fn upstream_reply(request: &[u8], is_stream: bool) -> Vec<u8> {
    let request = Message::from_vec(request).unwrap();
    let query = request.queries[0].clone();
    let mut reply = Message::response(request.id, request.op_code);
    let owner = query.name.clone();
    match owner.to_ascii().as_str() {
        "long.example.com." if is_stream => {
            let text = TXT::try_new((0..9).map(|_| vec![b'x'; 200])).unwrap();
            reply.add_answer(Record::from_rdata(owner, 60, RData::TXT(text)));
        }
        "long.example.com." => reply.metadata.truncation = true,
        name if name.ends_with("example.com.") => {
            reply.add_answer(Record::from_rdata(owner, 60, RData::A(A::new(192, 0, 2, 33))));
        }
        _ => reply.metadata.response_code = ResponseCode::NXDomain,
    }
    reply.add_query(query);
    reply.to_vec().unwrap()
}

/// Returns a DNS server with these upstream resolvers, and its records.
fn name_server(resolvers: &[SocketAddr]) -> (Arc<NameServer>, KnownNames) {
    let names = KnownNames::default();
    let [pods, services] = ["10.42.0.0/16", "10.43.0.0/16"].map(|range| range.parse().unwrap());
    let zone = Zone { domain: "cluster.local".into(), pods, services };
    (NameServer::new(zone, LocalAddresses::default(), names.clone(), Resolvers::fixed(resolvers)), names)
}

/// Starts a DNS server. Returns its address and its records.
async fn serve(resolvers: &[SocketAddr]) -> (SocketAddr, KnownNames) {
    let (server, names) = name_server(resolvers);
    let sockets = server::bind(LOOPBACK.into()).await.unwrap();
    let address = sockets.1.local_addr().unwrap();
    tokio::spawn(async move { server.serve(sockets).await });
    (address, names)
}

fn request(name: &str, kind: RecordType) -> Message {
    let mut request = Message::query();
    request.metadata.recursion_desired = true;
    request.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    request
}

async fn send(server: SocketAddr, packet: &[u8]) -> io::Result<Vec<u8>> {
    let socket = UdpSocket::bind(LOOPBACK).await?;
    socket.connect(server).await?;
    socket.send(packet).await?;
    let mut reply = vec![0; 4096];
    let length = timeout(TEST_TIMEOUT, socket.recv(&mut reply)).await??;
    reply.truncate(length);
    Ok(reply)
}

pub(crate) async fn resolve(server: SocketAddr, name: &str, kind: RecordType) -> Message {
    let request = request(name, kind);
    let reply = Message::from_vec(&send(server, &request.to_vec().unwrap()).await.unwrap()).unwrap();
    assert_eq!((reply.id, &reply.queries), (request.id, &request.queries));
    reply
}

async fn resolve_over_tcp(server: SocketAddr, stream: &mut TcpStream, name: &str, kind: RecordType) -> Message {
    assert_eq!(stream.peer_addr().unwrap(), server);
    exchange::write(stream, &request(name, kind).to_vec().unwrap()).await.unwrap();
    Message::from_vec(&timeout(TEST_TIMEOUT, exchange::read(stream)).await.unwrap().unwrap()).unwrap()
}

/// Formats the response code, the answers, and the zone of a negative answer.
fn summarize(reply: &Message) -> String {
    let answers: Vec<String> =
        reply.answers.iter().map(|record| format!("{} {}", record.name.to_ascii(), record.data)).collect();
    let soa_zone = reply.authorities.iter().map(|record| format!(" by {}", record.name)).collect::<String>();
    format!("{:?} {answers:?}{soa_zone}", reply.response_code)
}

#[tokio::test]
async fn cluster_names_are_answered_locally_and_others_are_forwarded() {
    let upstream = FakeResolver::start().await;
    let (server, names) = serve(&[upstream.address]).await;
    let early = resolve(server, "till.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!(early.response_code, ResponseCode::ServFail, "no NXDOMAIN before the records are synced");
    add_test_services(&mut names.write());
    let table = [
        ("TILL.shop.svc.cluster.local.", RecordType::A, r#"NoError ["TILL.shop.svc.cluster.local. 10.43.0.9"]"#),
        ("till.shop.svc.cluster.local.", RecordType::AAAA, "NoError [] by cluster.local."),
        ("none.shop.svc.cluster.local.", RecordType::A, "NXDomain [] by cluster.local."),
        ("9.9.43.10.in-addr.arpa.", RecordType::PTR, "NXDomain [] by in-addr.arpa."),
        (
            "9.0.43.10.in-addr.arpa.",
            RecordType::PTR,
            r#"NoError ["9.0.43.10.in-addr.arpa. till.shop.svc.cluster.local."]"#,
        ),
        ("www.example.com.", RecordType::A, r#"NoError ["www.example.com. 192.0.2.33"]"#),
        ("www.example.org.", RecordType::A, "NXDomain []"),
        (
            "bank.shop.svc.cluster.local.",
            RecordType::A,
            r#"NoError ["bank.shop.svc.cluster.local. www.example.com.", "www.example.com. 192.0.2.33"]"#,
        ),
        (
            "alias.shop.svc.cluster.local.",
            RecordType::A,
            r#"NoError ["alias.shop.svc.cluster.local. till.shop.svc.cluster.local.", "till.shop.svc.cluster.local. 10.43.0.9"]"#,
        ),
        ("ring.shop.svc.cluster.local.", RecordType::A, "NoError [] by cluster.local."),
        ("alias.shop.svc.cluster.local.", RecordType::AAAA, "NoError [] by cluster.local."),
        ("till.shop.svc.cluster.local.", RecordType::ANY, "NoError [] by cluster.local."),
    ];
    for (name, kind, expected) in table {
        assert_eq!(summarize(&resolve(server, name, kind).await), expected, "{name} {kind}");
    }
}

#[tokio::test]
async fn repeated_query_gets_the_same_reply_until_the_record_changes() {
    let (server, names) = serve(&[]).await;
    add_test_services(&mut names.write());
    let found =
        async |name: &str| summarize(&resolve(server, &format!("{name}.shop.svc.cluster.local."), RecordType::A).await);
    for last in [9, 10] {
        let service = Service::new(Target::Address([10, 43, 0, last].into()), vec![], []);
        names.write().set(ServiceName { namespace: "shop".into(), name: "till".into() }, service);
        let expected = format!(r#"NoError ["till.shop.svc.cluster.local. 10.43.0.{last}"]"#);
        assert_eq!([found("till").await, found("till").await], [expected.as_str(); 2]);
    }
    let replies = [found("crowd").await, found("crowd").await, found("crowd").await, found("crowd").await];
    assert!(replies.iter().any(|reply| *reply != replies[0]), "addresses are rotated");
}

#[tokio::test]
async fn search_path_misses_are_answered_immediately() {
    let (server, names) = serve(&[]).await;
    add_test_services(&mut names.write());
    let started = Instant::now();
    for name in ["www.example.com.shop.svc", "www.example.com.svc", "www.example.com"] {
        for kind in [RecordType::A, RecordType::AAAA] {
            let reply = resolve(server, &format!("{name}.cluster.local."), kind).await;
            assert_eq!(reply.response_code, ResponseCode::NXDomain);
        }
    }
    assert_eq!(resolve(server, "www.example.com.", RecordType::A).await.response_code, ResponseCode::ServFail);
    assert!(
        started.elapsed() < Duration::from_secs(1),
        "{:?}: no query may wait for an upstream server",
        started.elapsed()
    );
}

#[tokio::test]
async fn long_answers_are_truncated_over_udp_and_complete_over_tcp() {
    let upstream = FakeResolver::start().await;
    let (server, names) = serve(&[upstream.address]).await;
    add_test_services(&mut names.write());
    let truncated = resolve(server, "crowd.shop.svc.cluster.local.", RecordType::A).await;
    assert!(
        truncated.truncation && !truncated.answers.is_empty() && truncated.answers.len() < 200,
        "{} answers",
        truncated.answers.len()
    );
    assert!(resolve(server, "long.example.com.", RecordType::TXT).await.truncation);
    let mut stream = TcpStream::connect(server).await.unwrap();
    let full = resolve_over_tcp(server, &mut stream, "crowd.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!((full.truncation, full.answers.len()), (false, 200));
    let full = resolve_over_tcp(server, &mut stream, "long.example.com.", RecordType::TXT).await;
    assert_eq!((full.truncation, full.answers.len()), (false, 1));
}

#[tokio::test]
async fn upstream_replies_are_cached_and_a_dead_resolver_is_skipped() {
    let upstream = FakeResolver::start().await;
    // The socket is closed at once, so queries to this address are refused.
    let dead = UdpSocket::bind(LOOPBACK).await.unwrap().local_addr().unwrap();
    let (server, _) = serve(&[dead, upstream.address]).await;
    for _ in 0..5 {
        assert_eq!(resolve(server, "www.example.com.", RecordType::A).await.answers.len(), 1);
    }
    assert_eq!(upstream.query_count(), 1);
    assert_eq!(resolve(server, "mail.example.com.", RecordType::A).await.answers.len(), 1);
    assert_eq!(upstream.query_count(), 2);
}

#[tokio::test]
async fn queries_are_not_forwarded_to_the_cluster_dns_address() {
    let (upstream, cluster_dns) = (FakeResolver::start().await, UdpSocket::bind("127.0.0.9:0").await.unwrap());
    let (server, names) = serve(&[cluster_dns.local_addr().unwrap(), upstream.address]).await;
    let service = Service::new(Target::Address([127, 0, 0, 9].into()), vec![], []);
    names.write().set(ServiceName { namespace: "kube-system".into(), name: "kube-dns".into() }, service);
    assert_eq!(resolve(server, "www.example.com.", RecordType::A).await.answers.len(), 1);
    let received = cluster_dns.try_recv_from(&mut [0; 512]).map(|(length, _)| length);
    assert_eq!(received.map_err(|error| error.kind()), Err(io::ErrorKind::WouldBlock));
}

#[tokio::test]
async fn stub_domain_is_forwarded_to_its_configured_server() {
    let (upstream, (server, names)) = (FakeResolver::start().await, serve(&[]).await);
    let zone = format!("corp.example.com {{\n forward . {}\n}}", upstream.address);
    names.write().set_corefile(Corefile::parse([("corp.server", zone.as_str())]));
    assert_eq!(resolve(server, "git.corp.example.com.", RecordType::A).await.answers.len(), 1);
    assert_eq!(resolve(server, "www.example.com.", RecordType::A).await.response_code, ResponseCode::ServFail);
}

#[tokio::test]
async fn rewritten_names_are_answered_under_the_queried_name() {
    let upstream = FakeResolver::start().await;
    let (server, names) = serve(&[upstream.address]).await;
    add_test_services(&mut names.write());
    let rules = "rewrite name suffix .shop.example .shop.svc.cluster.local answer auto\n\
        rewrite name blue.example.com green.example.com\nrewrite name green.example.com blue.example.com\n";
    names.write().set_corefile(Corefile::parse([("a.override", rules)]));
    let table = [
        (
            "till.shop.example.",
            r#"NoError ["till.shop.example. till.shop.svc.cluster.local.", "till.shop.svc.cluster.local. 10.43.0.9"]"#,
        ),
        ("blue.example.com.", r#"NoError ["blue.example.com. green.example.com.", "green.example.com. 192.0.2.33"]"#),
    ];
    for (name, expected) in table {
        assert_eq!(summarize(&resolve(server, name, RecordType::A).await), expected, "{name}");
    }
}

#[tokio::test]
async fn metrics_match_those_of_coredns() {
    let upstream = FakeResolver::start().await;
    let (server, names) = serve(&[upstream.address]).await;
    add_test_services(&mut names.write());
    resolve(server, "till.shop.svc.cluster.local.", RecordType::A).await;
    resolve(server, "none.shop.svc.cluster.local.", RecordType::AAAA).await;
    for _ in 0..3 {
        resolve(server, "www.example.com.", RecordType::A).await;
    }
    let without_upstream = "corp.example {\n forward . 127.0.0.1 {\n except a.corp.example\n }\n}";
    names.write().set_corefile(Corefile::parse([("corp.server", without_upstream)]));
    resolve(server, "a.corp.example.", RecordType::NAPTR).await;
    let mut stream = TcpStream::connect(server).await.unwrap();
    resolve_over_tcp(server, &mut stream, "till.shop.svc.cluster.local.", RecordType::A).await;
    let metrics = names.metrics().to_string();
    let labels = r#"server="dns://:53",zone=".",view="""#;
    for line in [
        format!("coredns_dns_requests_total{{{labels},proto=\"udp\",family=\"1\",type=\"A\"}} 4"),
        format!("coredns_dns_requests_total{{{labels},proto=\"udp\",family=\"1\",type=\"AAAA\"}} 1"),
        format!("coredns_dns_requests_total{{{labels},proto=\"udp\",family=\"1\",type=\"other\"}} 1"),
        format!("coredns_dns_requests_total{{{labels},proto=\"tcp\",family=\"1\",type=\"A\"}} 1"),
        format!("coredns_dns_responses_total{{{labels},rcode=\"NOERROR\",plugin=\"\"}} 5"),
        format!("coredns_dns_responses_total{{{labels},rcode=\"NXDOMAIN\",plugin=\"\"}} 1"),
        format!("coredns_dns_responses_total{{{labels},rcode=\"SERVFAIL\",plugin=\"\"}} 1"),
        format!("coredns_dns_request_duration_seconds_bucket{{{labels},le=\"+Inf\"}} 7"),
        r#"coredns_cache_requests_total{server="dns://:53",zones=".",view=""} 3"#.to_owned(),
        r#"coredns_cache_hits_total{server="dns://:53",zones=".",view="",type="success"} 2"#.to_owned(),
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line} in {metrics}");
    }
    assert!(metrics.contains("le=\"0.00025\""), "most answers take less than a millisecond: {metrics}");
}

/// Starts a fake DNS-over-TLS resolver with a certificate for `dns.example`. Returns its address and the certificate.
async fn start_fake_tls_resolver() -> (SocketAddr, String) {
    let key = xebec_proto::key::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(vec!["dns.example".to_owned()]).unwrap().self_signed(&key).unwrap();
    let identity = ClientIdentity::from_pem(certificate.pem().as_bytes(), key.serialize_pem().as_bytes()).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
    let config = config.with_no_client_auth().with_single_cert(identity.chain, identity.key).unwrap();
    let (acceptor, listener) = (TlsAcceptor::from(Arc::new(config)), TcpListener::bind(LOOPBACK).await.unwrap());
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            // A client that expects another server name aborts the handshake.
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            let request = exchange::read(&mut stream).await.unwrap();
            exchange::write(&mut stream, &upstream_reply(&request, true)).await.unwrap();
        }
    });
    (address, certificate.pem())
}

#[tokio::test]
async fn dns_over_tls_verifies_the_server_name() {
    let (address, certificate) = start_fake_tls_resolver().await;
    let tls = LazyLock::new(move || TlsConnector::from(client_config(certificate.as_bytes(), None).unwrap()));
    let request = request("www.example.com.", RecordType::A).to_vec().unwrap();
    let resolve = async |name: &str| {
        let server = Upstream::try_from(format!("tls://{address}%{name}")).unwrap();
        timeout(TEST_TIMEOUT, exchange::query_upstream(&server, &request, Transport::Udp, &tls)).await.unwrap()
    };
    let reply = Message::from_vec(&resolve("dns.example").await.unwrap()).unwrap();
    assert_eq!(summarize(&reply), r#"NoError ["www.example.com. 192.0.2.33"]"#);
    resolve("other.example").await.expect_err("the certificate is not for that name");
    resolve("").await.expect_err("the certificate is not for the IP address");
}

/// A server that is queried over TCP sends its full answer.
#[tokio::test]
async fn long_reply_from_a_tcp_upstream_is_truncated_for_udp_clients() {
    let (upstream, (server, names)) = (FakeResolver::start().await, serve(&[]).await);
    let rules = format!("forward . {} {{\n force_tcp\n}}", upstream.address);
    names.write().set_corefile(Corefile::parse([("a.override", rules.as_str())]));
    let truncated = resolve(server, "long.example.com.", RecordType::TXT).await;
    assert!(truncated.truncation && truncated.answers.is_empty(), "{} answers", truncated.answers.len());
    let mut stream = TcpStream::connect(server).await.unwrap();
    let full = resolve_over_tcp(server, &mut stream, "long.example.com.", RecordType::TXT).await;
    assert_eq!((full.truncation, full.answers.len(), upstream.query_count()), (false, 1, 0));
}

#[tokio::test]
async fn udp_is_served_while_tcp_accept_fails() {
    let (server, names) = name_server(&[]);
    add_test_services(&mut names.write());
    let udp = UdpSocket::bind(LOOPBACK).await.unwrap();
    let address = udp.local_addr().unwrap();
    // `listen` is never called on this socket, so `accept` fails.
    let not_listening =
        socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_NONBLOCK, SockProtocol::Tcp).unwrap();
    let tcp = TcpListener::from_std(not_listening.into()).unwrap();
    let mut serving = tokio::spawn(async move { server.serve((udp, tcp)).await });
    assert!(timeout(Duration::from_millis(200), &mut serving).await.is_err(), "the server keeps running");
    let reply = resolve(address, "till.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!(reply.response_code, ResponseCode::NoError);
}

#[tokio::test]
async fn malformed_requests_are_rejected_or_ignored() {
    let (server, names) = serve(&[]).await;
    add_test_services(&mut names.write());
    let good = request("till.shop.svc.cluster.local.", RecordType::A).to_vec().unwrap();
    let code = async |packet: &[u8]| Message::from_vec(&send(server, packet).await.unwrap()).unwrap().response_code;
    assert_eq!(code(&good[..good.len() - 1]).await, ResponseCode::FormErr);
    let mut update = good.clone();
    update[2] = 5 << 3;
    assert_eq!(code(&update).await, ResponseCode::NotImp);
    let mut chaos = good.clone();
    *chaos.last_mut().unwrap() = 3;
    assert_eq!(code(&chaos).await, ResponseCode::Refused);
    let socket = UdpSocket::bind(LOOPBACK).await.unwrap();
    for length in 0..12 {
        socket.send_to(&good[..length], server).await.unwrap();
    }
    assert_eq!(code(&good).await, ResponseCode::NoError);
}

#[tokio::test]
async fn stale_records_give_no_nxdomain_for_services_and_keep_search_paths_working() {
    let upstream = FakeResolver::start().await;
    let ((server, names), mut saved) = (serve(&[upstream.address]).await, Names::default());
    add_test_services(&mut saved);
    *names.write() = serde_json::from_slice(&serde_json::to_vec(&saved).unwrap()).unwrap();
    let code =
        async |name: &str| resolve(server, &format!("{name}.svc.cluster.local."), RecordType::A).await.response_code;
    for (name, expected) in [
        ("till.shop", ResponseCode::NoError),
        ("new.shop", ResponseCode::ServFail),
        ("new.new-namespace", ResponseCode::ServFail),
        ("till.shop.shop", ResponseCode::NXDomain),
        ("example.com", ResponseCode::NXDomain),
    ] {
        assert_eq!(code(name).await, expected, "{name}");
    }
    names.write().complete(2);
    assert_eq!(code("new.shop").await, ResponseCode::NXDomain);
}

/// A different pod from the one that [`resolve`] simulates.
const FLOODING_POD: (Ipv4Addr, u16) = (Ipv4Addr::new(127, 0, 0, 2), 0);

#[tokio::test]
async fn queries_of_one_pod_to_a_dead_zone_leave_room_for_other_pods() {
    let (upstream, dead) = (FakeResolver::start().await, UdpSocket::bind(LOOPBACK).await.unwrap());
    let (server, names) = serve(&[upstream.address]).await;
    let corefile = format!("dead.test:53 {{\n forward . {}\n}}", dead.local_addr().unwrap());
    names.write().set_corefile(Corefile::parse([("dead.server", corefile.as_str())]));
    let (flooder, mut packet, mut rejection) = (UdpSocket::bind(FLOODING_POD).await.unwrap(), [0; 512], [0; 512]);
    let query = request("a.dead.test.", RecordType::A).to_vec().unwrap();
    for _ in 0..forwarder::MAX_IN_FLIGHT_PER_CLIENT + 64 {
        flooder.send_to(&query, server).await.unwrap();
        // Waits until it is forwarded or refused, so that none is lost in a full socket buffer.
        tokio::select! {
            _ = dead.recv(&mut packet) => {}
            _ = flooder.recv_from(&mut rejection) => {}
        }
    }
    assert_eq!(resolve(server, "www.example.com.", RecordType::A).await.response_code, ResponseCode::NoError);
    assert!(!names.metrics().to_string().contains("rejects_total 0"), "the flooding pod was limited to its share");
}

#[tokio::test]
async fn connections_of_one_pod_leave_room_for_other_pods() {
    let ((server, names), mut held) = (serve(&[]).await, Vec::new());
    add_test_services(&mut names.write());
    for _ in 0..=server::MAX_CONNECTIONS_PER_CLIENT {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(FLOODING_POD.into()).unwrap();
        held.push(socket.connect(server).await.unwrap());
    }
    let mut refused = held.pop().unwrap();
    exchange::write(&mut refused, &request("svc.cluster.local.", RecordType::A).to_vec().unwrap()).await.ok();
    assert!(exchange::read(&mut refused).await.is_err());
    let mut stream = TcpStream::connect(server).await.unwrap();
    let reply = resolve_over_tcp(server, &mut stream, "till.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!(reply.response_code, ResponseCode::NoError);
}
