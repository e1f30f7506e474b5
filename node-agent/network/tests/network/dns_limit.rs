//! Tests the per-pod rate limit on the DNS server's UDP socket. The test binds that socket itself and counts the
//! datagrams that the rules let through.

use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};
use xebec_node_plan::network::dns::{LISTEN, LISTEN_V6};
use xebec_proto::v1::{NetworkService, ServiceName};

use crate::fixture::{Fixture, Node, Pod, service};

/// Far above the burst limit, but small enough to fit in the test's receive buffer if nothing were dropped.
const FLOOD: u32 = 20_000;

/// Sends `count` datagrams and returns how long that took.
fn send(pod: &Pod, to: &str, payload: Vec<u8>, count: u32) -> Duration {
    let to: SocketAddr = to.parse().unwrap();
    pod.inside(move || {
        let socket = UdpSocket::bind(if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).unwrap();
        let start = Instant::now();
        for _ in 0..count {
            socket.send_to(&payload, to).unwrap();
        }
        start.elapsed()
    })
}

/// Returns the sizes of the datagrams received before the next one-byte datagram.
fn receive(server: &UdpSocket) -> Vec<usize> {
    let mut buffer = [0; 8192];
    std::iter::repeat_with(|| server.recv(&mut buffer).unwrap()).take_while(|size| *size != 1).collect()
}

#[test]
fn query_flood_is_dropped_without_affecting_other_pods() {
    let Some(fixture) = Fixture::new("dl") else { return };
    let n1 = Node::start(&fixture, 1);
    let name = Some(ServiceName { namespace: "kube-system".into(), name: "kube-dns".into() });
    let mut dns = NetworkService { name, cluster_ip_v6: "fd00:43::a".into(), ..service("", "10.43.0.10:53", &[]) };
    dns.ports[0].protocol = "UDP".into();
    n1.sync_dual_stack(5, &[dns]);
    let [noisy, quiet] = ["noisy", "quiet"].map(|name| Pod::attach(&n1, name));
    for (to, listen) in [("10.43.0.10:53", LISTEN), ("[fd00:43::a]:53", LISTEN_V6)] {
        let server = n1.inside(move || UdpSocket::bind((listen.address, listen.port)).unwrap());
        setsockopt(&server, sockopt::RcvBufForce, &(64 << 20)).unwrap();
        server.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        // Resolve the neighbours first, so that no packet below is queued.
        for pod in [&noisy, &quiet] {
            send(pod, to, vec![0], 1);
            receive(&server);
        }
        send(&noisy, to, vec![0; 5000], 1);
        let elapsed = send(&noisy, to, vec![0; 50], FLOOD);
        send(&quiet, to, vec![0], 1);
        let sizes = receive(&server);
        assert!(sizes.iter().all(|size| *size == 50), "an oversized query has arrived");
        // The burst, the rate, and a margin for packets that the kernel delivers late.
        let max_expected = 1_000 + elapsed.as_millis() * 10 + 2_000;
        assert!(
            (1..=max_expected).contains(&(sizes.len() as u128)),
            "{} of {FLOOD} queries in {elapsed:?}",
            sizes.len()
        );
    }
}
