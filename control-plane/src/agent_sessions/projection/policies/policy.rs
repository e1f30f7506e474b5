//! The parsed form shared by NetworkPolicy and ClusterNetworkPolicy.

use std::net::IpAddr;

use k8s_openapi::api::networking::v1::{IPBlock, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as metav1;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use xebec_model::{LabelSelector, StringMap};
use xebec_proto::v1::{AddressRange, NamedPort, PolicyAction, PortRange};

use super::super::ranges::{Block, ranges};

pub(super) type Labels = StringMap;

#[derive(Debug, PartialEq)]
pub(super) struct Policy {
    /// `None` for a NetworkPolicy.
    pub(super) rank: Option<Rank>,
    /// The pods that the policy applies to.
    pub(super) subject: PodPeer,
    /// `None` if the policy does not restrict ingress.
    pub(super) ingress: Option<Vec<ParsedRule>>,
    /// `None` if the policy does not restrict egress.
    pub(super) egress: Option<Vec<ParsedRule>>,
}

/// The evaluation order of a ClusterNetworkPolicy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Rank {
    /// In the Baseline tier, which is evaluated after NetworkPolicies.
    pub(super) baseline: bool,
    pub(super) priority: u32,
}

#[derive(Debug, PartialEq)]
pub(super) struct ParsedRule {
    pub(super) action: PolicyAction,
    /// `None` matches any peer.
    pub(super) peers: Option<Peers>,
    /// `None` matches any protocol and port.
    pub(super) ports: Option<Ports>,
}

#[derive(Debug, PartialEq)]
pub(super) struct Peers {
    pub(super) pods: Vec<PodPeer>,
    /// Selects nodes, whose addresses are then peers.
    pub(super) nodes: Vec<LabelSelector>,
    pub(super) ranges: Vec<AddressRange>,
}

#[derive(Debug, PartialEq)]
pub(super) struct PodPeer {
    /// `None` means the policy's own namespace.
    pub(super) namespaces: Option<LabelSelector>,
    pub(super) pods: LabelSelector,
}

#[derive(Debug, PartialEq)]
pub(super) struct Ports {
    pub(super) ranges: Vec<PortRange>,
    pub(super) names: Vec<NamedPort>,
}

impl PodPeer {
    /// Whether this peer, in a policy of namespace `policy_namespace`, selects pods with these labels in the given
    /// namespace.
    pub(super) fn selects(
        &self,
        policy_namespace: &str,
        (namespace, namespace_labels): (&str, &Labels),
        labels: &Labels,
    ) -> bool {
        let namespace_matches = self
            .namespaces
            .as_ref()
            .map_or(namespace == policy_namespace, |selector| selector.matches(namespace_labels));
        namespace_matches && self.pods.matches(labels)
    }
}

impl Peers {
    /// Whether any of the pod peers selects such a pod.
    pub(super) fn select(&self, policy_namespace: &str, namespace: (&str, &Labels), labels: &Labels) -> bool {
        self.pods.iter().any(|peer| peer.selects(policy_namespace, namespace, labels))
    }

    /// Whether one of the IP blocks contains the address.
    pub(super) fn contains_address(&self, address: IpAddr) -> bool {
        let has = |range: &AddressRange| {
            let [first, last] = [&range.first, &range.last].map(|text| text.parse::<IpAddr>());
            first.is_ok_and(|first| first <= address) && last.is_ok_and(|last| address <= last)
        };
        self.ranges.iter().any(has)
    }
}

impl Policy {
    pub(super) fn read(spec: &NetworkPolicySpec) -> Policy {
        let types = spec.policy_types.as_deref().unwrap_or_default();
        let has = |entry: &str| types.iter().any(|listed| listed == entry);
        let ingress = || {
            let rules = spec.ingress.iter().flatten();
            rules.map(|entry| rule(entry.from.as_deref(), entry.ports.as_deref())).collect()
        };
        let egress = || {
            let rules = spec.egress.iter().flatten();
            rules.map(|entry| rule(entry.to.as_deref(), entry.ports.as_deref())).collect()
        };
        let has_egress_rules = spec.egress.iter().flatten().next().is_some();
        Policy {
            rank: None,
            subject: PodPeer {
                namespaces: None,
                pods: spec.pod_selector.as_ref().map_or_else(LabelSelector::everything, selector),
            },
            ingress: (types.is_empty() || has("Ingress")).then(ingress),
            egress: (has("Egress") || (types.is_empty() && has_egress_rules)).then(egress),
        }
    }
}

fn rule(peers: Option<&[NetworkPolicyPeer]>, ports: Option<&[NetworkPolicyPort]>) -> ParsedRule {
    ParsedRule {
        action: PolicyAction::Accept,
        peers: peers.filter(|peers| !peers.is_empty()).map(read_peers),
        ports: ports.filter(|ports| !ports.is_empty()).map(read_ports),
    }
}

/// An invalid selector matches nothing. API validation rejects those anyway.
fn selector(selector: &metav1::LabelSelector) -> LabelSelector {
    LabelSelector::from_typed(selector).unwrap_or_else(|_| LabelSelector::nothing())
}

fn read_peers(peers: &[NetworkPolicyPeer]) -> Peers {
    let pods = peers.iter().filter(|peer| peer.ip_block.is_none()).map(|peer| PodPeer {
        namespaces: peer.namespace_selector.as_ref().map(selector),
        pods: peer.pod_selector.as_ref().map_or_else(LabelSelector::everything, selector),
    });
    let blocks: Vec<Block> = peers.iter().filter_map(|peer| block(peer.ip_block.as_ref()?)).collect();
    Peers { pods: pods.collect(), nodes: Vec::new(), ranges: ranges(&blocks) }
}

/// Returns `None` for an invalid block. API validation rejects those anyway.
fn block(block: &IPBlock) -> Option<Block> {
    let except = block.except.iter().flatten().filter_map(|text| text.parse().ok());
    Some(Block { cidr: block.cidr.parse().ok()?, except: except.collect() })
}

fn read_ports(ports: &[NetworkPolicyPort]) -> Ports {
    let (mut ranges, mut names) = (Vec::new(), Vec::new());
    for port in ports {
        let protocol = port.protocol.clone().unwrap_or_else(|| "TCP".to_owned());
        let number = |port: i32| u32::try_from(port).unwrap_or_default();
        match &port.port {
            Some(IntOrString::String(name)) => names.push(NamedPort { name: name.clone(), protocol, port: 0 }),
            Some(IntOrString::Int(first)) => {
                let last = number(port.end_port.unwrap_or(*first));
                ranges.push(PortRange { protocol, first: number(*first), last });
            }
            None => ranges.push(PortRange { protocol, first: 0, last: u16::MAX.into() }),
        }
    }
    Ports { ranges: merge_port_ranges(ranges), names }
}

/// Merges overlapping and adjacent port ranges.
pub(super) fn merge_port_ranges(mut ranges: Vec<PortRange>) -> Vec<PortRange> {
    ranges.sort_by(|a, b| (&a.protocol, a.first, a.last).cmp(&(&b.protocol, b.first, b.last)));
    let mut merged: Vec<PortRange> = Vec::new();
    for range in ranges {
        match merged.last_mut() {
            Some(before) if before.protocol == range.protocol && range.first <= before.last + 1 => {
                before.last = before.last.max(range.last);
            }
            _ => merged.push(range),
        }
    }
    merged
}
