//! Tests encryption between nodes: it uses the kernel's WireGuard where available and reports the reason where not.
//! Pods stay connected throughout.

use std::io::{self, Read};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use xebec_node_plan::network::encryption::EncryptionStatus;
use xebec_proto::v1::NetworkSettings;
use xebec_proto::v1::network_change::Change;
use xebec_test_support::skip;

use crate::fixture::{Fixture, Node, Pod, until};

fn settings(encryption: &str) -> Change {
    Change::Settings(NetworkSettings { encryption: encryption.to_owned(), ..NetworkSettings::default() })
}

#[test]
fn pod_traffic_is_encrypted_or_the_reason_is_reported() {
    Fixture::new("w").iter().for_each(check_encryption);
}

#[test]
fn pod_traffic_is_encrypted_in_an_ipv6_only_cluster() {
    Fixture::ipv6_only("c").iter().for_each(check_encryption);
}

#[test]
fn encryption_over_ipv6_is_rejected_if_the_mtu_is_too_small() {
    let Some(fixture) = Fixture::ipv6_only("0") else { return };
    let n1 = Node::start(&fixture, 1);
    let shrink = || Command::new("ip").args(["link", "set", "cable", "mtu", "1400"]).status();
    assert!(n1.inside(shrink).unwrap().success());
    n1.sync(5, &[]);
    n1.apply_change(6, settings("wireguard"));
    assert!(matches!(n1.encryption(), Some(EncryptionStatus::Refused(reason)) if reason.contains("MTU of 1430")));
}

fn check_encryption(fixture: &Arc<Fixture>) {
    let [n1, n2] = [Node::start(fixture, 1), Node::start(fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    let check_connectivity =
        || [(&a, &b), (&b, &a)].into_iter().for_each(|(from, to)| drop(from.request(&to.endpoint()).unwrap()));
    assert_eq!(n1.encryption(), None, "encryption was not requested");
    n1.apply_change(6, settings("rot13"));
    assert!(matches!(n1.encryption(), Some(EncryptionStatus::Refused(reason)) if reason.contains("rot13")));
    for node in [&n1, &n2] {
        node.apply_change(7, settings("wireguard"));
        check_connectivity();
    }
    if fixture.has_wireguard() {
        check_nodes_switch_one_at_a_time(fixture, [&n1, &n2], &check_connectivity);
        check_large_packets_arrive(&a, &b);
    } else {
        assert!(matches!(n1.encryption(), Some(EncryptionStatus::Refused(reason)) if reason.contains("no WireGuard")));
        assert!(!fixture.has_device(1, "xebec-wg0"));
        skip::because("WireGuard");
    }
    check_connectivity();
}

/// The masters distribute public keys. Here the test acts as the master.
fn check_nodes_switch_one_at_a_time(fixture: &Fixture, [n1, n2]: [&Node; 2], check_connectivity: &dyn Fn()) {
    let keys_metadata = std::fs::metadata(n1.keys_file()).unwrap();
    assert_eq!(keys_metadata.permissions().mode() & 0o777, 0o600);
    n2.apply_change(8, n1.public_keys_change());
    check_connectivity();
    n1.apply_change(8, n2.public_keys_change());
    until(|| {
        check_connectivity();
        n1.encrypts_to(n2) && n2.encrypts_to(n1)
    });
    assert_eq!([n1, n2].map(Node::encryption), [Some(EncryptionStatus::Encrypted), Some(EncryptionStatus::Encrypted)]);
    // Drop unencrypted overlay packets on the link between the nodes, so that only encrypted ones get through.
    for node in [1, 2] {
        fixture.load_rules(node, "add table inet clear");
        fixture.load_rules(node, "add chain inet clear in { type filter hook prerouting priority -400 ; }");
        fixture.load_rules(node, "add rule inet clear in iifname cable udp dport 8472 drop");
    }
    check_connectivity();
}

/// Pods created before encryption was enabled send packets larger than the new MTU.
fn check_large_packets_arrive(from: &Pod, to: &Pod) {
    const BYTES: u64 = 100_000;
    let address = SocketAddr::new(to.address.parse().unwrap(), 9000);
    let listener = to.inside(move || TcpListener::bind(address).unwrap());
    let mut sender = from.inside(move || TcpStream::connect(address).unwrap());
    std::thread::spawn(move || io::copy(&mut io::repeat(0).take(BYTES), &mut sender));
    let (mut receiver, _) = listener.accept().unwrap();
    receiver.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    assert_eq!(io::copy(&mut receiver, &mut io::sink()).unwrap(), BYTES);
}
