//! Gives each node its ranges of pod addresses: of each family the lowest of the cluster's that no node has. A cluster that gets a second
//! family has its nodes get a second range.
//!
//! One key serves all nodes, so that two of them are never given ranges from the same look at the world.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use serde_json::json;
use xebec_api::family::Cidrs;

use crate::action::{Action, EventType, Outcome};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, Transition, World};

/// 254 pods a node.
const NODE_PREFIX_V4: u8 = 24;
/// What one link has in IPv6.
const NODE_PREFIX_V6: u8 = 64;
/// Nodes served in one look; the next follows at once.
const BATCH: usize = 500;

type Ranges<'a> = Box<dyn Iterator<Item = IpNetwork> + 'a>;

/// The ranges that no node has.
struct FreeRanges<'a> {
    /// Of the family that all nodes have.
    first: Ranges<'a>,
    /// Of IPv6 beside IPv4.
    second: Ranges<'a>,
}

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let cluster = world.settings().cluster_cidr;
    let waits = |node: &Entry| node.facts.node().is_some_and(|facts| lacks(&cluster, &facts.pod_cidrs));
    // One that has got its ranges may be the last of a batch.
    if change.object.resource == Resource::NODES && (change.after.is_none() || change.sides().any(waits)) {
        keys.insert(Key::new(Controller::NodeIpam, ObjectRef::cluster(Resource::NODES, "")));
    }
}

pub(crate) fn reconcile(world: &World) -> Outcome {
    let cluster = world.settings().cluster_cidr;
    let nodes = || world.all(Resource::NODES).filter_map(|entry| Some((entry, &entry.facts.node()?.pod_cidrs)));
    let taken: BTreeSet<IpAddr> = nodes().flat_map(|(_, has)| has.iter()).map(IpNetwork::network).collect();
    let mut free = FreeRanges::of(&cluster, &taken);
    let mut actions = Vec::new();
    for (node, has) in nodes().filter(|(_, has)| lacks(&cluster, has)).take(BATCH) {
        let ranges = complete(has, &mut free);
        actions.extend((ranges.len() > has.len()).then(|| give(node, &ranges)));
        actions.extend(lacks(&cluster, &ranges).then(|| exhausted(node, &ranges)));
    }
    Outcome::of(actions)
}

/// Whether a node with these ranges is to get another one.
fn lacks(cluster: &Cidrs, has: &[IpNetwork]) -> bool {
    has.is_empty() || cluster.v6.is_some() && has.iter().all(IpNetwork::is_ipv4)
}

/// What a node has, and what it gets beside that: IPv4 first, where the cluster has it.
fn complete(has: &[IpNetwork], free: &mut FreeRanges<'_>) -> Vec<IpNetwork> {
    let mut ranges = has.to_vec();
    if ranges.is_empty() {
        ranges.extend(free.first.next());
    }
    if !ranges.is_empty() && ranges.iter().all(IpNetwork::is_ipv4) {
        ranges.extend(free.second.next());
    }
    ranges
}

fn give(node: &Entry, ranges: &[IpNetwork]) -> Action {
    let patch = json!({"spec": {"podCIDR": ranges.first(), "podCIDRs": ranges}});
    // A node that joins says more and more of itself. What another leader gives at the same time is safe: ranges that are there stay.
    Action::Patch { target: node.anyhow(), status: false, patch }
}

fn exhausted(node: &Entry, has: &[IpNetwork]) -> Action {
    let what = if has.is_empty() { "pod address range" } else { "pod address range of IPv6" };
    let message = format!("Node {} has no {what}: the cluster's are all given", node.reference.name);
    Action::Emit(node.event("node-ipam-controller", EventType::Warning, "CIDRNotAvailable", message))
}

impl<'a> FreeRanges<'a> {
    fn of(cluster: &Cidrs, taken: &'a BTreeSet<IpAddr>) -> Self {
        let mut all = cluster.all();
        let [first, second] = [all.next(), all.next()].map(|cluster| -> Ranges<'a> {
            let all = cluster.into_iter().flat_map(ranges);
            Box::new(all.filter(move |range| !taken.contains(&range.network())))
        });
        FreeRanges { first, second }
    }
}

/// The cluster's ranges, lowest first.
fn ranges(cluster: IpNetwork) -> Ranges<'static> {
    match cluster {
        IpNetwork::V4(cluster) => {
            let first = u32::from(cluster.network());
            let count = 1_u32.checked_shl(u32::from(NODE_PREFIX_V4.saturating_sub(cluster.prefix())));
            let count = if cluster.prefix() > NODE_PREFIX_V4 { 0 } else { count.unwrap_or(u32::MAX) };
            Box::new((0..count).filter_map(move |n| {
                let address = first.checked_add(n << (32 - NODE_PREFIX_V4))?;
                Ipv4Network::new(address.into(), NODE_PREFIX_V4).ok().map(IpNetwork::V4)
            }))
        }
        IpNetwork::V6(cluster) => {
            let first = u128::from(cluster.network());
            let count = 1_u64.checked_shl(u32::from(NODE_PREFIX_V6.saturating_sub(cluster.prefix())));
            let count = if cluster.prefix() > NODE_PREFIX_V6 { 0 } else { count.unwrap_or(u64::MAX) };
            Box::new((0..count).filter_map(move |n| {
                let address = first.checked_add(u128::from(n) << (128 - NODE_PREFIX_V6))?;
                Ipv6Network::new(address.into(), NODE_PREFIX_V6).ok().map(IpNetwork::V6)
            }))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What nodes that have these ranges get, one after the other.
    fn given(cluster: &str, nodes: &[&[&str]]) -> Vec<String> {
        let nodes: Vec<Vec<IpNetwork>> =
            nodes.iter().map(|has| has.iter().map(|text| text.parse().unwrap()).collect()).collect();
        let taken = nodes.iter().flatten().map(IpNetwork::network).collect();
        let mut free = FreeRanges::of(&cluster.parse().unwrap(), &taken);
        let texts = |ranges: Vec<IpNetwork>| ranges.iter().map(IpNetwork::to_string).collect::<Vec<_>>().join(" ");
        nodes.iter().map(|has| texts(complete(has, &mut free))).collect()
    }

    #[test]
    fn nodes_get_the_lowest_ranges_of_each_family() {
        assert_eq!(
            given("10.42.0.0/16", &[&[], &["10.42.0.0/24"], &[]]),
            ["10.42.1.0/24", "10.42.0.0/24", "10.42.2.0/24"]
        );
        assert_eq!(
            given("10.42.0.0/16,fd00:42::/56", &[&["10.42.0.0/24"], &[], &["10.42.5.0/24", "fd00:42::/64"]]),
            ["10.42.0.0/24 fd00:42:0:1::/64", "10.42.1.0/24 fd00:42:0:2::/64", "10.42.5.0/24 fd00:42::/64"]
        );
        assert_eq!(
            given("fd00:42::/56", &[&[], &["fd00:42::/64"], &[]]),
            ["fd00:42:0:1::/64", "fd00:42::/64", "fd00:42:0:2::/64"]
        );
    }

    #[test]
    fn a_family_that_is_all_given_leaves_nodes_without() {
        assert_eq!(given("10.42.0.0/24,fd00:42::/56", &[&[], &[]]), ["10.42.0.0/24 fd00:42::/64", ""]);
        assert_eq!(given("10.42.0.0/23,fd00:42::/64", &[&[], &[]]), ["10.42.0.0/24 fd00:42::/64", "10.42.1.0/24"]);
        let cluster: Cidrs = "10.42.0.0/16,fd00:42::/56".parse().unwrap();
        let has: IpNetwork = "10.42.0.0/24".parse().unwrap();
        assert!(lacks(&cluster, &[has]) && !lacks(&"10.42.0.0/16".parse().unwrap(), &[has]));
    }
}
