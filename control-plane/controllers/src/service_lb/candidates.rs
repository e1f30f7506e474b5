//! Which nodes can answer for a Service's addresses of the pool. A Service whose node can go on is not asked for its other pods: the
//! proxy's has one on each node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use xebec_api::family::Family;
use xebec_api::service::ANNOUNCED_BY;

use super::announcers::{Announcement, groups, of_services};
use super::{Claimant, addresses, is_local, node, serving, serving_on};
use crate::world::{Entry, World};

/// One node for each Service, which has been given these addresses.
pub(super) fn choose_announcers<'a>(
    world: &'a World,
    services: &[Claimant<'a>],
    given: &[Vec<Result<IpAddr, String>>],
) -> Vec<Option<&'a str>> {
    let given: Vec<BTreeSet<IpAddr>> = given.iter().map(|given| given.iter().flatten().copied().collect()).collect();
    let groups = groups(&given);
    let stays = |at: usize| by(&services[at]) == by(&services[groups[at]]) && goes_on(world, &services[at], &given[at]);
    let moving: BTreeSet<usize> = (0..services.len()).filter(|at| !stays(*at)).map(|at| groups[at]).collect();
    let only = services.iter().zip(&given).zip(&groups).map(|((one, given), group)| match one.service {
        _ if given.is_empty() => Some(BTreeSet::new()),
        Some(service) if moving.contains(group) => serving(world, one.entry, &service.spec),
        _ => Some(by(one).into_iter().collect()),
    });
    let posts: Vec<_> = services.iter().zip(only).map(|(one, only)| Announcement { by: by(one), only }).collect();
    let nodes = Nodes::of(world, &posts);
    let posts = posts.into_iter().zip(&given).map(|(post, given)| nodes.narrow(post, given)).collect();
    of_services(posts, &given, &nodes.all)
}

/// The node that answers for it now.
fn by<'a>(one: &Claimant<'a>) -> Option<&'a str> {
    one.entry.meta().annotations.get(ANNOUNCED_BY).map(String::as_str)
}

/// Whether that node can do all that is asked of it.
fn goes_on(world: &World, one: &Claimant<'_>, given: &BTreeSet<IpAddr>) -> bool {
    let Some(node) = by(one).and_then(|name| node(world, name)) else { return false };
    let is_able = addresses(node).any(|address| is_ipv6(address) || !given.iter().any(IpAddr::is_ipv6));
    let is_endpoint = |pod: &Entry| {
        let is_meant = one.entry.facts.chooser().is_some_and(|selector| selector.matches(&pod.meta().labels));
        is_meant && pod.reference.namespace == one.entry.reference.namespace && serving_on(pod).is_some()
    };
    let needs_endpoint = one.service.is_some_and(|service| is_local(&service.spec));
    is_able && (!needs_endpoint || world.pods_on(&node.reference.name).any(is_endpoint))
}

fn is_ipv6(address: &str) -> bool {
    Family::of_text(address) == Family::V6
}

/// The nodes that can answer for addresses, by name, as far as they have a chance to.
struct Nodes<'a> {
    all: BTreeSet<&'a str>,
    /// Those of them that have an address of IPv6.
    of_ipv6: BTreeSet<&'a str>,
}

impl<'a> Nodes<'a> {
    /// Those that the posts name, and as many more as there are posts: of nodes that answer for equally few the first is chosen, so no
    /// later one can be.
    fn of(world: &'a World, posts: &[Announcement<'a>]) -> Self {
        let named = posts.iter().flat_map(|post| post.by.iter().chain(post.only.iter().flatten()));
        let first = Family::ALL.into_iter().flat_map(|family| world.balancing_nodes(family).take(posts.len()));
        let nodes: Vec<&Entry> = named.filter_map(|name| node(world, name)).chain(first).collect();
        let with = |is_meant: fn(&str) -> bool| {
            let nodes = nodes.iter().filter(|node| addresses(node).any(is_meant));
            nodes.map(|node| &*node.reference.name).collect()
        };
        Self { all: with(|_| true), of_ipv6: with(is_ipv6) }
    }

    /// A node without IPv6 answers for addresses of IPv6 only where no other could: nobody reaches them there.
    fn narrow(&self, post: Announcement<'a>, given: &BTreeSet<IpAddr>) -> Announcement<'a> {
        let able = match &post.only {
            _ if !given.iter().any(IpAddr::is_ipv6) => BTreeSet::new(),
            Some(only) => only & &self.of_ipv6,
            None => self.of_ipv6.clone(),
        };
        if able.is_empty() { post } else { Announcement { only: Some(able), ..post } }
    }
}
