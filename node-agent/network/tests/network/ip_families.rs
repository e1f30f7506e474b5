//! Tests dual-stack and IPv6-only networking: pod-to-pod traffic, Services, node and host ports, and NetworkPolicies.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;

use xebec_node_plan::network::service::Protocol::Tcp;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{Announced, NetworkPolicy, NetworkService, PolicyName, PolicyPod, PolicyRule};
use xebec_test_support::skip;

use crate::fixture::{
    self, Fixture, Node, Pod, assert_unreachable, has_ipv6, retry_until_refused, service, set_node_port, until,
};

const CLUSTER_IP: &str = "10.43.0.10:80";
const CLUSTER_IP_V6: &str = "[fd00:43::10]:80";

fn fixture(name: &str) -> Option<Arc<Fixture>> {
    if !has_ipv6() {
        skip::because("IPv6");
        return None;
    }
    Fixture::new(name)
}

/// Returns a dual-stack Service with the pods' addresses of both families as endpoints.
fn dual_stack_service(name: &str, pods: &[&Pod]) -> NetworkService {
    let endpoints: Vec<String> = pods.iter().flat_map(|pod| [pod.endpoint(), pod.endpoint_v6()]).collect();
    let endpoints: Vec<&str> = endpoints.iter().map(String::as_str).collect();
    NetworkService { cluster_ip_v6: "fd00:43::10".into(), ..service(name, CLUSTER_IP, &endpoints) }
}

#[test]
fn pods_and_services_are_dual_stack() {
    let Some(fixture) = fixture("6") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync_dual_stack(5, &[]);
    }
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    let addresses = [&a, &b].map(|pod| pod.v6.as_deref().unwrap());
    assert_eq!(addresses, ["fd00:42:0:1::a2a:101", "fd00:42:0:2::a2a:201"]);
    for (from, to) in [(&a, &b), (&b, &a)] {
        let answer = from.request(&to.endpoint_v6()).unwrap();
        assert_eq!((Some(answer.client), answer.server), (from.v6.clone(), to.uid.replace("uid-", "")));
        from.request(&to.endpoint()).unwrap();
    }
    assert_eq!(n1.request(&a.endpoint_v6()).unwrap().server, "a", "from the node to its own pod");
    assert_eq!(n1.request(&b.endpoint_v6()).unwrap().server, "b", "from the node to a pod on another node");
    assert_unreachable(&a, "[fd00:42:0:2::99]:8080");
    check_dual_stack_services([&n1, &n2], [&a, &b]);
    check_udp_flow_moves_off_removed_endpoint(&n1, [&a, &b]);
    check_host_ports([&n1, &n2], [&a, &b]);
    check_rules_survive_agent_restart(n1, [&a, &b]);
}

fn check_dual_stack_services([n1, n2]: [&Node; 2], [a, b]: [&Pod; 2]) {
    let mut web = dual_stack_service("web", &[a, b]);
    set_node_port(&mut web, 30080);
    for node in [n1, n2] {
        node.change(6, web.clone());
    }
    let all_endpoints = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
    for address in [CLUSTER_IP, CLUSTER_IP_V6] {
        assert_eq!(a.responders(address), all_endpoints, "{address}, including the pod itself");
        assert_eq!(n1.responders(address), all_endpoints, "{address} from the node");
    }
    for address in ["192.0.2.1:30080", "[2001:db8::1]:30080"] {
        assert_eq!(n2.responders(address), all_endpoints, "{address} from outside");
    }
    retry_until_refused(|| a.request("[fd00:43::99]:80")).expect_err("there is no such service");

    fixture::set_affinity(&mut web, 60);
    n1.change(7, web);
    let choice = a.responders(CLUSTER_IP_V6);
    assert_eq!(choice.len(), 1, "a client keeps its endpoint");
    let removed = if choice.contains("a") { a } else { b };
    n1.change_endpoints(8, "web", &[], &[&removed.endpoint_v6()]);
    assert!(
        a.responders(CLUSTER_IP_V6).is_disjoint(&choice),
        "the client gets another endpoint when its own is removed"
    );
}

fn check_udp_flow_moves_off_removed_endpoint(n1: &Node, [a, b]: [&Pod; 2]) {
    let service_for = |pod: &Pod| {
        let mut names = service("names", "[fd00:43::13]:53", &[&pod.endpoint_v6()]);
        names.cluster_ip_v6 = std::mem::take(&mut names.cluster_ip);
        fixture::set_udp(&mut names);
        names
    };
    n1.change(9, service_for(b));
    let client = a.udp_client("[fd00:43::13]:53");
    assert_eq!(client.request(), "b");
    n1.change(10, service_for(a));
    assert_eq!(client.request(), "a", "b still responds but is no longer an endpoint");
}

fn check_host_ports([n1, n2]: [&Node; 2], [a, b]: [&Pod; 2]) {
    let ports = [(None, Tcp, 9080), (Some("2001:db8::1"), Tcp, 9081), (Some("2001:db8::9"), Tcp, 9082)];
    n1.publish_host_ports_to(a, a.v6.as_deref().unwrap(), &ports).unwrap();
    until(|| n2.request("[2001:db8::1]:9080").is_ok_and(|answer| answer.client == "2001:db8::2"));
    assert_eq!(n2.request("[2001:db8::1]:9081").unwrap().server, "a", "at one of the node's addresses");
    retry_until_refused(|| n2.request("[2001:db8::1]:9082")).expect_err("the port is bound to another host IP");
    assert_eq!(b.request("[2001:db8::1]:9080").unwrap().server, "a", "from a pod of another node");
    n2.serve("n2", 9000);
    assert_eq!(
        a.request("[2001:db8::2]:9000").unwrap().client,
        "2001:db8::1",
        "egress traffic is masqueraded to the node's address"
    );
}

fn check_rules_survive_agent_restart(n1: Node, [a, b]: [&Pod; 2]) {
    n1.change(11, dual_stack_service("web", &[b]));
    let n1 = n1.restart();
    assert_eq!(a.request(CLUSTER_IP_V6).unwrap().server, "b", "while the agent is down");
    n1.adopt(&[a]);
    n1.sync_dual_stack(12, &[]);
    retry_until_refused(|| a.request(CLUSTER_IP_V6)).expect_err("the service was deleted while the agent was down");
    assert_eq!(b.request(&a.endpoint_v6()).unwrap().server, "a");
}

#[test]
fn ipv6_only_cluster_works() {
    let Some(fixture) = Fixture::ipv6_only("j") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b] = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    assert_eq!([&a, &b].map(|pod| pod.address.as_str()), ["fd00:42:0:1::101", "fd00:42:0:2::201"]);
    assert_eq!([&a, &b].map(|pod| pod.v6.as_deref()), [None, None], "there is no second address");
    for (from, to) in [(&a, &b), (&b, &a)] {
        let answer = from.request(&to.endpoint()).unwrap();
        assert_eq!((answer.client, answer.server), (from.address.clone(), to.uid.replace("uid-", "")));
    }
    assert_eq!(n1.request(&a.endpoint()).unwrap().server, "a", "from the node to its own pod");
    assert_eq!(n1.request(&b.endpoint()).unwrap().server, "b", "from the node to a pod on another node");
    assert_unreachable(&a, "[fd00:42:0:2::99]:8080");

    let mut web = service("web", CLUSTER_IP_V6, &[&a.endpoint(), &b.endpoint()]);
    web.cluster_ip_v6 = std::mem::take(&mut web.cluster_ip);
    set_node_port(&mut web, 30080);
    for node in [&n1, &n2] {
        node.change(6, web.clone());
    }
    let all_endpoints = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
    assert_eq!(
        [a.responders(CLUSTER_IP_V6), n1.responders(CLUSTER_IP_V6)],
        [all_endpoints.clone(), all_endpoints.clone()]
    );
    assert_eq!(n2.responders("[2001:db8::1]:30080"), all_endpoints, "from outside");
    n1.publish_host_ports(&a, &[(None, Tcp, 9080)]).unwrap();
    until(|| n2.request("[2001:db8::1]:9080").is_ok_and(|answer| answer.client == "2001:db8::2"));
    n2.serve("n2", 9000);
    assert_eq!(
        a.request("[2001:db8::2]:9000").unwrap().client,
        "2001:db8::1",
        "egress traffic is masqueraded to the node's address"
    );
    check_allocation_continues_after_restart(n1, [&a, &b]);
}

/// A restarted agent adopts the existing pods and does not reuse their addresses.
fn check_allocation_continues_after_restart(n1: Node, [a, b]: [&Pod; 2]) {
    let n1 = n1.restart();
    assert_eq!(b.request(&a.endpoint()).unwrap().server, "a", "while the agent is down");
    n1.adopt(&[a]);
    n1.sync(7, &[]);
    let c = Pod::attach(&n1, "c");
    assert_eq!(c.address, "fd00:42:0:1::102");
    assert_eq!(b.request(&a.endpoint()).unwrap().server, "a");
    assert_eq!(b.request(&c.endpoint()).unwrap().server, "c");
    let name = Some(PolicyName { namespace: "default".into(), name: "closed".into() });
    let pods = vec![PolicyPod { uid: c.uid.clone(), ports: Vec::new() }];
    n1.apply_change(8, Change::Policy(NetworkPolicy { name, pods, ingress: true, ..NetworkPolicy::default() }));
    assert_unreachable(b, &c.endpoint());
}

/// Pods that are already running keep their addresses.
#[test]
fn ipv6_can_be_added_to_a_running_cluster() {
    let Some(fixture) = fixture("t") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let a = Pod::attach(&n1, "a");
    assert_eq!(a.v6, None);
    n1.sync_dual_stack(6, &[]);
    let b = Pod::attach(&n1, "b");
    assert_eq!(n1.request(&b.endpoint_v6()).unwrap().server, "b");
    assert_eq!(a.request(&b.endpoint()).unwrap().server, "b");
}

#[test]
fn ipv6_load_balancer_address_is_reachable_at_the_announcing_node() {
    const BALANCER_ADDRESS: &str = "[2001:db8::100]:80";
    let Some(fixture) = fixture("r") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync_dual_stack(5, &[]);
    }
    let pods = [Pod::attach(&n1, "a"), Pod::attach(&n2, "b")];
    let (web, address) = (dual_stack_service("web", &[&pods[0], &pods[1]]), "2001:db8::100".to_owned());
    n1.change(6, NetworkService { balancer_addresses: vec![address.clone()], ..web });
    n2.request(BALANCER_ADDRESS).expect_err("no node announces the address");
    n1.apply_change(7, Change::Announced(Announced { addresses: vec![address] }));
    until(|| n2.request(BALANCER_ADDRESS).is_ok());
    let all_endpoints = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
    assert_eq!(n2.responders(BALANCER_ADDRESS), all_endpoints);
    assert_eq!(n1.responders(BALANCER_ADDRESS), all_endpoints, "from the node itself");
    until(|| n2.request(BALANCER_ADDRESS).is_ok() && answers_neighbour_probe(&n2));
    let n1 = n1.restart();
    n2.request(BALANCER_ADDRESS).expect("the address is reachable while the agent is down");
    n1.sync_dual_stack(8, &[]);
    assert!(!n1.inside(|| neighbour(&["show", "proxy"])).contains("2001:db8::100"));
}

/// Whether the node in the client's neighbour cache answers a unicast reachability probe for the address.
fn answers_neighbour_probe(client: &Node) -> bool {
    let address = ["2001:db8::100", "dev", "cable"];
    client.inside(move || {
        neighbour(&[&["change"][..], &address, &["nud", "probe"]].concat());
        neighbour(&[&["show"][..], &address].concat()).contains("REACHABLE")
    })
}

fn neighbour(arguments: &[&str]) -> String {
    let output = Command::new("ip").arg("neighbour").args(arguments).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn policies_apply_to_both_families() {
    let Some(fixture) = fixture("k") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync_dual_stack(5, &[]);
    }
    let [pod, remote] = [Pod::attach(&n1, "web"), Pod::attach(&n2, "far")];
    let policy = |addresses: &[&String]| {
        let addresses = addresses.iter().map(|address| (*address).clone()).collect();
        let rule = PolicyRule { addresses, any_port: true, ..PolicyRule::default() };
        let name = Some(PolicyName { namespace: "default".into(), name: "web".into() });
        let pods = vec![PolicyPod { uid: pod.uid.clone(), ports: Vec::new() }];
        let ingress_rules = vec![rule];
        Change::Policy(NetworkPolicy { name, pods, ingress: true, ingress_rules, ..NetworkPolicy::default() })
    };
    let assert_blocked = |address: &str| assert_unreachable(&remote, address);
    let assert_reachable = |address: &str| assert_eq!(remote.request(address).unwrap().server, "web");
    assert_reachable(&pod.endpoint_v6());
    n1.apply_change(6, policy(&[]));
    assert_blocked(&pod.endpoint());
    assert_blocked(&pod.endpoint_v6());
    n1.apply_change(7, policy(&[&remote.address]));
    assert_reachable(&pod.endpoint());
    assert_blocked(&pod.endpoint_v6());
    n1.apply_change(8, policy(&[&remote.address, remote.v6.as_ref().unwrap()]));
    assert_reachable(&pod.endpoint_v6());
}
