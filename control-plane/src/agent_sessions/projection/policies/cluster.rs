//! Converts a ClusterNetworkPolicy to the common [`Policy`] form.

use xebec_model::cluster_policy::{self, Action, ClusterPolicy, PodSelection, Port};
use xebec_proto::v1::{NamedPort, PolicyAction, PortRange};

use super::super::ranges::{Block, ranges};
use super::policy::{ParsedRule, Peers, PodPeer, Policy, Ports, Rank, merge_port_ranges};

/// A direction without rules is not restricted by the policy.
pub(super) fn policy(policy: ClusterPolicy) -> Policy {
    let rules = |rules: Vec<cluster_policy::ClusterPolicyRule>| {
        (!rules.is_empty()).then(|| rules.into_iter().map(rule).collect::<Vec<ParsedRule>>())
    };
    Policy {
        rank: Some(Rank { baseline: policy.baseline, priority: policy.priority }),
        subject: pods(policy.subject),
        ingress: rules(policy.ingress),
        egress: rules(policy.egress),
    }
}

fn rule(rule: cluster_policy::ClusterPolicyRule) -> ParsedRule {
    let action = match rule.action {
        Action::Accept => PolicyAction::Accept,
        Action::Deny => PolicyAction::Deny,
        Action::Pass => PolicyAction::Pass,
    };
    ParsedRule { action, peers: rule.peers.map(peers), ports: (!rule.ports.is_empty()).then(|| ports(rule.ports)) }
}

fn peers(peers: cluster_policy::Peers) -> Peers {
    let blocks = peers.networks.into_iter().map(|cidr| Block { cidr, except: Vec::new() });
    let ranges = ranges(&blocks.collect::<Vec<Block>>());
    Peers { pods: peers.pods.into_iter().map(pods).collect(), nodes: peers.nodes, ranges }
}

fn pods(pods: PodSelection) -> PodPeer {
    let PodSelection { namespaces, pods } = pods;
    PodPeer { namespaces: Some(namespaces), pods }
}

fn ports(ports: Vec<Port>) -> Ports {
    let (mut ranges, mut names) = (Vec::new(), Vec::new());
    for port in ports {
        match port {
            Port::Named(name) => names.extend(["TCP", "UDP", "SCTP"].map(|protocol| NamedPort {
                name: name.clone(),
                protocol: protocol.to_owned(),
                port: 0,
            })),
            Port::Range { protocol, first, last } => {
                ranges.push(PortRange { protocol: protocol.to_owned(), first: first.into(), last: last.into() });
            }
        }
    }
    Ports { ranges: merge_port_ranges(ranges), names }
}
