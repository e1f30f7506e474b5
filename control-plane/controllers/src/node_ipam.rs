//! Gives each node its ranges of pod addresses: of each family the lowest of the cluster's that no node has. A cluster that gets a second
//! family has its nodes get a second range.
//!
//! One key serves all nodes, so that two of them are never given ranges from the same look at the world.

use std::collections::BTreeSet;

use ipnetwork::IpNetwork;
use serde_json::json;
use xebec_api::family::Cidrs;

use crate::action::{Action, EventType, Outcome};
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, Transition, World};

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
    let mut free = FreeRanges::of(world);
    let mut actions = Vec::new();
    let nodes = world.nodes_without_range().filter_map(|entry| Some((entry, &entry.facts.node()?.pod_cidrs)));
    for (node, has) in nodes.take(BATCH) {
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
    fn of(world: &'a World) -> Self {
        let mut all = world.settings().cluster_cidr.all();
        let [first, second] = [all.next(), all.next()]
            .map(|cluster| -> Ranges<'a> { Box::new(cluster.into_iter().flat_map(|range| world.free_ranges(range))) });
        FreeRanges { first, second }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use xebec_api::Object;

    use super::*;
    use crate::time::Moment;
    use crate::world::{ObjectChange, Settings};

    /// What nodes that have these ranges get, one after the other.
    fn given(cluster: &str, nodes: &[&[&str]]) -> Vec<String> {
        let nodes: Vec<Vec<IpNetwork>> =
            nodes.iter().map(|has| has.iter().map(|text| text.parse().unwrap()).collect()).collect();
        let cluster_cidr = cluster.parse().unwrap();
        let mut world =
            World::new(Settings { cluster_cidr, node_monitor_grace: Duration::ZERO, serving_ca: String::new() });
        for (name, has) in nodes.iter().enumerate() {
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name.to_string()}, "spec": {"podCIDRs": has}});
            let (object, current) =
                (ObjectRef::cluster(Resource::NODES, &name.to_string()), Object::from_value(node).ok());
            world.apply(
                ObjectChange { object, current, revision: 1 },
                Moment { wall: jiff::Timestamp::UNIX_EPOCH, uptime: Duration::ZERO },
            );
        }
        let mut free = FreeRanges::of(&world);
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
