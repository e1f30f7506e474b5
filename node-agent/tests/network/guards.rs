//! Who may put packets into the pod network, from which addresses, and how many connections a pod may hold.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use xebec_node_plan::routes::{OVERLAY_ID, host_device};
use xebec_proto::v1::NetworkSettings;
use xebec_proto::v1::network_change::Change;

use crate::world::{Node, Pod, World, eventually, service, set_node_port, set_udp};

/// More than a datagram takes between two namespaces.
const SILENCE: Duration = Duration::from_secs(1);

fn bind(address: &str) -> impl FnOnce() -> UdpSocket + Send + 'static {
    let address: IpAddr = address.parse().unwrap();
    move || UdpSocket::bind((address, 0)).unwrap()
}

fn arrives(sender: &UdpSocket, datagram: &[u8], to: SocketAddr, receiver: &UdpSocket) -> bool {
    receiver.set_read_timeout(Some(SILENCE)).unwrap();
    sender.send_to(datagram, to).unwrap();
    receiver.recv(&mut [0; 16]).is_ok()
}

fn enforce(node: &Node, generation: u64) {
    let settings = NetworkSettings { enforce_pod_source_addresses: true, ..NetworkSettings::default() };
    node.tell(generation, Change::Settings(settings));
}

#[test]
fn a_pod_sends_only_from_its_own_addresses() {
    let Some(world) = World::new("ga") else { return };
    let n1 = Node::start(&world, 1);
    n1.sync_both(5, &[]);
    let [a, b, c] = ["a", "b", "c"].map(|name| Pod::attach(&n1, name));
    let addresses = |pod: &Pod| [pod.address.clone(), pod.v6.clone().unwrap()];
    let receivers = addresses(&b).map(|address| b.inside(bind(&address)));
    let own = addresses(&a).map(|address| a.inside(bind(&address)));
    addresses(&c).iter().for_each(|address| a.add_address(address));
    let forged = addresses(&c).map(|address| a.inside(bind(&address)));
    let pass = |senders: &[UdpSocket; 2]| {
        [0, 1].map(|n| arrives(&senders[n], b"?", receivers[n].local_addr().unwrap(), &receivers[n]))
    };
    // The kernel itself checks sources of IPv4 strictly on a device that has no address.
    assert_eq!(pass(&forged), [false, true], "older clusters only warn");
    n1.expect_warning(
        "pod 10.42.1.1 sends packets from an address that is not its own; set pod-source-addresses=enforce",
    );
    enforce(&n1, 6);
    assert_eq!((pass(&forged), pass(&own)), ([false; 2], [true; 2]));
    assert_eq!(n1.warnings().len(), 1, "{:?}", n1.warnings());

    // A machine beside the node that routes to its pods.
    world.shell(2, "ip address add 10.42.1.3/32 dev lo; ip route add 10.42.1.2 via 192.0.2.1");
    let n2 = Node::start(&world, 2);
    let reaches_b = |from| arrives(&n2.inside(bind(from)), b"?", receivers[0].local_addr().unwrap(), &receivers[0]);
    assert_eq!(["10.42.1.3", "192.0.2.2"].map(reaches_b), [false, true]);
}

#[test]
fn a_node_takes_no_ipv6_from_pods_of_a_cluster_without_it() {
    let Some(world) = World::new("gb") else { return };
    let n1 = Node::start(&world, 1);
    n1.sync(5, &[]);
    let device = host_device(&Pod::attach(&n1, "a").uid);
    assert_eq!(world.shell(1, &format!("cat /proc/sys/net/ipv6/conf/{device}/disable_ipv6")), "1\n");
}

/// A VXLAN packet for node 1's overlay device, with a UDP datagram from 10.42.2.9 to `to` in it.
fn encapsulated(to: SocketAddr) -> Vec<u8> {
    let IpAddr::V4(target) = to.ip() else { panic!("the test has IPv4") };
    let vxlan = [[8, 0, 0, 0], (OVERLAY_ID << 8).to_be_bytes()].concat();
    let ethernet = [0x0e, 0x78, 10, 42, 1, 0, 0x0e, 0x78, 10, 42, 2, 0, 8, 0];
    let mut ip = [&[0x45, 0, 0, 29, 0, 0, 0, 0, 64, 17, 0, 0, 10, 42, 2, 9][..], &target.octets()].concat();
    let checksum = crate::strays::checksum(&ip);
    ip[10..12].copy_from_slice(&checksum.to_be_bytes());
    let udp = [[0x30, 0x39], to.port().to_be_bytes(), [0, 9], [0, 0]].concat();
    [&vxlan[..], &ethernet, &ip, &udp, b"?"].concat()
}

#[test]
fn the_overlay_takes_packets_from_nodes_only() {
    let Some(world) = World::new("gc") else { return };
    let [n1, n2] = [Node::start(&world, 1), Node::start(&world, 2)];
    let mut relay = service("relay", "10.43.0.10:80", &["192.0.2.1:8472"]);
    set_udp(&mut relay);
    set_node_port(&mut relay, 30080);
    n1.sync(5, std::slice::from_ref(&relay));
    n2.sync(5, &[]);
    let [target, near, far] = [Pod::attach(&n1, "target"), Pod::attach(&n1, "near"), Pod::attach(&n2, "far")];
    world.shell(2, "ip address add 192.0.2.66/24 dev cable");
    world.shell(1, "ip address add 192.0.2.11/24 dev cable");
    let receiver = target.inside(bind(&target.address));
    let packet = encapsulated(receiver.local_addr().unwrap());
    let enters = |sender: &UdpSocket, to: &str| arrives(sender, &packet, to.parse().unwrap(), &receiver);

    assert!(enters(&n2.inside(bind("192.0.2.2")), "192.0.2.1:8472"), "from a node");
    assert!(!enters(&n2.inside(bind("192.0.2.66")), "192.0.2.1:8472"), "from another machine");
    assert!(!enters(&near.inside(bind(&near.address)), "192.0.2.1:8472"), "from a pod of the node");
    let sender = far.inside(bind(&far.address));
    for to in ["192.0.2.1:8472", "192.0.2.11:8472", "10.42.1.0:8472", "192.0.2.1:30080"] {
        assert!(!enters(&sender, to), "from a pod of another node, to {to}");
    }
    far.add_address("192.0.2.2");
    assert!(!enters(&far.inside(bind("192.0.2.2")), "10.42.1.0:8472"), "from a pod with its node's address");
}

#[test]
fn a_pod_that_fills_the_connection_table_is_limited_and_others_are_not() {
    let Some(world) = World::new("gd") else { return };
    let n1 = Node::start(&world, 1);
    n1.sync(5, &[]);
    let [greedy, modest, server] = ["greedy", "modest", "server"].map(|name| Pod::attach(&n1, name));
    let setting = |name: &str| format!("/proc/sys/net/netfilter/nf_conntrack_{name}");
    let size: usize = world.shell(1, &format!("cat {}", setting("max"))).trim().parse().unwrap();
    world.shell(1, &format!("echo 600 > {}", setting("udp_timeout")));
    let target: IpAddr = server.address.parse().unwrap();
    let senders: Vec<UdpSocket> = (0..=size / 50_000).map(|_| greedy.inside(bind(&greedy.address))).collect();
    let flows = senders.iter().flat_map(|sender| (10_000..60_000).map(move |port| (sender, port)));
    for (sender, port) in flows.take(size * 4 / 5) {
        sender.send_to(b"?", (target, port)).unwrap();
    }
    n1.expect_warning("PodConnectionsLimited: pod 10.42.1.1 has ");
    eventually(|| greedy.ask(&server.endpoint()).is_err());
    assert_eq!(modest.ask(&server.endpoint()).unwrap().answerer, "server");
}
