//! Tests the enforcement of NetworkPolicies and cluster-wide policies.

use std::path::PathBuf;

use xebec_node_network::NetworkScope;
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::{
    AddressRange, ClusterPolicy, NamedPort, NetworkPolicy, PeerPort, PolicyAction, PolicyName, PolicyPeers, PolicyPod,
    PolicyRule, PortRange, ServiceName,
};
use xebec_test_support::skip;

use crate::fixture::{Fixture, Node, Pod, ServerReply, assert_unreachable, service};

fn name(name: &str) -> Option<PolicyName> {
    Some(PolicyName { namespace: "default".into(), name: name.into() })
}

/// Returns a policy that selects the pods with these UIDs. Each pod has a port named `web`.
fn policy(policy: &str, uids: &[&str]) -> NetworkPolicy {
    let web = NamedPort { name: "web".into(), protocol: "TCP".into(), port: 8080 };
    let pod = |uid: &&str| PolicyPod { uid: (*uid).into(), ports: vec![web.clone()] };
    NetworkPolicy { name: name(policy), pods: uids.iter().map(pod).collect(), ..Default::default() }
}

fn peers(addresses: &[&Pod]) -> PolicyRule {
    let addresses = addresses.iter().map(|pod| pod.address.clone()).collect();
    PolicyRule { addresses, any_port: true, ..Default::default() }
}

fn ports(first: u32, last: u32) -> Vec<PortRange> {
    vec![PortRange { protocol: "TCP".into(), first, last }]
}

fn assert_answered_by(answer: std::io::Result<ServerReply>, expected: &str) {
    assert_eq!(answer.unwrap().server, expected);
}

#[test]
fn ingress_policies_are_enforced() {
    let Some(fixture) = Fixture::new("p") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [local, remote] = [Pod::attach(&n1, "near"), Pod::attach(&n2, "far")];
    // The pod is isolated before it has an address.
    let mut web = NetworkPolicy { ingress: true, ..policy("web", &["uid-web"]) };
    n1.apply_change(6, Change::Policy(web.clone()));
    let pod = Pod::attach(&n1, "web");
    assert_unreachable(&local, &pod.endpoint());
    assert_unreachable(&remote, &pod.endpoint());
    assert_answered_by(n1.request(&pod.endpoint()), "web");
    assert_answered_by(pod.request(&remote.endpoint()), "far");

    web.ingress_rules = vec![PolicyRule { any_port: false, ports: ports(8000, 8080), ..peers(&[&remote]) }];
    n1.apply_change(7, Change::Policy(web.clone()));
    assert_answered_by(remote.request(&pod.endpoint()), "web");
    assert_unreachable(&local, &pod.endpoint());
    let added = PolicyPeers { policy: name("web"), added: vec![local.address.clone()], ..Default::default() };
    n1.apply_change(8, Change::PolicyPeers(added));
    assert_answered_by(local.request(&pod.endpoint()), "web");
    check_policies_through_services([&n1, &n2], [&local, &remote], &pod);
    check_port_matching(&n1, &local, &pod, web);
    check_isolation_survives_agent_restart(n1, &local, &pod);
}

/// Traffic through a Service is matched by its original source and the chosen endpoint.
fn check_policies_through_services(nodes: [&Node; 2], [local, remote]: [&Pod; 2], pod: &Pod) {
    for node in nodes {
        node.change(9, service("web", "10.43.0.10:80", &[&pod.endpoint()]));
    }
    assert_answered_by(local.request("10.43.0.10:80"), "web");
    assert_answered_by(remote.request("10.43.0.10:80"), "web");
    assert_answered_by(pod.request("10.43.0.10:80"), "web");
    let local_only_policy =
        NetworkPolicy { ingress: true, ingress_rules: vec![peers(&[local])], ..policy("web", &["uid-web"]) };
    nodes[0].apply_change(10, Change::Policy(local_only_policy));
    assert_answered_by(local.request("10.43.0.10:80"), "web");
    assert_answered_by(pod.request("10.43.0.10:80"), "web");
    assert_unreachable(remote, "10.43.0.10:80");
}

fn check_port_matching(n1: &Node, local: &Pod, pod: &Pod, web: NetworkPolicy) {
    let named = |name: &str| vec![NamedPort { name: name.into(), protocol: "TCP".into(), port: 0 }];
    let rule = |named_ports, ports| PolicyRule { any_peer: true, named_ports, ports, ..Default::default() };
    n1.apply_change(
        11,
        Change::Policy(NetworkPolicy { ingress_rules: vec![rule(named("api"), ports(1, 8079))], ..web.clone() }),
    );
    assert_unreachable(local, &pod.endpoint());
    n1.apply_change(12, Change::Policy(NetworkPolicy { ingress_rules: vec![rule(named("web"), Vec::new())], ..web }));
    assert_answered_by(local.request(&pod.endpoint()), "web");
}

fn check_isolation_survives_agent_restart(n1: Node, local: &Pod, pod: &Pod) {
    n1.apply_change(13, Change::Policy(NetworkPolicy { ingress: true, ..policy("web", &["uid-web"]) }));
    assert_unreachable(local, &pod.endpoint());
    let n1 = n1.restart();
    assert_unreachable(local, &pod.endpoint());
    n1.adopt(&[local, pod]);
    n1.sync(14, &[]);
    assert_answered_by(local.request(&pod.endpoint()), "web");
}

#[test]
fn egress_policies_are_enforced() {
    let Some(fixture) = Fixture::new("e") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b, c] = [Pod::attach(&n1, "a"), Pod::attach(&n1, "b"), Pod::attach(&n2, "c")];
    n2.serve("n2", 9000);
    let mut out = NetworkPolicy { egress: true, egress_rules: vec![peers(&[&c])], ..policy("out", &[&a.uid]) };
    n1.apply_change(6, Change::Policy(out.clone()));
    assert_answered_by(a.request(&c.endpoint()), "c");
    assert_answered_by(c.request(&a.endpoint()), "a");
    assert_unreachable(&a, &b.endpoint());
    assert_unreachable(&a, "192.0.2.2:9000");

    let range = AddressRange { first: "192.0.2.2".into(), last: "192.0.2.9".into() };
    let block = PolicyRule { ranges: vec![range], ports: ports(9000, 9000), ..Default::default() };
    let peer_port = PeerPort { address: b.address.clone(), protocol: "TCP".into(), port: 8080 };
    let web = NamedPort { name: "web".into(), protocol: "TCP".into(), port: 0 };
    let named =
        PolicyRule { any_peer: true, named_ports: vec![web], peer_ports: vec![peer_port], ..Default::default() };
    out.egress_rules = vec![block, named];
    n1.apply_change(7, Change::Policy(out));
    assert_answered_by(a.request("192.0.2.2:9000"), "n2");
    assert_answered_by(a.request(&b.endpoint()), "b");
    assert_unreachable(&a, &c.endpoint());
    n1.change(8, service("b", "10.43.0.11:80", &[&b.endpoint()]));
    n1.change(9, service("c", "10.43.0.12:80", &[&c.endpoint()]));
    assert_answered_by(a.request("10.43.0.11:80"), "b");
    assert_unreachable(&a, "10.43.0.12:80");
    n1.apply_change(10, Change::PolicyRemoved(name("out").unwrap()));
    assert_answered_by(a.request(&c.endpoint()), "c");
}

/// The node answers these queries, but they do not count as traffic to the node.
#[test]
fn egress_policies_apply_to_cluster_dns() {
    let Some(fixture) = Fixture::new("q") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let a = Pod::attach(&n1, "a");
    let mut dns = service("kube-dns", "10.43.0.10:53", &[]);
    dns.name = Some(ServiceName { namespace: "kube-system".into(), name: "kube-dns".into() });
    n1.change(6, dns);
    n1.serve("n1", 1053);
    assert_answered_by(a.request("10.43.0.10:53"), "n1");
    let out = |rules: Vec<PolicyRule>| {
        Change::Policy(NetworkPolicy { egress: true, egress_rules: rules, ..policy("out", &[&a.uid]) })
    };
    n1.apply_change(7, out(Vec::new()));
    assert_unreachable(&a, "10.43.0.10:53");
    n1.apply_change(8, out(vec![PolicyRule { cluster_dns: true, ports: ports(53, 53), ..Default::default() }]));
    assert_answered_by(a.request("10.43.0.10:53"), "n1");
    n1.apply_change(9, out(vec![PolicyRule { any_peer: true, ports: ports(80, 80), ..Default::default() }]));
    assert_unreachable(&a, "10.43.0.10:53");
    n1.apply_change(10, out(vec![PolicyRule { any_peer: true, ports: ports(53, 53), ..Default::default() }]));
    assert_answered_by(a.request("10.43.0.10:53"), "n1");
}

/// Returns a cluster-wide policy for this pod. The first matching rule decides.
fn cluster_policy(pod: &Pod, baseline: bool, ingress_rules: Vec<PolicyRule>, egress_rules: Vec<PolicyRule>) -> Change {
    let (ingress, egress) = (!ingress_rules.is_empty(), !egress_rules.is_empty());
    let name = Some(PolicyName { namespace: String::new(), name: "guard".into() });
    let policy = NetworkPolicy { name, ingress, egress, ingress_rules, egress_rules, ..policy("guard", &[&pod.uid]) };
    Change::ClusterPolicy(ClusterPolicy { policy: Some(policy), baseline, priority: 5 })
}

#[test]
fn admin_policies_precede_and_baseline_policies_follow_namespaced_ones() {
    let Some(fixture) = Fixture::new("b") else { return };
    let [n1, n2] = [Node::start(&fixture, 1), Node::start(&fixture, 2)];
    for node in [&n1, &n2] {
        node.sync(5, &[]);
    }
    let [a, b, c] = [Pod::attach(&n1, "a"), Pod::attach(&n1, "b"), Pod::attach(&n2, "c")];
    let rule = |action: PolicyAction, pod: &Pod| PolicyRule { action: action.into(), ..peers(&[pod]) };
    n1.apply_change(6, cluster_policy(&a, true, vec![rule(PolicyAction::Deny, &c)], Vec::new()));
    assert_unreachable(&c, &a.endpoint());
    assert_answered_by(b.request(&a.endpoint()), "a");
    let web = NetworkPolicy { ingress: true, ingress_rules: vec![peers(&[&c])], ..policy("web", &[&a.uid]) };
    n1.apply_change(7, Change::Policy(web));
    assert_answered_by(c.request(&a.endpoint()), "a");
    assert_unreachable(&b, &a.endpoint());

    n1.apply_change(
        8,
        cluster_policy(&a, false, vec![rule(PolicyAction::Deny, &c), rule(PolicyAction::Accept, &b)], Vec::new()),
    );
    assert_unreachable(&c, &a.endpoint());
    assert_answered_by(b.request(&a.endpoint()), "a");
    let rules = [PolicyAction::Pass, PolicyAction::Deny].map(|action| rule(action, &c)).to_vec();
    n1.apply_change(9, cluster_policy(&a, false, rules, Vec::new()));
    assert_answered_by(c.request(&a.endpoint()), "a");
}

/// Namespaced policies never block a pod from its own node, but cluster-wide policies can.
#[test]
fn cluster_policies_apply_to_traffic_to_the_pods_own_node() {
    let Some(fixture) = Fixture::new("n") else { return };
    let n1 = Node::start(&fixture, 1);
    n1.sync(5, &[]);
    let a = Pod::attach(&n1, "a");
    n1.serve("n1", 9000);
    n1.apply_change(6, Change::Policy(NetworkPolicy { egress: true, ..policy("out", &[&a.uid]) }));
    assert_answered_by(a.request("192.0.2.1:9000"), "n1");
    let range = AddressRange { first: "192.0.2.1".into(), last: "192.0.2.9".into() };
    let action = PolicyAction::Deny.into();
    let nodes = PolicyRule { ranges: vec![range], ports: ports(9000, 9000), action, ..Default::default() };
    n1.apply_change(7, cluster_policy(&a, false, Vec::new(), vec![nodes]));
    assert_unreachable(&a, "192.0.2.1:9000");
    assert_answered_by(n1.request(&a.endpoint()), "a");
}

/// A CNI plugin creates the pod's device, so policies identify the pod by its address.
#[test]
fn services_and_policies_work_with_a_cni_plugin() {
    let Some(fixture) = Fixture::new("o") else { return };
    let n1 = Node::start_with_scope(&fixture, 1, NetworkScope::Rules);
    n1.sync(5, &[]);
    let plugins = n1.plugins();
    let [local, web] = [("near", "10.42.1.101"), ("web", "10.42.1.102")].map(|(name, address)| {
        n1.set_next_pod_ip(address);
        Pod::attach_with(&n1, name, plugins.clone())
    });
    assert_eq!(web.address, "10.42.1.102");
    assert_answered_by(local.request("127.0.0.1:8080"), "near");
    n1.change(6, service("web", "10.43.0.10:80", &[&web.endpoint()]));
    assert_answered_by(local.request("10.43.0.10:80"), "web");
    let mut deny_ingress = NetworkPolicy { ingress: true, ..policy("web", &[&web.uid]) };
    n1.apply_change(7, Change::Policy(deny_ingress.clone()));
    assert_unreachable(&local, &web.endpoint());
    assert_unreachable(&local, "10.43.0.10:80");
    deny_ingress.ingress_rules = vec![peers(&[&local])];
    n1.apply_change(8, Change::Policy(deny_ingress));
    assert_answered_by(local.request("10.43.0.10:80"), "web");
    assert!(fixture.has_device(1, "p-web"));
    n1.detach_with(&web, plugins);
    assert!(!fixture.has_device(1, "p-web"));
}

/// Uses the plugins from Debian's `containernetworking-plugins`, which `cargo xtask setup` installs.
#[test]
fn reference_cni_plugins_connect_pods() {
    let plugin_dir = PathBuf::from("/usr/lib/cni");
    if !plugin_dir.join("ptp").exists() {
        return skip::because("the package containernetworking-plugins");
    }
    let Some(fixture) = Fixture::new("r") else { return };
    let n1 = Node::start_with_scope(&fixture, 1, NetworkScope::Rules);
    n1.sync(5, &[]);
    let plugins = n1.cni_network_from(plugin_dir);
    n1.use_host_local_ipam();
    let [local, web] = ["near", "web"].map(|name| Pod::attach_with(&n1, name, plugins.clone()));
    n1.change(6, service("web", "10.43.0.10:80", &[&web.endpoint()]));
    assert_answered_by(local.request("10.43.0.10:80"), "web");
    assert_answered_by(local.request("127.0.0.1:8080"), "near");
    n1.detach_with(&web, plugins);
    assert!(local.request(&web.endpoint()).is_err());
}
