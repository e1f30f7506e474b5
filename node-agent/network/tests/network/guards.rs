//! Tests who may send packets into the pod network and from which source addresses, and the per-pod connection limit.

use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use xebec_node_plan::network::routes::{OVERLAY_ID, host_device};
use xebec_proto::v1::NetworkSettings;
use xebec_proto::v1::network_change::Change;

use crate::fixture::{Fixture, Node, Pod, eventually, service, set_node_port, set_udp};

/// Longer than a datagram takes between two namespaces.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(1);

fn bind(address: &str) -> impl FnOnce() -> UdpSocket + Send + 'static {
    let address: IpAddr = address.parse().unwrap();
    move || UdpSocket::bind((address, 0)).unwrap()
}

fn arrives(sender: &UdpSocket, datagram: &[u8], to: SocketAddr, receiver: &UdpSocket) -> bool {
    receiver.set_read_timeout(Some(RECEIVE_TIMEOUT)).unwrap();
    sender.send_to(datagram, to).unwrap();
    receiver.recv(&mut [0; 16]).is_ok()
}

fn enforce(node: &Node, generation: u64) {
    let settings = NetworkSettings { enforce_pod_source_addresses: true, ..NetworkSettings::default() };
    node.apply_change(generation, Change::Settings(settings));
}

#[test]
fn pod_cannot_spoof_its_source_address() {
    let Some(fixture) = Fixture::new("ga") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync_dual_stack(5, &[]);
    let [a, b, c] = ["a", "b", "c"].map(|name| Pod::attach(&n1, name));
    let addresses = |pod: &Pod| [pod.address.clone(), pod.v6.clone().unwrap()];
    let receivers = addresses(&b).map(|address| b.inside(bind(&address)));
    let own_sockets = addresses(&a).map(|address| a.inside(bind(&address)));
    addresses(&c).iter().for_each(|address| a.add_address(address));
    let forged = addresses(&c).map(|address| a.inside(bind(&address)));
    let pass = |senders: &[UdpSocket; 2]| {
        [0, 1].map(|n| arrives(&senders[n], b"?", receivers[n].local_addr().unwrap(), &receivers[n]))
    };
    // The kernel itself applies strict IPv4 reverse-path filtering on a device without an address.
    assert_eq!(pass(&forged), [false, true], "older clusters only warn");
    n1.expect_warning(
        "pod 10.42.1.1 sends packets from an address that is not its own; set pod-source-addresses=enforce",
    );
    enforce(&n1, 6);
    assert_eq!((pass(&forged), pass(&own_sockets)), ([false; 2], [true; 2]));
    assert_eq!(n1.warnings().len(), 1, "{:?}", n1.warnings());

    // A machine on the node's network that has a route to its pods.
    fixture.shell(2, "ip address add 10.42.1.3/32 dev lo; ip route add 10.42.1.2 via 192.0.2.1");
    let n2 = Node::start(&fixture, 2);
    let reaches_b = |from| arrives(&n2.inside(bind(from)), b"?", receivers[0].local_addr().unwrap(), &receivers[0]);
    assert_eq!(["10.42.1.3", "192.0.2.2"].map(reaches_b), [false, true]);
}

#[test]
fn ipv6_is_disabled_on_pod_devices_in_an_ipv4_cluster() {
    let Some(fixture) = Fixture::new("gb") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let device = host_device(&Pod::attach(&n1, "a").uid);
    assert_eq!(fixture.shell(1, &format!("cat /proc/sys/net/ipv6/conf/{device}/disable_ipv6")), "1\n");
}

/// Returns a VXLAN packet for node 1's overlay device that contains a UDP datagram from 10.42.2.9 to `to`.
fn encapsulated(to: SocketAddr) -> Vec<u8> {
    let IpAddr::V4(target) = to.ip() else { panic!("the test uses IPv4") };
    let vxlan = [[8, 0, 0, 0], (OVERLAY_ID << 8).to_be_bytes()].concat();
    let ethernet = [0x0e, 0x78, 10, 42, 1, 0, 0x0e, 0x78, 10, 42, 2, 0, 8, 0];
    let mut ip = [&[0x45, 0, 0, 29, 0, 0, 0, 0, 64, 17, 0, 0, 10, 42, 2, 9][..], &target.octets()].concat();
    let checksum = crate::stray_segments::checksum(&ip);
    ip[10..12].copy_from_slice(&checksum.to_be_bytes());
    let udp = [[0x30, 0x39], to.port().to_be_bytes(), [0, 9], [0, 0]].concat();
    [&vxlan[..], &ethernet, &ip, &udp, b"?"].concat()
}

#[test]
fn overlay_accepts_packets_only_from_nodes() {
    let Some(fixture) = Fixture::new("gc") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    let mut relay = service("relay", "10.43.0.10:80", &["192.0.2.1:8472"]);
    set_udp(&mut relay);
    set_node_port(&mut relay, 30080);
    n1.sync(5, std::slice::from_ref(&relay));
    n2.sync(5, &[]);
    let [target, local, remote] = [Pod::attach(&n1, "target"), Pod::attach(&n1, "near"), Pod::attach(&n2, "far")];
    fixture.shell(2, "ip address add 192.0.2.66/24 dev cable");
    fixture.shell(1, "ip address add 192.0.2.11/24 dev cable");
    let receiver = target.inside(bind(&target.address));
    let packet = encapsulated(receiver.local_addr().unwrap());
    let enters = |sender: &UdpSocket, to: &str| arrives(sender, &packet, to.parse().unwrap(), &receiver);

    assert!(enters(&n2.inside(bind("192.0.2.2")), "192.0.2.1:8472"), "from a node");
    assert!(!enters(&n2.inside(bind("192.0.2.66")), "192.0.2.1:8472"), "from another machine");
    assert!(!enters(&local.inside(bind(&local.address)), "192.0.2.1:8472"), "from a pod of the node");
    let sender = remote.inside(bind(&remote.address));
    for to in ["192.0.2.1:8472", "192.0.2.11:8472", "10.42.1.0:8472", "192.0.2.1:30080"] {
        assert!(!enters(&sender, to), "from a pod of another node, to {to}");
    }
    remote.add_address("192.0.2.2");
    assert!(!enters(&remote.inside(bind("192.0.2.2")), "10.42.1.0:8472"), "from a pod with its node's address");
}

/// Sends `count` datagrams that each get a conntrack entry, and returns their sockets.
fn open_flows(pod: &Pod, target: IpAddr, count: usize) -> Vec<UdpSocket> {
    let senders: Vec<UdpSocket> = (0..=count / 50_000).map(|_| pod.inside(bind(&pod.address))).collect();
    let flows = senders.iter().flat_map(|sender| (10_000..60_000).map(move |port| (sender, port)));
    for (sender, port) in flows.take(count) {
        sender.send_to(b"?", (target, port)).unwrap();
    }
    senders
}

#[test]
fn only_the_pod_that_fills_the_conntrack_table_is_limited() {
    let Some(fixture) = Fixture::new("gd") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let [greedy, modest, server] = ["greedy", "modest", "server"].map(|name| Pod::attach(&n1, name));
    let setting = |name: &str| format!("/proc/sys/net/netfilter/nf_conntrack_{name}");
    let size: usize = fixture.shell(1, &format!("cat {}", setting("max"))).trim().parse().unwrap();
    fixture.shell(1, &format!("echo 600 > {}", setting("udp_timeout")));
    let target: IpAddr = server.address.parse().unwrap();
    let senders = open_flows(&greedy, target, size * 4 / 5);
    n1.expect_warning("PodConnectionsLimited: pod 10.42.1.1 has ");
    eventually(|| greedy.request(&server.endpoint()).is_err());
    assert_eq!(modest.request(&server.endpoint()).unwrap().server, "server");
    let name_server = server.inside(move || UdpSocket::bind((target, 53)).unwrap());
    assert!(arrives(&senders[0], b"?", (target, 53).into(), &name_server), "DNS queries still pass");
}

#[test]
fn closed_connections_make_room_instead_of_limiting_a_pod() {
    let Some(fixture) = Fixture::new("ge") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let [busy, server] = ["busy", "server"].map(|name| Pod::attach(&n1, name));
    let number = |name: &str| -> usize {
        fixture.shell(1, &format!("cat /proc/sys/net/netfilter/nf_conntrack_{name}")).trim().parse().unwrap()
    };
    fixture.shell(
        1,
        "cd /proc/sys/net/netfilter; echo 600 | tee nf_conntrack_tcp_timeout_time_wait nf_conntrack_udp_timeout",
    );
    let size = number("max");
    let target: IpAddr = server.address.parse().unwrap();
    open_flows(&busy, target, size * 72 / 100);
    // Few connections to each port, because one that repeats a client's port reuses its entry.
    for port in (10_000..).take(size / 25 / 100) {
        let listener = server.inside(move || TcpListener::bind((target, port)).unwrap());
        busy.inside(move || {
            for _ in 0..100 {
                let client = TcpStream::connect_timeout(&(target, port).into(), 10 * RECEIVE_TIMEOUT).unwrap();
                drop((listener.accept().unwrap(), client));
            }
        });
    }
    eventually(|| number("count") < size * 74 / 100);
    assert_eq!(busy.request(&server.endpoint()).unwrap().server, "server");
    assert_eq!(n1.warnings(), [""; 0]);
}
