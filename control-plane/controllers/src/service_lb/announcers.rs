//! Which node answers for each address of the pool.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Addresses that belong together, by the node that answers for them now and those that may.
#[derive(Debug, Clone, Default)]
pub(super) struct Announcement<'a> {
    pub(super) by: Option<&'a str>,
    /// Absent: every node may.
    pub(super) only: Option<BTreeSet<&'a str>>,
}

impl<'a> Announcement<'a> {
    /// One node is to answer for both.
    fn join(&mut self, other: Announcement<'a>) {
        self.by = self.by.or(other.by);
        self.only = match (self.only.take(), other.only) {
            (Some(one), Some(other)) => Some(&one & &other),
            (one, other) => one.or(other),
        };
    }
}

/// One of the nodes for each Service, which have these posts and addresses. Those that share an address have the same node.
pub(super) fn of_services<'a>(
    posts: Vec<Announcement<'a>>,
    addresses: &[BTreeSet<IpAddr>],
    nodes: &BTreeSet<&'a str>,
) -> Vec<Option<&'a str>> {
    let groups = groups(addresses);
    let mut joined: BTreeMap<usize, Announcement<'a>> = BTreeMap::new();
    for (post, group) in posts.into_iter().zip(&groups) {
        match joined.get_mut(group) {
            Some(present) => present.join(post),
            None => _ = joined.insert(*group, post),
        }
    }
    let (names, posts): (Vec<usize>, Vec<Announcement<'a>>) = joined.into_iter().unzip();
    let chosen: BTreeMap<usize, Option<&str>> = names.into_iter().zip(announcers(&posts, nodes)).collect();
    groups.iter().map(|group| chosen.get(group).copied().flatten()).collect()
}

/// For each Service the place of the first with which it has an address in common, be it by way of others.
pub(super) fn groups(addresses: &[BTreeSet<IpAddr>]) -> Vec<usize> {
    let (mut groups, mut first): (Vec<usize>, BTreeMap<IpAddr, usize>) = Default::default();
    for (place, own) in addresses.iter().enumerate() {
        let met: BTreeSet<usize> =
            own.iter().filter_map(|address| first.get(address)).map(|one| groups[*one]).collect();
        let group = met.first().copied().unwrap_or(place);
        if met.len() > 1 {
            groups.iter_mut().filter(|one| met.contains(one)).for_each(|one| *one = group);
        }
        groups.push(group);
        own.iter().for_each(|address| _ = first.entry(*address).or_insert(place));
    }
    groups
}

/// One of the nodes for each post, where any may answer. Who does goes on, for clients notice a change; the others go to the nodes that
/// answer for the fewest.
fn announcers<'a>(posts: &[Announcement<'a>], nodes: &BTreeSet<&'a str>) -> Vec<Option<&'a str>> {
    let mut loads: BTreeMap<&str, usize> = nodes.iter().map(|node| (*node, 0)).collect();
    let may = |post: &Announcement<'a>, node: &str| post.only.as_ref().is_none_or(|only| only.contains(node));
    let kept = posts.iter().map(|post| post.by.filter(|node| nodes.contains(node) && may(post, node)));
    let kept: Vec<Option<&str>> = kept.collect();
    for node in kept.iter().flatten() {
        *loads.entry(*node).or_default() += 1;
    }
    let chosen = posts.iter().zip(kept).map(|(post, kept)| {
        let fewest = || {
            let eligible = loads.iter().filter(|(node, _)| may(post, node));
            let node = *eligible.min_by_key(|(_, load)| **load)?.0;
            *loads.entry(node).or_default() += 1;
            Some(node)
        };
        kept.or_else(fewest)
    });
    chosen.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(now: &[(&str, Option<&[&str]>)], nodes: &[&str], expect: &[&str]) {
        let posts = now.iter().map(|(by, only)| Announcement {
            by: Some(*by).filter(|by| !by.is_empty()),
            only: only.map(|only| only.iter().copied().collect()),
        });
        let chosen = announcers(&posts.collect::<Vec<_>>(), &nodes.iter().copied().collect());
        assert_eq!(chosen.iter().map(|node| node.unwrap_or_default()).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn addresses_spread_over_the_nodes() {
        check(&[("", None), ("", None), ("", None)], &["n1", "n2"], &["n1", "n2", "n1"]);
    }

    #[test]
    fn a_lost_nodes_addresses_go_to_others_and_theirs_stay() {
        let before = [("n1", None), ("n2", None), ("n3", None), ("n1", None)];
        check(&before, &["n2", "n3", "n4"], &["n4", "n2", "n3", "n2"]);
        check(&[("n2", None), ("n2", None)], &["n1", "n2"], &["n2", "n2"]);
        check(&[("n1", None)], &[], &[""]);
    }

    #[test]
    fn for_an_address_that_services_share_one_node_answers() {
        let check = |addresses: &[&[u8]], by: &[&'static str], only: &[Option<&[&'static str]>], expect: &[&str]| {
            let address = |last: &u8| IpAddr::from([192, 0, 2, *last]);
            let addresses: Vec<BTreeSet<IpAddr>> =
                addresses.iter().map(|own| own.iter().map(address).collect()).collect();
            let post = |(by, only): (&&'static str, &Option<&[&'static str]>)| Announcement {
                by: Some(*by).filter(|by| !by.is_empty()),
                only: only.map(|only| only.iter().copied().collect()),
            };
            let posts = by.iter().zip(only).map(post).collect();
            let chosen = of_services(posts, &addresses, &BTreeSet::from(["n1", "n2", "n3"]));
            assert_eq!(chosen.iter().map(|node| node.unwrap_or_default()).collect::<Vec<_>>(), expect);
        };
        check(&[&[1], &[2], &[1]], &["", "", "n2"], &[None, None, None], &["n2", "n1", "n2"]);
        let (one, other): (&[&str], &[&str]) = (&["n1", "n3"], &["n2", "n3"]);
        check(&[&[1], &[1], &[]], &["", "", ""], &[Some(one), Some(other), Some(&[])], &["n3", "n3", ""]);
        check(&[&[1], &[2], &[1, 2]], &["", "n2", ""], &[None, None, None], &["n2", "n2", "n2"]);
    }

    #[test]
    fn where_traffic_stays_on_its_node_only_nodes_with_endpoints_answer() {
        check(
            &[("n1", Some(&["n2", "n3"])), ("n3", Some(&["n3"])), ("", Some(&[]))],
            &["n1", "n2", "n3"],
            &["n2", "n3", ""],
        );
    }
}
