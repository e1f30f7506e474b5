//! Tests node networking with real namespaces, devices and nftables rules: two nodes, pods on both, and traffic between
//! them.
//!
//! Needs root, `ip` and `nft`. Without them, the tests report that they are skipped and pass.

#![allow(clippy::unwrap_used, reason = "a test")]

mod dns;
mod dns_limit;
mod encryption;
mod firewalls;
mod fixture;
mod guards;
mod ip_families;
mod other_software;
mod packaged_firewalls;
mod policies;
mod repairs;
mod services;
mod standby;
mod stray_segments;

use std::collections::BTreeSet;
use std::time::Duration;

use fixture::{Fixture, Node, Pod, assert_unreachable, retry_until_refused, service};
use xebec_node_network::NetworkError;
use xebec_node_plan::network::service::Protocol::{Tcp, Udp};

const CLUSTER_IP: &str = "10.43.0.10:80";

#[test]
fn pods_and_services_over_two_nodes() {
    let Some(fixture) = Fixture::new("a") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b, c] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b"), Pod::attach(&n2, "c")];
    assert_eq!([a.address.as_str(), b.address.as_str(), c.address.as_str()], ["10.42.1.1", "10.42.2.1", "10.42.2.2"]);

    check_pod_to_pod_traffic(&n1, [&a, &b, &c]);
    check_service_load_balancing([&n1, &n2], [&a, &b, &c]);
    check_node_ports([&n1, &n2], [&a, &b]);
    check_hairpin_traffic(&n1, &a);
    check_session_affinity([&n1, &n2], [&a, &b, &c]);
    check_egress_masquerade(&n2, &a);
    let n1 = check_udp_flow_moves_off_removed_endpoint(n1, [&a, &b]);
    check_services_survive_agent_restart(n1, &a, &b);
}

fn check_pod_to_pod_traffic(n1: &Node, [a, b, c]: [&Pod; 3]) {
    assert_eq!(a.request(&b.endpoint()).unwrap().server, "b", "across the overlay");
    assert_eq!(a.request(&b.endpoint()).unwrap().client, a.address, "the pod's source address is preserved");
    assert_eq!(b.request(&a.endpoint()).unwrap().server, "a");
    assert_eq!(b.request(&c.endpoint()).unwrap().server, "c", "on the same node");
    assert_eq!(n1.request(&a.endpoint()).unwrap().server, "a", "from the node to its own pod");
    assert_eq!(n1.request(&b.endpoint()).unwrap().server, "b", "from the node to a pod on another node");
    assert_unreachable(a, "10.42.2.99:8080");
}

fn check_service_load_balancing(nodes: [&Node; 2], [a, b, c]: [&Pod; 3]) {
    for node in nodes {
        node.change(6, service("web", CLUSTER_IP, &[]));
    }
    retry_until_refused(|| c.request(CLUSTER_IP)).expect_err("a service without endpoints refuses connections");
    for node in nodes {
        node.change(7, service("web", CLUSTER_IP, &[&a.endpoint(), &b.endpoint()]));
    }
    let all_endpoints = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
    assert_eq!(c.responders(CLUSTER_IP), all_endpoints);
    assert_eq!(a.responders(CLUSTER_IP), all_endpoints, "including the pod itself");
    assert_eq!(nodes[0].responders(CLUSTER_IP), all_endpoints, "from the node itself");
    for node in nodes {
        node.change_endpoints(8, "web", &[&c.endpoint()], &[&a.endpoint()]);
    }
    assert_eq!(
        c.responders(CLUSTER_IP),
        BTreeSet::from(["b".to_owned(), "c".to_owned()]),
        "one endpoint was added and one removed"
    );
}

fn check_node_ports(nodes: [&Node; 2], [a, b]: [&Pod; 2]) {
    let mut web = service("web", CLUSTER_IP, &[&a.endpoint(), &b.endpoint()]);
    fixture::set_node_port(&mut web, 30080);
    for node in nodes {
        node.change(12, web.clone());
    }
    let all_endpoints = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
    assert_eq!(nodes[1].responders("192.0.2.1:30080"), all_endpoints, "from outside");
    assert_eq!(nodes[0].responders("192.0.2.1:30080"), all_endpoints, "from the node itself");
    let mut without_endpoints = service("web", CLUSTER_IP, &[]);
    fixture::set_node_port(&mut without_endpoints, 30080);
    for node in nodes {
        node.change(13, without_endpoints.clone());
    }
    retry_until_refused(|| nodes[1].request("192.0.2.1:30080"))
        .expect_err("a node port without endpoints refuses connections");
}

fn check_hairpin_traffic(n1: &Node, a: &Pod) {
    n1.change(14, service("self", "10.43.0.11:80", &[&a.endpoint()]));
    assert_eq!(a.request("10.43.0.11:80").unwrap().server, "a");
}

fn check_session_affinity(nodes: [&Node; 2], [a, b, c]: [&Pod; 3]) {
    let mut sticky = service("sticky", "10.43.0.12:80", &[&a.endpoint(), &b.endpoint()]);
    fixture::set_affinity(&mut sticky, 60);
    for node in nodes {
        node.change(15, sticky.clone());
    }
    assert_eq!(c.responders("10.43.0.12:80").len(), 1);
    assert_eq!(a.responders("10.43.0.12:80").len(), 1);
    // Clients that had affinity to the removed endpoint must get another one.
    let mut rest = service("sticky", "10.43.0.12:80", &[&b.endpoint()]);
    fixture::set_affinity(&mut rest, 60);
    nodes[1].change(16, rest);
    assert_eq!(c.responders("10.43.0.12:80"), BTreeSet::from(["b".to_owned()]));
}

fn check_egress_masquerade(n2: &Node, a: &Pod) {
    n2.serve("n2", 9000);
    assert_eq!(a.request("192.0.2.2:9000").unwrap().client, "192.0.2.1");
}

fn check_udp_flow_moves_off_removed_endpoint(n1: Node, [a, b]: [&Pod; 2]) -> Node {
    let service_for = |pod: &Pod| {
        let mut names = service("names", "10.43.0.13:53", &[&pod.endpoint()]);
        fixture::set_udp(&mut names);
        names
    };
    n1.change(17, service_for(b));
    let client = a.udp_client("10.43.0.13:53");
    assert_eq!(client.request(), "b");
    n1.change(18, service_for(a));
    assert_eq!(client.request(), "a", "b still responds but is no longer an endpoint");
    let n1 = n1.restart();
    n1.adopt(&[a]);
    n1.sync(19, &[service_for(b)]);
    assert_eq!(client.request(), "b", "also if the endpoint was removed while the agent was down");
    n1
}

fn check_services_survive_agent_restart(n1: Node, a: &Pod, b: &Pod) {
    n1.change(20, service("web", CLUSTER_IP, &[&b.endpoint()]));
    assert_eq!(a.request(CLUSTER_IP).unwrap().server, "b");
    let n1 = n1.restart();
    assert!(!n1.ready(), "the node has not synced with a master yet");
    assert_eq!(a.request(CLUSTER_IP).unwrap().server, "b", "while the agent is down");
    n1.adopt(&[a]);
    n1.sync(21, &[]);
    assert_eq!(Pod::attach(&n1, "a2").address, "10.42.1.2", "the adopted pod keeps its address");
    assert_eq!(b.request(&a.endpoint()).unwrap().server, "a");
    retry_until_refused(|| a.request(CLUSTER_IP)).expect_err("the service was deleted while the agent was down");
    n1.adopt(&[]);
    std::thread::sleep(Duration::from_millis(10));
    assert_unreachable(b, &a.endpoint());
}

#[test]
fn host_ports_forward_to_pods() {
    let Some(fixture) = Fixture::new("h") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b, c] = [Pod::attach(&n1, "a"), Pod::attach(&n1, "b"), Pod::attach(&n2, "c")];
    n2.serve("n2", 9080);
    let early = c.udp_client("192.0.2.1:9053");
    early.try_request().expect_err("the port is not published yet");
    n1.publish_host_ports(&a, &[(None, Tcp, 9080), (Some("192.0.2.1"), Udp, 9053), (Some("192.0.2.9"), Tcp, 9081)])
        .unwrap();
    let (n1_port, client) = ("192.0.2.1:9080", |answer: std::io::Result<fixture::ServerReply>| answer.unwrap().client);
    fixture::until(|| n2.request(n1_port).is_ok());

    assert_eq!(client(n2.request(n1_port)), "192.0.2.2", "from outside, with the client's own address");
    assert_eq!(n1.request(n1_port).unwrap().server, "a", "from the node itself");
    assert_eq!(b.request(n1_port).unwrap().server, "a", "from another pod on the node");
    assert_eq!(c.request(n1_port).unwrap().server, "a", "from a pod of another node");
    assert_eq!(a.request(n1_port).unwrap().server, "a", "from the pod itself");
    // A UDP client that sent from the same source port before the host port existed also gets through.
    fixture::until(|| early.try_request().is_ok_and(|server| server == "a"));
    assert_eq!(
        b.request("192.0.2.2:9080").unwrap().server,
        "n2",
        "traffic to the same port on another node is not intercepted"
    );
    retry_until_refused(|| n2.request("192.0.2.1:9081")).expect_err("the port is bound to another host IP");
    retry_until_refused(|| n1.request("127.0.0.1:9080")).expect_err("loopback traffic is not forwarded");

    let taken = n1.publish_host_ports(&b, &[(Some("192.0.2.1"), Tcp, 9080)]);
    assert!(matches!(taken, Err(NetworkError::PortTaken { port }) if port == "9080/tcp"));
    let n1 = n1.restart();
    assert_eq!(n2.request(n1_port).unwrap().server, "a", "while the agent is down");
    n1.adopt(&[&a, &b]);
    n1.sync(6, &[]);
    assert_eq!(n2.request(n1_port).unwrap().server, "a");
    n1.detach(&a);
    retry_until_refused(|| n2.request(n1_port)).expect_err("the host port was removed with its pod");
    n1.publish_host_ports(&b, &[(None, Tcp, 9080)]).unwrap();
    fixture::until(|| n2.request(n1_port).is_ok_and(|answer| answer.server == "b"));
    assert!(!n1.has_route_localnet());
}

#[test]
fn loopback_host_port_is_reachable_only_from_the_node() {
    let Some(fixture) = Fixture::new("l") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let a = Pod::attach(&n1, "a");
    n1.publish_host_ports(&a, &[(Some("127.0.0.1"), Tcp, 9080), (Some("127.0.0.1"), Udp, 9080)]).unwrap();
    fixture::until(|| n1.request("127.0.0.1:9080").is_ok_and(|answer| answer.server == "a"));
    retry_until_refused(|| n1.request("192.0.2.1:9080")).expect_err("the port is bound only to loopback");
    n1.serve("n1", 9081);
    assert_eq!(n1.request("127.0.0.1:9081").unwrap().server, "n1", "other loopback ports still reach the node");
    a.route_loopback_to_node();
    a.request("127.0.0.1:9081").expect_err("the rules block the pod, although the kernel would allow it");
}

#[test]
fn pod_traffic_passes_a_default_drop_forward_chain() {
    let Some(fixture) = Fixture::new("f") else { return };
    let chain = "add chain ip filter FORWARD { type filter hook forward priority 0 ; policy drop ; }";
    fixture.load_rules(1, "add table ip filter");
    fixture.load_rules(1, chain);
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    fixture::until(|| b.request(&a.endpoint()).is_ok());
    assert_eq!(a.request(&b.endpoint()).unwrap().server, "b");

    // Simulates a firewall reload. A dropped connection takes three seconds to fail.
    fixture.load_rules(1, "flush chain ip filter FORWARD");
    assert!((0..6).any(|_| b.request(&a.endpoint()).is_ok()));
    n1.expect_warning("rules for pods in chain FORWARD of table filter");
}

/// Overlay packets are addressed to the node itself, so they pass through its input chain.
#[test]
fn pod_traffic_passes_a_default_drop_input_chain() {
    let Some(fixture) = Fixture::new("1") else { return };
    fixture.block_inbound(1);
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    fixture::until(|| b.request(&a.endpoint()).is_ok());
    assert_eq!(a.request(&b.endpoint()).unwrap().server, "b");
    n1.serve("n1", 9000);
    n2.request("192.0.2.1:9000").expect_err("the firewall drops all other input");
}

/// firewalld owns its table exclusively while it runs.
#[test]
fn firewall_with_an_owned_table_is_reported() {
    let Some(fixture) = Fixture::new("o") else { return };
    let chain = "chain forward { type filter hook forward priority 0 ; policy drop ; }";
    let mut owner = fixture.load_owned_rules(1, &format!("add table inet own {{ flags owner ; {chain} ; }}"));
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    fixture::until(|| n1.blocked().is_some());
    let reason = n1.blocked().unwrap();
    assert!(reason.starts_with("a host firewall may drop pod traffic (10.42.0.0/16)"), "{reason}");
    owner.kill().unwrap();
    owner.wait().unwrap();
}
