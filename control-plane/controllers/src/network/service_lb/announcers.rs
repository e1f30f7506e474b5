//! Chooses the node that announces each pool address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The current announcer of a group of addresses, and the nodes that are eligible.
#[derive(Debug, Clone, Default)]
pub(super) struct Announcement<'a> {
    pub(super) announcer: Option<&'a str>,
    /// `None` if every node is eligible.
    pub(super) eligible_nodes: Option<BTreeSet<&'a str>>,
}

impl<'a> Announcement<'a> {
    /// Merges two announcements that must use the same node.
    fn join(&mut self, other: Announcement<'a>) {
        self.announcer = self.announcer.or(other.announcer);
        self.eligible_nodes = match (self.eligible_nodes.take(), other.eligible_nodes) {
            (Some(own), Some(other)) => Some(&own & &other),
            (own, other) => own.or(other),
        };
    }
}

/// Chooses a node for each Service, given its announcement and addresses. Services that share an address get the same
/// node.
pub(super) fn choose_for_services<'a>(
    announcements: Vec<Announcement<'a>>,
    addresses: &[BTreeSet<IpAddr>],
    nodes: &BTreeSet<&'a str>,
) -> Vec<Option<&'a str>> {
    let groups = groups(addresses);
    let mut joined: BTreeMap<usize, Announcement<'a>> = BTreeMap::new();
    for (announcement, group) in announcements.into_iter().zip(&groups) {
        match joined.get_mut(group) {
            Some(existing) => existing.join(announcement),
            None => _ = joined.insert(*group, announcement),
        }
    }
    let (names, announcements): (Vec<usize>, Vec<Announcement<'a>>) = joined.into_iter().unzip();
    let chosen: BTreeMap<usize, Option<&str>> = names.into_iter().zip(announcers(&announcements, nodes)).collect();
    groups.iter().map(|group| chosen.get(group).copied().flatten()).collect()
}

/// Returns, for each Service, the index of the first Service that it shares an address with, directly or transitively.
pub(super) fn groups(addresses: &[BTreeSet<IpAddr>]) -> Vec<usize> {
    let (mut groups, mut first): (Vec<usize>, BTreeMap<IpAddr, usize>) = Default::default();
    for (index, service_addresses) in addresses.iter().enumerate() {
        let connected: BTreeSet<usize> =
            service_addresses.iter().filter_map(|address| first.get(address)).map(|member| groups[*member]).collect();
        let group = connected.first().copied().unwrap_or(index);
        if connected.len() > 1 {
            groups.iter_mut().filter(|member| connected.contains(member)).for_each(|member| *member = group);
        }
        groups.push(group);
        service_addresses.iter().for_each(|address| _ = first.entry(*address).or_insert(index));
    }
    groups
}

/// Chooses a node for each announcement that has an eligible one. The current announcer is retained, because clients
/// notice a change; the rest go to the least loaded nodes.
fn announcers<'a>(announcements: &[Announcement<'a>], nodes: &BTreeSet<&'a str>) -> Vec<Option<&'a str>> {
    let mut loads: BTreeMap<&str, usize> = nodes.iter().map(|node| (*node, 0)).collect();
    let is_eligible = |announcement: &Announcement<'a>, node: &str| {
        announcement.eligible_nodes.as_ref().is_none_or(|eligible_nodes| eligible_nodes.contains(node))
    };
    let retained = announcements.iter().map(|announcement| {
        announcement.announcer.filter(|node| nodes.contains(node) && is_eligible(announcement, node))
    });
    let retained: Vec<Option<&str>> = retained.collect();
    for node in retained.iter().flatten() {
        *loads.entry(*node).or_default() += 1;
    }
    let chosen = announcements.iter().zip(retained).map(|(announcement, retained)| {
        let least_loaded = || {
            let eligible = loads.iter().filter(|(node, _)| is_eligible(announcement, node));
            let node = *eligible.min_by_key(|(_, load)| **load)?.0;
            *loads.entry(node).or_default() += 1;
            Some(node)
        };
        retained.or_else(least_loaded)
    });
    chosen.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(now: &[(&str, Option<&[&str]>)], nodes: &[&str], expect: &[&str]) {
        let announcements = now.iter().map(|(announcer, eligible_nodes)| Announcement {
            announcer: Some(*announcer).filter(|announcer| !announcer.is_empty()),
            eligible_nodes: eligible_nodes.map(|eligible_nodes| eligible_nodes.iter().copied().collect()),
        });
        let chosen = announcers(&announcements.collect::<Vec<_>>(), &nodes.iter().copied().collect());
        assert_eq!(chosen.iter().map(|node| node.unwrap_or_default()).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn addresses_spread_over_the_nodes() {
        check(&[("", None), ("", None), ("", None)], &["n1", "n2"], &["n1", "n2", "n1"]);
    }

    #[test]
    fn only_addresses_of_a_lost_node_move() {
        let before = [("n1", None), ("n2", None), ("n3", None), ("n1", None)];
        check(&before, &["n2", "n3", "n4"], &["n4", "n2", "n3", "n2"]);
        check(&[("n2", None), ("n2", None)], &["n1", "n2"], &["n2", "n2"]);
        check(&[("n1", None)], &[], &[""]);
    }

    #[test]
    fn services_sharing_an_address_get_the_same_announcer() {
        let check = |addresses: &[&[u8]],
                     announcer: &[&'static str],
                     eligible_nodes: &[Option<&[&'static str]>],
                     expect: &[&str]| {
            let address = |last: &u8| IpAddr::from([192, 0, 2, *last]);
            let addresses: Vec<BTreeSet<IpAddr>> =
                addresses.iter().map(|service_addresses| service_addresses.iter().map(address).collect()).collect();
            let announcement = |(announcer, eligible_nodes): (&&'static str, &Option<&[&'static str]>)| Announcement {
                announcer: Some(*announcer).filter(|announcer| !announcer.is_empty()),
                eligible_nodes: eligible_nodes.map(|eligible_nodes| eligible_nodes.iter().copied().collect()),
            };
            let announcements = announcer.iter().zip(eligible_nodes).map(announcement).collect();
            let chosen = choose_for_services(announcements, &addresses, &BTreeSet::from(["n1", "n2", "n3"]));
            assert_eq!(chosen.iter().map(|node| node.unwrap_or_default()).collect::<Vec<_>>(), expect);
        };
        check(&[&[1], &[2], &[1]], &["", "", "n2"], &[None, None, None], &["n2", "n1", "n2"]);
        let (first, other): (&[&str], &[&str]) = (&["n1", "n3"], &["n2", "n3"]);
        check(&[&[1], &[1], &[]], &["", "", ""], &[Some(first), Some(other), Some(&[])], &["n3", "n3", ""]);
        check(&[&[1], &[2], &[1, 2]], &["", "n2", ""], &[None, None, None], &["n2", "n2", "n2"]);
    }

    #[test]
    fn local_traffic_policy_announces_only_from_nodes_with_endpoints() {
        check(
            &[("n1", Some(&["n2", "n3"])), ("n3", Some(&["n3"])), ("", Some(&[]))],
            &["n1", "n2", "n3"],
            &["n2", "n3", ""],
        );
    }
}
