//! Allocates pod CIDRs to nodes: for each IP family, the lowest free subnet of the cluster CIDR. When a cluster gains a
//! second family, its nodes get a second pod CIDR.
//!
//! One key covers all nodes, so that two reconciles never allocate from the same snapshot of the state.

use std::collections::BTreeSet;

use ipnetwork::IpNetwork;
use serde_json::json;
use xebec_model::networking::family::Cidrs;

use crate::action::{Action, EventType, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

/// Maximum number of nodes per reconcile; the next batch follows immediately.
const BATCH: usize = 500;

type Ranges<'a> = Box<dyn Iterator<Item = IpNetwork> + 'a>;

/// The unallocated pod CIDRs.
struct FreeRanges<'a> {
    /// The primary family, which all nodes have.
    first: Ranges<'a>,
    /// IPv6 in a dual-stack cluster.
    second: Ranges<'a>,
}

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let cluster = state.settings().cluster_cidr;
    let needs_cidr = |node: &Entry| node.facts.node().is_some_and(|info| needs_another_cidr(&cluster, &info.pod_cidrs));
    // A node that has just received its CIDRs may be the last of a batch, so it triggers the next one.
    if change.object.resource == Resource::NODES && (change.after.is_none() || change.sides().any(needs_cidr)) {
        keys.insert(Key::new(Controller::NodeIpam, ObjectRef::cluster(Resource::NODES, "")));
    }
}

pub(crate) fn reconcile(state: &ClusterState) -> Outcome {
    let cluster = state.settings().cluster_cidr;
    let mut free = FreeRanges::of(state);
    let mut actions = Vec::new();
    let nodes = state.nodes_without_range().filter_map(|entry| Some((entry, &entry.facts.node()?.pod_cidrs)));
    for (node, assigned) in nodes.take(BATCH) {
        let ranges = allocate(assigned, &mut free);
        actions.extend((ranges.len() > assigned.len()).then(|| assign(node, &ranges)));
        actions.extend(needs_another_cidr(&cluster, &ranges).then(|| exhausted_event(node, &ranges)));
    }
    Outcome::of(actions)
}

/// Whether a node with these CIDRs needs another.
fn needs_another_cidr(cluster: &Cidrs, assigned: &[IpNetwork]) -> bool {
    assigned.is_empty() || cluster.v6.is_some() && assigned.iter().all(IpNetwork::is_ipv4)
}

/// Returns the node's CIDRs plus any newly allocated ones, IPv4 first if the cluster has it.
fn allocate(assigned: &[IpNetwork], free: &mut FreeRanges<'_>) -> Vec<IpNetwork> {
    let mut ranges = assigned.to_vec();
    if ranges.is_empty() {
        ranges.extend(free.first.next());
    }
    if !ranges.is_empty() && ranges.iter().all(IpNetwork::is_ipv4) {
        ranges.extend(free.second.next());
    }
    ranges
}

fn assign(node: &Entry, ranges: &[IpNetwork]) -> Action {
    let patch = json!({"spec": {"podCIDR": ranges.first(), "podCIDRs": ranges}});
    // No precondition on the version, because a joining node is updated often. A concurrent allocation by another
    // leader is safe: assigned CIDRs are immutable.
    Action::Patch { target: node.uid_target(), status: false, patch }
}

fn exhausted_event(node: &Entry, assigned: &[IpNetwork]) -> Action {
    let cidr_kind = if assigned.is_empty() { "pod CIDR" } else { "IPv6 pod CIDR" };
    let message = format!("Node {} has no {cidr_kind}: the cluster CIDR is exhausted", node.reference.name);
    Action::Emit(node.event("node-ipam-controller", EventType::Warning, "CIDRNotAvailable", message))
}

impl<'a> FreeRanges<'a> {
    fn of(state: &'a ClusterState) -> Self {
        let mut cluster_cidrs = state.settings().cluster_cidr.all();
        let [first, second] = [cluster_cidrs.next(), cluster_cidrs.next()]
            .map(|cluster| -> Ranges<'a> { Box::new(cluster.into_iter().flat_map(|range| state.free_ranges(range))) });
        FreeRanges { first, second }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use xebec_model::Object;

    use super::*;
    use crate::state::{ObjectChange, Settings};
    use crate::time::ClockReading;

    /// Allocates CIDRs, in order, for nodes that already have these, and returns each node's result.
    fn allocate_all(cluster: &str, nodes: &[&[&str]]) -> Vec<String> {
        let nodes: Vec<Vec<IpNetwork>> =
            nodes.iter().map(|assigned| assigned.iter().map(|text| text.parse().unwrap()).collect()).collect();
        let cluster_cidr = cluster.parse().unwrap();
        let mut state = ClusterState::with_catalogue(
            Settings { cluster_cidr, node_monitor_grace: Duration::ZERO, serving_ca: String::new() },
            Box::new(xebec_kinds::Catalogue::default()),
        );
        for (name, assigned) in nodes.iter().enumerate() {
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name.to_string()}, "spec": {"podCIDRs": assigned}});
            let (object, current) =
                (ObjectRef::cluster(Resource::NODES, &name.to_string()), Object::from_value(node).ok());
            state.apply(
                ObjectChange { object, current, revision: 1 },
                ClockReading { wall: jiff::Timestamp::UNIX_EPOCH, uptime: Duration::ZERO },
            );
        }
        let mut free = FreeRanges::of(&state);
        let texts = |ranges: Vec<IpNetwork>| ranges.iter().map(IpNetwork::to_string).collect::<Vec<_>>().join(" ");
        nodes.iter().map(|assigned| texts(allocate(assigned, &mut free))).collect()
    }

    #[test]
    fn nodes_get_the_lowest_free_cidr_of_each_family() {
        assert_eq!(
            allocate_all("10.42.0.0/16", &[&[], &["10.42.0.0/24"], &[]]),
            ["10.42.1.0/24", "10.42.0.0/24", "10.42.2.0/24"]
        );
        assert_eq!(
            allocate_all("10.42.0.0/16,fd00:42::/56", &[&["10.42.0.0/24"], &[], &["10.42.5.0/24", "fd00:42::/64"]]),
            ["10.42.0.0/24 fd00:42:0:1::/64", "10.42.1.0/24 fd00:42:0:2::/64", "10.42.5.0/24 fd00:42::/64"]
        );
        assert_eq!(
            allocate_all("fd00:42::/56", &[&[], &["fd00:42::/64"], &[]]),
            ["fd00:42:0:1::/64", "fd00:42::/64", "fd00:42:0:2::/64"]
        );
    }

    #[test]
    fn exhausted_family_leaves_nodes_without_a_cidr() {
        assert_eq!(allocate_all("10.42.0.0/24,fd00:42::/56", &[&[], &[]]), ["10.42.0.0/24 fd00:42::/64", ""]);
        assert_eq!(
            allocate_all("10.42.0.0/23,fd00:42::/64", &[&[], &[]]),
            ["10.42.0.0/24 fd00:42::/64", "10.42.1.0/24"]
        );
        let cluster: Cidrs = "10.42.0.0/16,fd00:42::/56".parse().unwrap();
        let assigned: IpNetwork = "10.42.0.0/24".parse().unwrap();
        assert!(
            needs_another_cidr(&cluster, &[assigned])
                && !needs_another_cidr(&"10.42.0.0/16".parse().unwrap(), &[assigned])
        );
    }
}
