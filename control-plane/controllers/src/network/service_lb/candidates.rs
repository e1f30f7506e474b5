//! Finds the nodes that can announce a Service's pool addresses. If the current announcer is still valid, the Service's
//! other pods are not scanned: the ingress proxy has one on every node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use xebec_model::networking::family::Family;
use xebec_model::networking::service::ANNOUNCED_BY;

use super::announcers::{Announcement, choose_for_services, groups};
use super::{PortClaimant, is_local, node, nodes_with_endpoints, serving_on};
use crate::state::load_balancer::addresses;
use crate::state::{ClusterState, Entry};

/// Chooses an announcer for each Service, given its allocated addresses.
pub(super) fn choose_announcers<'a>(
    state: &'a ClusterState,
    services: &[PortClaimant<'a>],
    allocated: &[Vec<Result<IpAddr, String>>],
) -> Vec<Option<&'a str>> {
    let allocated: Vec<BTreeSet<IpAddr>> =
        allocated.iter().map(|allocated| allocated.iter().flatten().copied().collect()).collect();
    let groups = groups(&allocated);
    let is_stable = |index: usize| {
        current_announcer(&services[index]) == current_announcer(&services[groups[index]])
            && is_announcer_valid(state, &services[index], &allocated[index])
    };
    let moving: BTreeSet<usize> =
        (0..services.len()).filter(|index| !is_stable(*index)).map(|index| groups[index]).collect();
    let eligible =
        services.iter().zip(&allocated).zip(&groups).map(|((claimant, allocated), group)| match claimant.service {
            _ if allocated.is_empty() => Some(BTreeSet::new()),
            Some(service) if moving.contains(group) => nodes_with_endpoints(state, claimant.entry, &service.spec),
            _ => Some(current_announcer(claimant).into_iter().collect()),
        });
    let announcements: Vec<_> = services
        .iter()
        .zip(eligible)
        .map(|(claimant, eligible)| Announcement { announcer: current_announcer(claimant), eligible_nodes: eligible })
        .collect();
    let nodes = CandidateNodes::of(state, &announcements);
    let announcements = announcements
        .into_iter()
        .zip(&allocated)
        .map(|(announcement, allocated)| nodes.prefer_ipv6_nodes(announcement, allocated))
        .collect();
    choose_for_services(announcements, &allocated, &nodes.all)
}

/// Returns the Service's current announcer.
fn current_announcer<'a>(claimant: &PortClaimant<'a>) -> Option<&'a str> {
    claimant.entry.meta().annotations.get(ANNOUNCED_BY).map(String::as_str)
}

/// Whether the current announcer still meets all of the Service's requirements.
fn is_announcer_valid(state: &ClusterState, claimant: &PortClaimant<'_>, allocated: &BTreeSet<IpAddr>) -> bool {
    let Some(node) = current_announcer(claimant).and_then(|name| node(state, name)) else { return false };
    let has_family = addresses(node).any(|address| is_ipv6(address) || !allocated.iter().any(IpAddr::is_ipv6));
    let is_endpoint = |pod: &Entry| {
        let matches = claimant.entry.facts.pod_selector().is_some_and(|selector| selector.matches(&pod.meta().labels));
        matches && pod.reference.namespace == claimant.entry.reference.namespace && serving_on(pod).is_some()
    };
    let needs_endpoint = claimant.service.is_some_and(|service| is_local(&service.spec));
    has_family && (!needs_endpoint || state.pods_on(&node.reference.name).any(is_endpoint))
}

fn is_ipv6(address: &str) -> bool {
    Family::of_text(address) == Family::V6
}

/// The names of the eligible nodes that have a chance of being chosen.
struct CandidateNodes<'a> {
    all: BTreeSet<&'a str>,
    /// The subset that has an IPv6 address.
    with_ipv6: BTreeSet<&'a str>,
}

impl<'a> CandidateNodes<'a> {
    /// Collects the nodes named in the announcements, plus as many more as there are announcements. Ties go to the
    /// first node, so no later node can be chosen.
    fn of(state: &'a ClusterState, announcements: &[Announcement<'a>]) -> Self {
        let named = announcements
            .iter()
            .flat_map(|announcement| announcement.announcer.iter().chain(announcement.eligible_nodes.iter().flatten()));
        let first =
            Family::ALL.into_iter().flat_map(|family| state.load_balancer_nodes(family).take(announcements.len()));
        let nodes: Vec<&Entry> = named.filter_map(|name| node(state, name)).chain(first).collect();
        let names_where = |matches: fn(&str) -> bool| {
            let nodes = nodes.iter().filter(|node| addresses(node).any(matches));
            nodes.map(|node| &*node.reference.name).collect()
        };
        Self { all: names_where(|_| true), with_ipv6: names_where(is_ipv6) }
    }

    /// Restricts IPv6 addresses to nodes with IPv6, unless none is eligible: the addresses are unreachable on any other
    /// node.
    fn prefer_ipv6_nodes(&self, announcement: Announcement<'a>, allocated: &BTreeSet<IpAddr>) -> Announcement<'a> {
        let ipv6_nodes = match &announcement.eligible_nodes {
            _ if !allocated.iter().any(IpAddr::is_ipv6) => BTreeSet::new(),
            Some(eligible) => eligible & &self.with_ipv6,
            None => self.with_ipv6.clone(),
        };
        if ipv6_nodes.is_empty() {
            announcement
        } else {
            Announcement { eligible_nodes: Some(ipv6_nodes), ..announcement }
        }
    }
}
