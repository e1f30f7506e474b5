//! Parses ClusterNetworkPolicy objects. Masters resolve them for the nodes and report unsupported parts in the policy's
//! status.
//!
//! Users install the CRD, so it may be newer than this code. As the API requires, an unsupported rule fails closed: an
//! Accept rule allows nothing, and any other rule denies all traffic.

mod spec;

use std::collections::BTreeMap;

use ipnetwork::IpNetwork;
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as metav1;

use crate::{LabelSelector, Object, ObjectError, SpecOf};

/// The API group of the CRD.
pub const GROUP: &str = "policy.networking.k8s.io";

/// A parsed ClusterNetworkPolicy.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterPolicy {
    /// Baseline tier: evaluated after NetworkPolicies, for pods that none of them isolates. Otherwise the policy is
    /// evaluated before them.
    pub baseline: bool,
    /// Within a tier, lower values are evaluated first.
    pub priority: u32,
    /// The pods that the policy applies to.
    pub subject: PodSelection,
    /// Rules for incoming traffic. The first matching rule wins.
    pub ingress: Vec<ClusterPolicyRule>,
    /// Rules for outgoing traffic.
    pub egress: Vec<ClusterPolicyRule>,
    /// One message for each unsupported part, including its effect.
    pub refusals: Vec<String>,
}

/// An action for traffic with certain peers and ports.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterPolicyRule {
    pub action: Action,
    /// `None` matches all peers.
    pub peers: Option<Peers>,
    /// Empty matches all protocols and ports.
    pub ports: Vec<Port>,
}

/// The action for traffic that matches a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Accept,
    Deny,
    /// Defers to the next tier.
    Pass,
}

/// Selects pods across namespaces. Host network pods are excluded.
#[derive(Clone, Debug, PartialEq)]
pub struct PodSelection {
    pub namespaces: LabelSelector,
    pub pods: LabelSelector,
}

/// The peers that a rule matches.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Peers {
    pub pods: Vec<PodSelection>,
    /// Selects nodes, matched by their addresses.
    pub nodes: Vec<LabelSelector>,
    /// CIDR blocks.
    pub networks: Vec<IpNetwork>,
}

/// The destination ports that a rule matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Port {
    /// A named container port, of any protocol.
    Named(String),
    /// An inclusive range of port numbers.
    Range {
        /// `TCP`, `UDP` or `SCTP`.
        protocol: &'static str,
        first: u16,
        last: u16,
    },
}

impl PodSelection {
    /// Whether a pod matches, given its namespace's labels and its own.
    pub fn select(&self, namespace_labels: &BTreeMap<String, String>, labels: &BTreeMap<String, String>) -> bool {
        self.namespaces.matches(namespace_labels) && self.pods.matches(labels)
    }
}

impl ClusterPolicy {
    /// Parses a ClusterNetworkPolicy of any API version.
    pub fn read(object: &Object) -> Result<ClusterPolicy, ObjectError> {
        let spec = object.decode::<SpecOf<spec::Spec>>()?.spec.unwrap_or_default();
        let mut unsupported = Vec::new();
        let subject =
            pods(&spec.subject).and_then(|pods| pods.ok_or_else(|| unsupported_field_error(&spec.subject.others)));
        let subject = subject.unwrap_or_else(|reason| {
            unsupported.push(format!("subject: {reason}; the policy selects no pods"));
            PodSelection { namespaces: LabelSelector::nothing(), pods: LabelSelector::nothing() }
        });
        Ok(ClusterPolicy {
            baseline: spec.tier == "Baseline",
            priority: spec.priority,
            subject,
            ingress: rules("ingress", &spec.ingress, &mut unsupported),
            egress: rules("egress", &spec.egress, &mut unsupported),
            refusals: unsupported,
        })
    }
}

fn rules(direction: &str, rules: &[spec::Rule], unsupported: &mut Vec<String>) -> Vec<ClusterPolicyRule> {
    let mut parsed = Vec::new();
    for (index, rule_spec) in rules.iter().enumerate() {
        match rule(rule_spec) {
            Ok(rule) => parsed.push(rule),
            Err(reason) if rule_spec.action == "Accept" => {
                unsupported.push(format!("{direction}[{index}]: {reason}; the rule allows no traffic"));
            }
            Err(reason) => {
                unsupported.push(format!("{direction}[{index}]: {reason}; the rule denies all traffic"));
                parsed.push(ClusterPolicyRule { action: Action::Deny, peers: None, ports: Vec::new() });
            }
        }
    }
    parsed
}

fn rule(rule: &spec::Rule) -> Result<ClusterPolicyRule, String> {
    let action = match rule.action.as_str() {
        "Accept" => Action::Accept,
        "Deny" => Action::Deny,
        "Pass" => Action::Pass,
        other => return Err(format!("the action {other:?} is not supported")),
    };
    let mut peers = Peers::default();
    for peer in &rule.peers {
        add_peer(peer, &mut peers)?;
    }
    let ports = rule.protocols.iter().map(port).collect::<Result<Vec<Port>, String>>()?;
    Ok(ClusterPolicyRule { action, peers: Some(peers), ports })
}

fn add_peer(peer: &spec::Peer, peers: &mut Peers) -> Result<(), String> {
    if let Some(pods) = pods(peer)? {
        peers.pods.push(pods);
    } else if let Some(nodes) = &peer.nodes {
        peers.nodes.push(selector(nodes)?);
    } else if peer.networks.is_empty() {
        return Err(unsupported_field_error(&peer.others));
    }
    for network in &peer.networks {
        peers.networks.push(network.parse().map_err(|_| format!("{network:?} is not a valid CIDR"))?);
    }
    Ok(())
}

/// Returns `None` if the peer does not select pods.
fn pods(peer: &spec::Peer) -> Result<Option<PodSelection>, String> {
    Ok(match (&peer.namespaces, &peer.pods) {
        (Some(namespaces), _) => {
            Some(PodSelection { namespaces: selector(namespaces)?, pods: LabelSelector::everything() })
        }
        (None, Some(pods)) => {
            Some(PodSelection { namespaces: selector(&pods.namespace_selector)?, pods: selector(&pods.pod_selector)? })
        }
        (None, None) => None,
    })
}

fn selector(selector: &metav1::LabelSelector) -> Result<LabelSelector, String> {
    LabelSelector::from_typed(selector).map_err(|error| error.to_string())
}

fn port(protocol: &spec::Protocol) -> Result<Port, String> {
    if !protocol.destination_named_port.is_empty() {
        return Ok(Port::Named(protocol.destination_named_port.clone()));
    }
    let numbered = [("TCP", &protocol.tcp), ("UDP", &protocol.udp), ("SCTP", &protocol.sctp)];
    let found = numbered.into_iter().find_map(|(name, destination)| Some((name, destination.as_ref()?)));
    let (protocol, destination) = found.ok_or_else(|| unsupported_field_error(&protocol.others))?;
    let (first, last) = match &destination.destination_port {
        None => (0, u16::MAX),
        Some(spec::Port { range: Some(range), .. }) => (range.start, range.end),
        Some(spec::Port { number, .. }) => (*number, *number),
    };
    Ok(Port::Range { protocol, first, last })
}

/// Returns the error for a union in which no known field is set.
fn unsupported_field_error<T>(others: &BTreeMap<String, T>) -> String {
    match others.keys().next() {
        Some(field) => format!("{field} is not supported"),
        None => "no supported field is set".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(spec: Value) -> ClusterPolicy {
        let object = json!({"apiVersion": format!("{GROUP}/v1alpha2"), "kind": "ClusterNetworkPolicy",
            "metadata": {"name": "guard"}, "spec": spec});
        ClusterPolicy::read(&Object::from_value(object).unwrap()).unwrap()
    }

    #[test]
    fn parses_peers_and_ports() {
        let selector = json!({"matchLabels": {"app": "a"}});
        let policy = read(json!({"tier": "Baseline", "priority": 7, "subject": {"namespaces": {}}, "egress": [{
            "name": "out", "action": "Pass",
            "to": [{"pods": {"namespaceSelector": {}, "podSelector": selector}}, {"nodes": {}}, {"networks": ["10.0.0.0/8"]}],
            "protocols": [{"tcp": {"destinationPort": {"number": 80}}}, {"udp": {}}, {"destinationNamedPort": "web"},
                {"sctp": {"destinationPort": {"range": {"start": 1, "end": 9}}}}],
        }]}));
        let pods = PodSelection {
            namespaces: LabelSelector::everything(),
            pods: LabelSelector::from_map(&BTreeMap::from([("app".into(), "a".into())])),
        };
        let nodes = vec![LabelSelector::everything()];
        let peers = Peers { pods: vec![pods], nodes, networks: vec!["10.0.0.0/8".parse().unwrap()] };
        let range = |protocol, first, last| Port::Range { protocol, first, last };
        let ports =
            vec![range("TCP", 80, 80), range("UDP", 0, u16::MAX), Port::Named("web".into()), range("SCTP", 1, 9)];
        assert_eq!(policy.egress, [ClusterPolicyRule { action: Action::Pass, peers: Some(peers), ports }]);
        assert_eq!((policy.baseline, policy.priority, policy.ingress.len()), (true, 7, 0));
        assert!(policy.refusals.is_empty() && policy.subject.select(&BTreeMap::new(), &BTreeMap::new()));
    }

    #[test]
    fn unsupported_rules_fail_closed_and_are_reported() {
        let rule = |action: &str, peer: Value| json!({"action": action, "to": [{"namespaces": {}}, peer]});
        let domain = json!({"domainNames": ["example.org"]});
        let invalid_selector = json!({"nodes": {"matchExpressions": [{"key": "a", "operator": "Like"}]}});
        let rules = [
            rule("Accept", domain.clone()),
            rule("Deny", domain),
            rule("Pass", json!({})),
            rule("Pass", invalid_selector),
        ];
        let policy = read(json!({"tier": "Admin", "priority": 0, "subject": {"services": {}}, "egress": rules}));
        let deny_all = ClusterPolicyRule { action: Action::Deny, peers: None, ports: Vec::new() };
        assert_eq!(policy.egress, [deny_all.clone(), deny_all.clone(), deny_all]);
        assert!(!policy.subject.select(&BTreeMap::new(), &BTreeMap::new()));
        assert_eq!(policy.refusals.len(), 5);
        assert_eq!(
            policy.refusals[..3],
            [
                "subject: services is not supported; the policy selects no pods",
                "egress[0]: domainNames is not supported; the rule allows no traffic",
                "egress[1]: domainNames is not supported; the rule denies all traffic",
            ]
        );
    }
}
