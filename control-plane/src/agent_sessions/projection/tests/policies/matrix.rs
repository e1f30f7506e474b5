//! Property test with random clusters and policies: the connectivity that results from the incremental updates sent to
//! nodes must equal that of the reference implementation.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use xebec_proto::v1::PolicyPod;

use super::super::*;
use super::received::{
    ReceivedPolicies, ReceivedPolicy, apply_update, is_allowed, matches_destination, matches_source, read, sorted,
};
use super::reference::{ConnectionEnd, Reference};

const NODES: [&str; 2] = ["n0", "n1"];
const NAMESPACES: [&str; 2] = ["shop", "bank"];
const PORTS: [(&str, u16); 6] = [("TCP", 80), ("TCP", 85), ("TCP", 8080), ("UDP", 53), ("UDP", 80), ("SCTP", 80)];
const OUTSIDE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 7);
/// The address of the second node. Host-network pods have the address of the first.
const NODE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);

#[derive(Debug, Clone)]
enum Action {
    Put(Value),
    Delete(&'static str, String),
}

fn one_of(values: Vec<Value>) -> impl Strategy<Value = Value> {
    proptest::sample::select(values)
}

fn labels() -> impl Strategy<Value = Value> {
    one_of(vec![json!({}), json!({"app": "a"}), json!({"app": "b"}), json!({"app": "a", "tier": "x"})])
}

fn selector() -> impl Strategy<Value = Value> {
    one_of(vec![
        json!({}),
        json!({"matchLabels": {"app": "a"}}),
        json!({"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["a"]}]}),
        json!({"matchExpressions": [{"key": "tier", "operator": "Exists"}]}),
    ])
}

fn peer() -> impl Strategy<Value = Value> {
    let blocks = one_of(vec![
        json!({"ipBlock": {"cidr": "10.42.1.0/24", "except": ["10.42.1.2/32", "10.42.1.4/31"]}}),
        json!({"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.42.0.0/16"]}}),
        json!({"ipBlock": {"cidr": "10.42.0.0/15"}}),
    ]);
    prop_oneof![
        selector().prop_map(|pods| json!({"podSelector": pods})),
        selector().prop_map(|namespaces| json!({"namespaceSelector": namespaces})),
        (selector(), selector())
            .prop_map(|(namespaces, pods)| json!({"namespaceSelector": namespaces, "podSelector": pods})),
        blocks,
    ]
}

fn port() -> impl Strategy<Value = Value> {
    one_of(vec![
        json!({"port": 80}),
        json!({"protocol": "TCP", "port": 79, "endPort": 90}),
        json!({"protocol": "UDP"}),
        json!({"protocol": "UDP", "port": 53}),
        json!({"protocol": "TCP", "port": "web"}),
        json!({"protocol": "SCTP", "port": 80}),
    ])
}

fn rules(peers: &'static str) -> impl Strategy<Value = Value> {
    let rule = (vec(peer(), 0..3), vec(port(), 0..3));
    let rule = rule.prop_map(move |(allowed, ports)| json!({peers: allowed, "ports": ports}));
    vec(rule, 0..3).prop_map(Value::from)
}

fn policy() -> impl Strategy<Value = Action> {
    let types = one_of(vec![json!([]), json!(["Ingress"]), json!(["Egress"]), json!(["Ingress", "Egress"])]);
    let parts = (0..3u8, 0..2usize, selector(), types, rules("from"), rules("to"));
    parts.prop_map(|(name, namespace, pods, types, ingress, egress)| {
        Action::Put(json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": {"name": format!("p{name}"), "namespace": NAMESPACES[namespace]},
            "spec": {"podSelector": pods, "policyTypes": types, "ingress": ingress, "egress": egress}}))
    })
}

fn cluster_peer(is_egress: bool) -> BoxedStrategy<Value> {
    let pods = (selector(), selector())
        .prop_map(|(namespaces, pods)| json!({"pods": {"namespaceSelector": namespaces, "podSelector": pods}}));
    let inside = prop_oneof![selector().prop_map(|namespaces| json!({"namespaces": namespaces})), pods];
    if !is_egress {
        return inside.boxed();
    }
    let nodes = selector().prop_map(|nodes| json!({"nodes": nodes}));
    let blocks = vec![json!({"networks": ["10.42.1.0/24", "192.0.2.2/32"]}), json!({"networks": ["0.0.0.0/0"]})];
    prop_oneof![4 => inside, 1 => nodes, 1 => one_of(blocks)].boxed()
}

fn cluster_rules(is_egress: bool) -> impl Strategy<Value = Value> {
    let protocol = one_of(vec![
        json!({"tcp": {"destinationPort": {"number": 80}}}),
        json!({"tcp": {"destinationPort": {"range": {"start": 79, "end": 90}}}}),
        json!({"udp": {}}),
        json!({"sctp": {"destinationPort": {"number": 80}}}),
        json!({"destinationNamedPort": "web"}),
    ]);
    let action = one_of(vec![json!("Accept"), json!("Deny"), json!("Pass")]);
    let peers = if is_egress { "to" } else { "from" };
    let rule = (action, vec(cluster_peer(is_egress), 1..3), vec(protocol, 0..3));
    let rule = rule.prop_map(
        move |(action, selected, protocols)| json!({"action": action, peers: selected, "protocols": protocols}),
    );
    vec(rule, 0..4).prop_map(Value::from)
}

/// Priorities are unique, because the order of equal priorities is undefined.
fn cluster_policy() -> impl Strategy<Value = Action> {
    let tier = one_of(vec![json!("Admin"), json!("Baseline")]);
    let parts = (0..3u8, 0..3u8, tier, cluster_peer(false), cluster_rules(false), cluster_rules(true));
    parts.prop_map(|(index, step, tier, subject, ingress, egress)| {
        Action::Put(json!({"apiVersion": "policy.networking.k8s.io/v1alpha2", "kind": "ClusterNetworkPolicy",
            "metadata": {"name": format!("c{index}")},
            "spec": {"tier": tier, "priority": index + 3 * step, "subject": subject, "ingress": ingress, "egress": egress}}))
    })
}

fn node() -> impl Strategy<Value = Action> {
    (0..2usize, labels()).prop_map(|(index, labels)| {
        let addresses = json!([{"type": "InternalIP", "address": format!("192.0.2.{}", index + 1)}]);
        Action::Put(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": NODES[index], "labels": labels},
            "status": {"addresses": addresses}}))
    })
}

/// Each pod has a unique address once one is assigned. A host-network pod has its node's address.
fn pod() -> impl Strategy<Value = Action> {
    let node = one_of(vec![Value::Null, json!("n0"), json!("n1"), json!("n1")]);
    let phase = one_of(vec![json!("Running"), json!("Running"), json!("Succeeded")]);
    let port = one_of(vec![json!(80), json!(8080)]);
    let parts = (0..6u8, labels(), node, phase, port, prop::bool::weighted(0.1), prop::bool::weighted(0.8));
    parts.prop_map(|(index, labels, node, phase, port, on_host, has_address)| {
        let address = if on_host { "192.0.2.1".to_owned() } else { format!("10.42.{}.{index}", index % 2) };
        let address = if has_address && !node.is_null() { address } else { String::new() };
        let ports = json!([{"name": "web", "containerPort": port, "protocol": "TCP"}]);
        Action::Put(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("pod{index}"),
                "namespace": NAMESPACES[usize::from(index) / 3], "uid": format!("u{index}-{node}"), "labels": labels},
            "spec": {"nodeName": node, "hostNetwork": on_host, "containers": [{"name": "c", "ports": ports}]},
            "status": {"phase": phase, "podIP": address}}))
    })
}

fn action() -> impl Strategy<Value = Action> {
    let namespace = (0..2usize, labels()).prop_map(|(index, labels)| {
        Action::Put(
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACES[index], "labels": labels}}),
        )
    });
    let delete = (0..3usize, 0..6u8).prop_map(|(kind, index)| {
        let (kind, name) = [("Pod", "pod"), ("NetworkPolicy", "p"), ("ClusterNetworkPolicy", "c")][kind];
        Action::Delete(kind, format!("{name}{index}"))
    });
    prop_oneof![6 => pod(), 4 => policy(), 4 => cluster_policy(), 1 => namespace, 1 => node(), 2 => delete]
}

/// The cluster, and the policies that its nodes have received.
struct Fixture {
    scenario: Scenario,
    reference: Reference,
    nodes: BTreeMap<String, ReceivedPolicies>,
}

impl Fixture {
    fn action(&mut self, action: &Action) {
        let outgoing = match action {
            Action::Put(value) => {
                let (namespace, name) = (&value["metadata"]["namespace"], &value["metadata"]["name"]);
                let key = format!("{}/{}", namespace.as_str().unwrap_or_default(), name.as_str().unwrap());
                match value["kind"].as_str().unwrap() {
                    "Pod" => self.reference.pods.insert(key, value.clone()),
                    "NetworkPolicy" => self.reference.policies.insert(key, value.clone()),
                    "ClusterNetworkPolicy" => self.reference.cluster.insert(key, value.clone()),
                    "Node" => self.reference.nodes.insert(key, value.clone()),
                    _ => self.reference.namespaces.insert(name.as_str().unwrap().to_owned(), value.clone()),
                };
                self.scenario.put_at(0, value.clone())
            }
            Action::Delete(kind, name) => {
                let key = format!("shop/{name}");
                let (resource, objects, key) = match *kind {
                    "Pod" => (Resource::PODS, &mut self.reference.pods, key),
                    "NetworkPolicy" => (Resource::NETWORK_POLICIES, &mut self.reference.policies, key),
                    _ => (Resource::CLUSTER_POLICIES, &mut self.reference.cluster, format!("/{name}")),
                };
                objects.remove(&key);
                self.scenario.delete_at(0, resource, name)
            }
        };
        for Outgoing { to, message } in outgoing {
            if let (Recipient::One(node), Message::NetworkChange(change)) = (to, message) {
                apply_update(self.nodes.entry(node).or_default(), change.change.unwrap());
            }
        }
    }

    /// Checks that a full sync equals the state built from incremental updates.
    fn check_full_sync(&self) {
        for node in NODES {
            let in_order = |(name, received)| (name, sorted(received));
            let synced = self
                .scenario
                .projection
                .policies
                .for_node(node)
                .into_iter()
                .map(|item| read(item).expect("a full sync contains only whole policies"));
            let received = self.nodes.get(node).cloned().unwrap_or_default().into_iter();
            assert_eq!(
                received.map(in_order).collect::<ReceivedPolicies>(),
                synced.map(in_order).collect::<ReceivedPolicies>(),
                "{node}"
            );
        }
    }

    fn check_matrix(&self) {
        let others = [OUTSIDE, NODE].map(|address| ConnectionEnd { address, pod: None });
        let ends: Vec<ConnectionEnd<'_>> =
            self.reference.pods.values().filter_map(connection_end).chain(others).collect();
        for (from, to) in ends.iter().flat_map(|from| ends.iter().map(move |to| (*from, *to))) {
            for port in PORTS {
                let actual = self.nodes_allow(from, to, port);
                let expected = self.reference.allows(from, to, port);
                let policies = (&self.reference.cluster, &self.reference.policies);
                assert_eq!(actual, expected, "{from:?} to {to:?} at {port:?}; policies: {policies:?}");
            }
        }
    }

    /// Whether the rules of both nodes allow the connection.
    fn nodes_allow(&self, from: ConnectionEnd<'_>, to: ConnectionEnd<'_>, port: (&str, u16)) -> bool {
        let is_sent = is_allowed(self.policies(from), true, |_, rule| matches_destination(rule, to.address, port));
        let is_received = is_allowed(self.policies(to), false, |policy, rule| {
            let pod = policy.pods.iter().find(|entry| to.pod.is_some_and(|pod| is_same_pod(pod, entry)));
            matches_source(rule, from.address, &pod.unwrap().ports, port)
        });
        is_sent && is_received
    }

    /// Returns the policies that a pod's node has for it.
    fn policies(&self, connection_end: ConnectionEnd<'_>) -> Vec<&ReceivedPolicy> {
        let Some(pod) = connection_end.pod else { return Vec::new() };
        let received = pod["spec"]["nodeName"].as_str().and_then(|node| self.nodes.get(node));
        let all = received.into_iter().flat_map(ReceivedPolicies::values);
        all.filter(|received| received.policy.pods.iter().any(|entry| is_same_pod(pod, entry))).collect()
    }
}

fn is_same_pod(pod: &Value, entry: &PolicyPod) -> bool {
    pod["metadata"]["uid"] == entry.uid.as_str()
}

/// Returns a pod as a connection endpoint, if it is running and has an address.
fn connection_end(pod: &Value) -> Option<ConnectionEnd<'_>> {
    let address = pod["status"]["podIP"].as_str()?.parse().ok()?;
    let is_alive = pod["status"]["phase"] == "Running";
    is_alive.then(|| ConnectionEnd { address, pod: Some(pod).filter(|pod| pod["spec"]["hostNetwork"] == false) })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn nodes_allow_exactly_what_the_reference_allows(actions in vec(action(), 1..40)) {
        let (reference, nodes) = (Reference::default(), BTreeMap::new());
        let mut fixture = Fixture { scenario: scenario(), reference, nodes };
        for action in &actions {
            fixture.action(action);
            fixture.check_full_sync();
        }
        fixture.check_matrix();
    }
}
