//! A reference implementation of NetworkPolicy and ClusterNetworkPolicy that follows the Kubernetes documentation
//! literally, working directly on the objects without regard to cost.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;
use serde_json::Value;
use xebec_model::LabelSelector;

/// All relevant objects, by namespace and name.
#[derive(Default)]
pub(super) struct Reference {
    pub(super) namespaces: BTreeMap<String, Value>,
    pub(super) pods: BTreeMap<String, Value>,
    pub(super) policies: BTreeMap<String, Value>,
    pub(super) cluster: BTreeMap<String, Value>,
    pub(super) nodes: BTreeMap<String, Value>,
}

/// Whether a pod's policies allow traffic with a peer. `to` is the destination of the connection.
#[derive(Clone, Copy)]
struct PolicyQuery<'a> {
    pod: &'a Value,
    is_egress: bool,
    peer: ConnectionEnd<'a>,
    to: ConnectionEnd<'a>,
    port: (&'a str, u16),
}

/// One end of a connection: an address, and its pod unless the address belongs to a node or is external.
#[derive(Clone, Copy, Debug)]
pub(super) struct ConnectionEnd<'a> {
    pub(super) address: Ipv4Addr,
    pub(super) pod: Option<&'a Value>,
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn items<'a>(value: &'a Value, field: &str) -> &'a [Value] {
    value[field].as_array().map(Vec::as_slice).unwrap_or_default()
}

fn selects(selector: &Value, object: &Value) -> bool {
    let labels: BTreeMap<String, String> =
        serde_json::from_value(object["metadata"]["labels"].clone()).unwrap_or_default();
    LabelSelector::from_json(selector).unwrap().matches(&labels)
}

impl Reference {
    /// Whether both ends allow a connection.
    pub(super) fn allows(&self, from: ConnectionEnd<'_>, to: ConnectionEnd<'_>, port: (&str, u16)) -> bool {
        let egress =
            from.pod.is_none_or(|pod| self.pod_allows(PolicyQuery { pod, is_egress: true, peer: to, to, port }));
        egress && to.pod.is_none_or(|pod| self.pod_allows(PolicyQuery { pod, is_egress: false, peer: from, to, port }))
    }

    fn pod_allows(&self, query: PolicyQuery<'_>) -> bool {
        let decided = self.tier("Admin", query).or_else(|| self.namespace_verdict(query));
        decided.or_else(|| self.tier("Baseline", query)).unwrap_or(true)
    }

    /// Returns the verdict of the first matching rule in a ClusterNetworkPolicy tier, or `None` if the next tier
    /// decides.
    fn tier(&self, tier: &str, query: PolicyQuery<'_>) -> Option<bool> {
        let same_pod = ConnectionEnd { pod: Some(query.pod), ..query.to };
        let applies = |policy: &&Value| {
            policy["spec"]["tier"] == tier && self.is_cluster_peer(&policy["spec"]["subject"], same_pod)
        };
        let mut policies: Vec<&Value> = self.cluster.values().filter(applies).collect();
        policies.sort_by_key(|policy| policy["spec"]["priority"].as_u64());
        let (rules, peers) = if query.is_egress { ("egress", "to") } else { ("ingress", "from") };
        let mut rules = policies.iter().flat_map(|policy| items(&policy["spec"], rules));
        let rule = rules.find(|rule| {
            let protocols = items(rule, "protocols");
            items(rule, peers).iter().any(|entry| self.is_cluster_peer(entry, query.peer))
                && (protocols.is_empty() || protocols.iter().any(|entry| is_protocol(entry, query.to, query.port)))
        });
        match rule?["action"].as_str()? {
            "Accept" => Some(true),
            "Deny" => Some(false),
            _ => None,
        }
    }

    fn is_cluster_peer(&self, peer: &Value, end: ConnectionEnd<'_>) -> bool {
        let contains = |text: &Value| text.as_str().unwrap().parse::<Ipv4Network>().unwrap().contains(end.address);
        if let Some(selector) = peer.get("nodes") {
            let address = end.address.to_string();
            let has_address =
                |node: &Value| items(&node["status"], "addresses").iter().any(|entry| entry["address"] == address);
            return self.nodes.values().any(|node| selects(selector, node) && has_address(node));
        }
        if peer.get("networks").is_some() {
            return items(peer, "networks").iter().any(contains);
        }
        let Some(pod) = end.pod else { return false };
        let namespace = self.namespaces.get(text(pod, "/metadata/namespace")).unwrap_or(&Value::Null);
        match peer.get("pods") {
            Some(pods) => selects(&pods["namespaceSelector"], namespace) && selects(&pods["podSelector"], pod),
            None => selects(&peer["namespaces"], namespace),
        }
    }

    /// Returns the verdict of the NetworkPolicies, or `None` if none isolates the pod.
    fn namespace_verdict(&self, PolicyQuery { pod, is_egress, peer, to, port }: PolicyQuery<'_>) -> Option<bool> {
        let (direction, rules, peers) =
            if is_egress { ("Egress", "egress", "to") } else { ("Ingress", "ingress", "from") };
        let selecting = self.policies.values().filter(|policy| {
            let is_same_namespace = text(policy, "/metadata/namespace") == text(pod, "/metadata/namespace");
            is_same_namespace && selects(&policy["spec"]["podSelector"], pod) && types(policy).contains(&direction)
        });
        let (mut isolated, mut allowed) = (false, false);
        for policy in selecting {
            isolated = true;
            allowed |= items(&policy["spec"], rules).iter().any(|rule| {
                let (peers, ports) = (items(rule, peers), items(rule, "ports"));
                (peers.is_empty() || peers.iter().any(|entry| self.is_peer(policy, entry, peer)))
                    && (ports.is_empty() || ports.iter().any(|entry| is_port(entry, to, port)))
            });
        }
        isolated.then_some(allowed)
    }

    fn is_peer(&self, policy: &Value, peer: &Value, end: ConnectionEnd<'_>) -> bool {
        if let Some(block) = peer.get("ipBlock") {
            let contains = |text: &Value| text.as_str().unwrap().parse::<Ipv4Network>().unwrap().contains(end.address);
            return contains(&block["cidr"]) && !items(block, "except").iter().any(contains);
        }
        let Some(pod) = end.pod else { return false };
        let namespace = text(pod, "/metadata/namespace");
        let namespace_matches = match peer.get("namespaceSelector") {
            Some(selector) => selects(selector, self.namespaces.get(namespace).unwrap_or(&Value::Null)),
            None => namespace == text(policy, "/metadata/namespace"),
        };
        namespace_matches && peer.get("podSelector").is_none_or(|selector| selects(selector, pod))
    }
}

fn types(policy: &Value) -> Vec<&str> {
    let listed: Vec<&str> = items(&policy["spec"], "policyTypes").iter().filter_map(Value::as_str).collect();
    match listed.is_empty() {
        false => listed,
        true if items(&policy["spec"], "egress").is_empty() => vec!["Ingress"],
        true => vec!["Ingress", "Egress"],
    }
}

fn is_port(allowed: &Value, to: ConnectionEnd<'_>, (protocol, number): (&str, u16)) -> bool {
    if allowed["protocol"].as_str().unwrap_or("TCP") != protocol {
        return false;
    }
    let number = u64::from(number);
    match &allowed["port"] {
        Value::Null => true,
        Value::String(name) => is_named(name, to, (protocol, number)),
        first => {
            let first = first.as_u64().unwrap();
            (first..=allowed["endPort"].as_u64().unwrap_or(first)).contains(&number)
        }
    }
}

/// Whether the destination pod has this port under this name.
fn is_named(name: &str, to: ConnectionEnd<'_>, (protocol, number): (&str, u64)) -> bool {
    let ports = to.pod.map(|pod| items(&pod["spec"]["containers"][0], "ports")).unwrap_or_default();
    ports.iter().any(|port| port["name"] == name && port["protocol"] == protocol && port["containerPort"] == number)
}

fn is_protocol(allowed: &Value, to: ConnectionEnd<'_>, (protocol, number): (&str, u16)) -> bool {
    let number = u64::from(number);
    if let Some(name) = allowed.get("destinationNamedPort") {
        return is_named(name.as_str().unwrap(), to, (protocol, number));
    }
    let Some(destination) = allowed.get(protocol.to_lowercase()) else { return false };
    let port = &destination["destinationPort"];
    let range = port["range"]["start"].as_u64().zip(port["range"]["end"].as_u64());
    port.is_null() || port["number"] == number || range.is_some_and(|(start, end)| (start..=end).contains(&number))
}
