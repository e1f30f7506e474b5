//! The name server on loopback, with a resolver that is a double.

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
use xebec_node_plan::dns::{Corefile, Host, Names, Service, Target, Upstream, Zone};
use xebec_node_plan::nft::{Port, Protocol, ServiceName};
use xebec_proto::tls::{ClientIdentity, client_config, provider};

use super::{NameServer, Resolvers, Transport, exchange, forwarder, server};
use crate::network::{KnownNames, LocalAddresses};

const PATIENCE: Duration = Duration::from_secs(10);
const HERE: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

/// The cluster of these tests: one Service of each kind, and a headless one of many endpoints.
pub(super) fn tell(names: &mut Names) {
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
    let crowd = (0..200).map(|last| Host { address: [10, 42, 7, last].into(), hostname: String::new() });
    set("crowd", Service::new(Target::Endpoints, vec![], crowd));
    names.complete(1);
}

/// A resolver that knows an address for names of `example.com`, and says so for `life` seconds; counts what it is asked.
struct Double {
    address: SocketAddr,
    asked: Arc<AtomicUsize>,
}

impl Double {
    async fn start() -> Double {
        let (udp, tcp) = server::bind(HERE.into()).await.unwrap();
        let (address, asked) = (udp.local_addr().unwrap(), Arc::new(AtomicUsize::new(0)));
        let count = asked.clone();
        tokio::spawn(async move {
            let mut packet = [0; 2048];
            loop {
                let (length, client) = udp.recv_from(&mut packet).await.unwrap();
                count.fetch_add(1, Ordering::Relaxed);
                let reply = outside(&packet[..length], false);
                udp.send_to(&reply, client).await.unwrap();
            }
        });
        tokio::spawn(answer_streams(tcp));
        Double { address, asked }
    }

    fn asked(&self) -> usize {
        self.asked.load(Ordering::Relaxed)
    }
}

async fn answer_streams(listener: TcpListener) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let request = exchange::read(&mut stream).await.unwrap();
        exchange::write(&mut stream, &outside(&request, true)).await.unwrap();
    }
}

/// `long.example.com` has more to say than fits into a datagram; other names have one address; those of other zones do not exist.
fn outside(request: &[u8], is_stream: bool) -> Vec<u8> {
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

/// A name server with these resolvers behind it, and what it is told.
fn name_server(resolvers: &[SocketAddr]) -> (Arc<NameServer>, KnownNames) {
    let names = KnownNames::default();
    let [pods, services] = ["10.42.0.0/16", "10.43.0.0/16"].map(|range| range.parse().unwrap());
    let zone = Zone { domain: "cluster.local".into(), pods, services };
    (NameServer::new(zone, LocalAddresses::default(), names.clone(), Resolvers::fixed(resolvers)), names)
}

/// The address of one that serves.
async fn serve(resolvers: &[SocketAddr]) -> (SocketAddr, KnownNames) {
    let (server, names) = name_server(resolvers);
    let sockets = server::bind(HERE.into()).await.unwrap();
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
    let socket = UdpSocket::bind(HERE).await?;
    socket.connect(server).await?;
    socket.send(packet).await?;
    let mut reply = vec![0; 4096];
    let length = timeout(PATIENCE, socket.recv(&mut reply)).await??;
    reply.truncate(length);
    Ok(reply)
}

pub(super) async fn ask(server: SocketAddr, name: &str, kind: RecordType) -> Message {
    let request = request(name, kind);
    let reply = Message::from_vec(&send(server, &request.to_vec().unwrap()).await.unwrap()).unwrap();
    assert_eq!((reply.id, &reply.queries), (request.id, &request.queries));
    reply
}

async fn ask_by_stream(server: SocketAddr, stream: &mut TcpStream, name: &str, kind: RecordType) -> Message {
    assert_eq!(stream.peer_addr().unwrap(), server);
    exchange::write(stream, &request(name, kind).to_vec().unwrap()).await.unwrap();
    Message::from_vec(&timeout(PATIENCE, exchange::read(stream)).await.unwrap().unwrap()).unwrap()
}

/// Code, answers, and the owner of who denies.
fn said(reply: &Message) -> String {
    let answers: Vec<String> =
        reply.answers.iter().map(|record| format!("{} {}", record.name.to_ascii(), record.data)).collect();
    let denial = reply.authorities.iter().map(|record| format!(" by {}", record.name)).collect::<String>();
    format!("{:?} {answers:?}{denial}", reply.response_code)
}

#[tokio::test]
async fn names_of_the_cluster_are_answered_here_and_all_others_by_the_resolver() {
    let double = Double::start().await;
    let (server, names) = serve(&[double.address]).await;
    let early = ask(server, "till.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!(early.response_code, ResponseCode::ServFail, "nobody has said that there is none");
    tell(&mut names.write());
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
        ("ring.shop.svc.cluster.local.", RecordType::A, "ServFail []"),
    ];
    for (name, kind, expected) in table {
        assert_eq!(said(&ask(server, name, kind).await), expected, "{name} {kind}");
    }
}

#[tokio::test]
async fn who_asks_again_gets_the_same_until_the_name_changes() {
    let (server, names) = serve(&[]).await;
    tell(&mut names.write());
    let found = async |name: &str| said(&ask(server, &format!("{name}.shop.svc.cluster.local."), RecordType::A).await);
    for last in [9, 10] {
        let till = Service::new(Target::Address([10, 43, 0, last].into()), vec![], []);
        names.write().set(ServiceName { namespace: "shop".into(), name: "till".into() }, till);
        let expected = format!(r#"NoError ["till.shop.svc.cluster.local. 10.43.0.{last}"]"#);
        assert_eq!([found("till").await, found("till").await], [expected.as_str(); 2]);
    }
    let turns = [found("crowd").await, found("crowd").await, found("crowd").await, found("crowd").await];
    assert!(turns.iter().any(|turn| *turn != turns[0]), "addresses take turns");
}

#[tokio::test]
async fn a_search_path_that_leads_nowhere_takes_no_time() {
    let (server, names) = serve(&[]).await;
    tell(&mut names.write());
    let started = Instant::now();
    for name in ["www.example.com.shop.svc", "www.example.com.svc", "www.example.com"] {
        for kind in [RecordType::A, RecordType::AAAA] {
            let reply = ask(server, &format!("{name}.cluster.local."), kind).await;
            assert_eq!(reply.response_code, ResponseCode::NXDomain);
        }
    }
    assert_eq!(ask(server, "www.example.com.", RecordType::A).await.response_code, ResponseCode::ServFail);
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}: nobody was waited for", started.elapsed());
}

#[tokio::test]
async fn long_answers_come_by_stream() {
    let double = Double::start().await;
    let (server, names) = serve(&[double.address]).await;
    tell(&mut names.write());
    let cut = ask(server, "crowd.shop.svc.cluster.local.", RecordType::A).await;
    assert!(cut.truncation && !cut.answers.is_empty() && cut.answers.len() < 200, "{} answers", cut.answers.len());
    assert!(ask(server, "long.example.com.", RecordType::TXT).await.truncation);
    let mut stream = TcpStream::connect(server).await.unwrap();
    let whole = ask_by_stream(server, &mut stream, "crowd.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!((whole.truncation, whole.answers.len()), (false, 200));
    let whole = ask_by_stream(server, &mut stream, "long.example.com.", RecordType::TXT).await;
    assert_eq!((whole.truncation, whole.answers.len()), (false, 1));
}

#[tokio::test]
async fn the_resolver_is_asked_once_and_a_dead_one_is_passed_over() {
    let double = Double::start().await;
    // Nobody listens there any more, and whoever asks is told so.
    let dead = UdpSocket::bind(HERE).await.unwrap().local_addr().unwrap();
    let (server, _) = serve(&[dead, double.address]).await;
    for _ in 0..5 {
        assert_eq!(ask(server, "www.example.com.", RecordType::A).await.answers.len(), 1);
    }
    assert_eq!(double.asked(), 1);
    assert_eq!(ask(server, "mail.example.com.", RecordType::A).await.answers.len(), 1);
    assert_eq!(double.asked(), 2);
}

#[tokio::test]
async fn the_clusters_own_name_server_is_not_asked_for_what_it_asks_others() {
    let (double, own) = (Double::start().await, UdpSocket::bind("127.0.0.9:0").await.unwrap());
    let (server, names) = serve(&[own.local_addr().unwrap(), double.address]).await;
    let service = Service::new(Target::Address([127, 0, 0, 9].into()), vec![], []);
    names.write().set(ServiceName { namespace: "kube-system".into(), name: "kube-dns".into() }, service);
    assert_eq!(ask(server, "www.example.com.", RecordType::A).await.answers.len(), 1);
    let asked = own.try_recv_from(&mut [0; 512]).map(|(length, _)| length);
    assert_eq!(asked.map_err(|error| error.kind()), Err(io::ErrorKind::WouldBlock));
}

#[tokio::test]
async fn a_zone_of_others_is_asked_where_people_have_said() {
    let (double, (server, names)) = (Double::start().await, serve(&[]).await);
    let zone = format!("corp.example.com {{\n forward . {}\n}}", double.address);
    names.write().set_corefile(Corefile::parse([("corp.server", zone.as_str())]));
    assert_eq!(ask(server, "git.corp.example.com.", RecordType::A).await.answers.len(), 1);
    assert_eq!(ask(server, "www.example.com.", RecordType::A).await.response_code, ResponseCode::ServFail);
}

#[tokio::test]
async fn names_that_rules_lead_to_are_answered_under_the_name_that_was_asked_for() {
    let double = Double::start().await;
    let (server, names) = serve(&[double.address]).await;
    tell(&mut names.write());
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
        assert_eq!(said(&ask(server, name, RecordType::A).await), expected, "{name}");
    }
}

#[tokio::test]
async fn questions_and_answers_are_counted_as_by_coredns() {
    let double = Double::start().await;
    let (server, names) = serve(&[double.address]).await;
    tell(&mut names.write());
    ask(server, "till.shop.svc.cluster.local.", RecordType::A).await;
    ask(server, "none.shop.svc.cluster.local.", RecordType::AAAA).await;
    for _ in 0..3 {
        ask(server, "www.example.com.", RecordType::A).await;
    }
    ask(server, "ring.shop.svc.cluster.local.", RecordType::NAPTR).await;
    let mut stream = TcpStream::connect(server).await.unwrap();
    ask_by_stream(server, &mut stream, "till.shop.svc.cluster.local.", RecordType::A).await;
    let metrics = names.metrics().to_string();
    let place = r#"server="dns://:53",zone=".",view="""#;
    for line in [
        format!("coredns_dns_requests_total{{{place},proto=\"udp\",family=\"1\",type=\"A\"}} 4"),
        format!("coredns_dns_requests_total{{{place},proto=\"udp\",family=\"1\",type=\"AAAA\"}} 1"),
        format!("coredns_dns_requests_total{{{place},proto=\"udp\",family=\"1\",type=\"other\"}} 1"),
        format!("coredns_dns_requests_total{{{place},proto=\"tcp\",family=\"1\",type=\"A\"}} 1"),
        format!("coredns_dns_responses_total{{{place},rcode=\"NOERROR\",plugin=\"\"}} 5"),
        format!("coredns_dns_responses_total{{{place},rcode=\"NXDOMAIN\",plugin=\"\"}} 1"),
        format!("coredns_dns_responses_total{{{place},rcode=\"SERVFAIL\",plugin=\"\"}} 1"),
        format!("coredns_dns_request_duration_seconds_bucket{{{place},le=\"+Inf\"}} 7"),
        r#"coredns_cache_requests_total{server="dns://:53",zones=".",view=""} 3"#.to_owned(),
        r#"coredns_cache_hits_total{server="dns://:53",zones=".",view="",type="success"} 2"#.to_owned(),
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line} in {metrics}");
    }
    assert!(metrics.contains("le=\"0.00025\""), "most answers take less than a millisecond: {metrics}");
}

/// Answers by TLS, with a certificate for `dns.example`: its address, and the certificate.
async fn encrypted_double() -> (SocketAddr, String) {
    let key = xebec_proto::key::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(vec!["dns.example".to_owned()]).unwrap().self_signed(&key).unwrap();
    let identity = ClientIdentity::from_pem(certificate.pem().as_bytes(), key.serialize_pem().as_bytes()).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
    let config = config.with_no_client_auth().with_single_cert(identity.chain, identity.key).unwrap();
    let (acceptor, listener) = (TlsAcceptor::from(Arc::new(config)), TcpListener::bind(HERE).await.unwrap());
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            // Who expects another server goes.
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            let request = exchange::read(&mut stream).await.unwrap();
            exchange::write(&mut stream, &outside(&request, true)).await.unwrap();
        }
    });
    (address, certificate.pem())
}

#[tokio::test]
async fn a_server_is_asked_by_tls_if_it_is_who_it_should_be() {
    let (address, certificate) = encrypted_double().await;
    let tls = LazyLock::new(move || TlsConnector::from(client_config(certificate.as_bytes(), None).unwrap()));
    let request = request("www.example.com.", RecordType::A).to_vec().unwrap();
    let ask = async |name: &str| {
        let server = Upstream::try_from(format!("tls://{address}%{name}")).unwrap();
        timeout(PATIENCE, exchange::ask(&server, &request, Transport::Udp, &tls)).await.unwrap()
    };
    let reply = Message::from_vec(&ask("dns.example").await.unwrap()).unwrap();
    assert_eq!(said(&reply), r#"NoError ["www.example.com. 192.0.2.33"]"#);
    ask("other.example").await.expect_err("the certificate is not for that name");
    ask("").await.expect_err("nor for the address");
}

/// A server that is asked by a stream says all that it has.
#[tokio::test]
async fn what_is_too_long_for_a_datagram_is_cut_wherever_it_came_from() {
    let (double, (server, names)) = (Double::start().await, serve(&[]).await);
    let rules = format!("forward . {} {{\n force_tcp\n}}", double.address);
    names.write().set_corefile(Corefile::parse([("a.override", rules.as_str())]));
    let cut = ask(server, "long.example.com.", RecordType::TXT).await;
    assert!(cut.truncation && cut.answers.is_empty(), "{} answers", cut.answers.len());
    let mut stream = TcpStream::connect(server).await.unwrap();
    let whole = ask_by_stream(server, &mut stream, "long.example.com.", RecordType::TXT).await;
    assert_eq!((whole.truncation, whole.answers.len(), double.asked()), (false, 1, 0));
}

#[tokio::test]
async fn datagrams_are_answered_though_no_connection_can_be_taken() {
    let (server, names) = name_server(&[]);
    tell(&mut names.write());
    let udp = UdpSocket::bind(HERE).await.unwrap();
    let address = udp.local_addr().unwrap();
    // It was never told to listen.
    let deaf = socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_NONBLOCK, SockProtocol::Tcp).unwrap();
    let tcp = TcpListener::from_std(deaf.into()).unwrap();
    let mut serving = tokio::spawn(async move { server.serve((udp, tcp)).await });
    assert!(timeout(Duration::from_millis(200), &mut serving).await.is_err(), "it does not end");
    let reply = ask(address, "till.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!(reply.response_code, ResponseCode::NoError);
}

#[tokio::test]
async fn nonsense_is_refused_or_passed_over_and_stops_nothing() {
    let (server, names) = serve(&[]).await;
    tell(&mut names.write());
    let good = request("till.shop.svc.cluster.local.", RecordType::A).to_vec().unwrap();
    let code = async |packet: &[u8]| Message::from_vec(&send(server, packet).await.unwrap()).unwrap().response_code;
    assert_eq!(code(&good[..good.len() - 1]).await, ResponseCode::FormErr);
    let mut update = good.clone();
    update[2] = 5 << 3;
    assert_eq!(code(&update).await, ResponseCode::NotImp);
    let mut chaos = good.clone();
    *chaos.last_mut().unwrap() = 3;
    assert_eq!(code(&chaos).await, ResponseCode::Refused);
    let socket = UdpSocket::bind(HERE).await.unwrap();
    for length in 0..12 {
        socket.send_to(&good[..length], server).await.unwrap();
    }
    assert_eq!(code(&good).await, ResponseCode::NoError);
}

#[tokio::test]
async fn stale_records_deny_no_service_and_break_no_search_for_other_names() {
    let double = Double::start().await;
    let ((server, names), mut told) = (serve(&[double.address]).await, Names::default());
    tell(&mut told);
    *names.write() = serde_json::from_slice(&serde_json::to_vec(&told).unwrap()).unwrap();
    let code = async |name: &str| ask(server, &format!("{name}.svc.cluster.local."), RecordType::A).await.response_code;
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

/// Another pod than the one that [`ask`] stands for.
const GREEDY: (Ipv4Addr, u16) = (Ipv4Addr::new(127, 0, 0, 2), 0);

#[tokio::test]
async fn queries_of_one_pod_to_a_dead_zone_leave_room_for_other_pods() {
    let (double, dead) = (Double::start().await, UdpSocket::bind(HERE).await.unwrap());
    let (server, names) = serve(&[double.address]).await;
    let corefile = format!("dead.test:53 {{\n forward . {}\n}}", dead.local_addr().unwrap());
    names.write().set_corefile(Corefile::parse([("dead.server", corefile.as_str())]));
    let (greedy, mut packet, mut refusal) = (UdpSocket::bind(GREEDY).await.unwrap(), [0; 512], [0; 512]);
    let query = request("a.dead.test.", RecordType::A).to_vec().unwrap();
    for _ in 0..forwarder::UNDER_WAY_PER_CLIENT + 64 {
        greedy.send_to(&query, server).await.unwrap();
        // Waits until it is forwarded or refused, so that none is lost in a full socket buffer.
        tokio::select! {
            _ = dead.recv(&mut packet) => {}
            _ = greedy.recv_from(&mut refusal) => {}
        }
    }
    assert_eq!(ask(server, "www.example.com.", RecordType::A).await.response_code, ResponseCode::NoError);
    assert!(!names.metrics().to_string().contains("rejects_total 0"), "the greedy pod was held to its share");
}

#[tokio::test]
async fn connections_of_one_pod_leave_room_for_other_pods() {
    let ((server, names), mut held) = (serve(&[]).await, Vec::new());
    tell(&mut names.write());
    for _ in 0..=server::CONNECTIONS_PER_CLIENT {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(GREEDY.into()).unwrap();
        held.push(socket.connect(server).await.unwrap());
    }
    let mut refused = held.pop().unwrap();
    exchange::write(&mut refused, &request("svc.cluster.local.", RecordType::A).to_vec().unwrap()).await.ok();
    assert!(exchange::read(&mut refused).await.is_err());
    let mut stream = TcpStream::connect(server).await.unwrap();
    let reply = ask_by_stream(server, &mut stream, "till.shop.svc.cluster.local.", RecordType::A).await;
    assert_eq!(reply.response_code, ResponseCode::NoError);
}
