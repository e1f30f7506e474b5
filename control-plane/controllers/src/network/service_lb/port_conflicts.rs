//! Resolves conflicts between Services that request the same port on the nodes. A Service that loses one port frees its
//! other ports, so its result depends only on the Services that it conflicts with, directly or transitively.

use std::collections::{BTreeMap, BTreeSet};

use super::{PortClaimant, age_key, claimant, has_pool, services};
use crate::network::proxy;
use crate::resource::ObjectRef;
use crate::state::load_balancer::{Port, may_be_load_balancer, ports};
use crate::state::{ClusterState, Entry, Transition};

/// Returns the node ports that the ingress proxy requests but a Service owns, each with its owner.
pub(crate) fn proxy_conflicts(state: &ClusterState) -> Vec<(Port, &ObjectRef)> {
    let Some(proxy) = proxy(state).filter(|_| !has_pool(state)) else { return Vec::new() };
    let proxy_claimant =
        assign_ports(conflict_group(state, proxy.ports)).into_iter().find(|member| member.service.is_none());
    proxy_claimant.map(|proxy| proxy.conflicts).unwrap_or_default()
}

/// Returns the node ports that a Service requests but another owns. With an address pool there are no conflicts.
pub(crate) fn service_conflicts<'a>(state: &'a ClusterState, service: &ObjectRef) -> Vec<(Port, &'a ObjectRef)> {
    let claimants = if has_pool(state) { Vec::new() } else { resolve_group(state, service) };
    claimants
        .into_iter()
        .find(|member| member.entry.reference == *service)
        .map(|found| found.conflicts)
        .unwrap_or_default()
}

/// Returns the objects that may gain or lose a node port because a Service changed. The proxy is represented by its
/// DaemonSet.
pub(crate) fn affected_claimants<'a>(
    state: &'a ClusterState,
    change: &Transition<'_>,
) -> impl Iterator<Item = &'a Entry> {
    let ports = ports_of(change);
    let group = if ports.is_empty() || has_pool(state) { Vec::new() } else { conflict_group(state, ports) };
    group.into_iter().map(|member| member.entry)
}

/// Whether the ingress proxy may gain or lose a port because a Service changed.
pub(crate) fn affects_proxy(state: &ClusterState, change: &Transition<'_>) -> bool {
    affected_claimants(state, change).any(|entry| entry.reference == proxy::daemon_set_reference())
}

/// Returns the Services to reconcile after a Service changed.
pub(super) fn affected_services(state: &ClusterState, change: &Transition<'_>) -> BTreeSet<ObjectRef> {
    let mut affected_services = BTreeSet::from([change.object.clone()]);
    // Reconciling one Service covers its whole conflict group. If the change splits a group, each part needs a key.
    let mut seen = BTreeSet::new();
    for port in ports_of(change) {
        if seen.contains(&port) {
            continue;
        }
        let group = conflict_group(state, vec![port]);
        affected_services
            .extend(group.iter().find(|member| member.service.is_some()).map(|member| member.entry.reference.clone()));
        seen.extend(group.into_iter().flat_map(|member| member.ports));
    }
    affected_services
}

/// Returns all claimants, oldest first, with their conflicts resolved.
pub(super) fn resolve_all(state: &ClusterState) -> Vec<PortClaimant<'_>> {
    assign_ports(services(state).filter(competes).chain(proxy(state)).collect())
}

/// Like [`resolve_all`], but only for the conflict group of one Service.
pub(super) fn resolve_group<'a>(state: &'a ClusterState, service: &ObjectRef) -> Vec<PortClaimant<'a>> {
    let service_claimant =
        state.get(service).filter(|entry| may_be_load_balancer(entry)).and_then(claimant).filter(competes);
    match service_claimant {
        Some(service_claimant) if !service_claimant.ports.is_empty() => {
            assign_ports(conflict_group(state, service_claimant.ports))
        }
        service_claimant => service_claimant.into_iter().collect(),
    }
}

fn proxy(state: &ClusterState) -> Option<PortClaimant<'_>> {
    proxy::daemon_set(state).map(|entry| PortClaimant {
        entry,
        service: None,
        ports: proxy::host_ports(entry),
        conflicts: Vec::new(),
    })
}

/// The proxy's own Service does not compete: without a pool it is about to be deleted.
fn competes(member: &PortClaimant<'_>) -> bool {
    !proxy::is_managed_service(member.entry)
}

/// Returns the Service's ports before and after the change.
fn ports_of(change: &Transition<'_>) -> Vec<Port> {
    let services =
        change.sides().filter(|entry| may_be_load_balancer(entry)).filter_map(|entry| entry.object.service());
    services.flat_map(|info| ports(&info.spec)).collect()
}

/// Returns the Services that request a port.
fn claimants_of<'a>(state: &'a ClusterState, port: &Port) -> impl Iterator<Item = PortClaimant<'a>> + use<'a> {
    state
        .load_balancers_on_port(port)
        .filter_map(claimant)
        .filter(|member| competes(member) && !member.ports.is_empty())
}

/// Returns the claimants of these ports, and transitively those of their other ports.
fn conflict_group(state: &ClusterState, mut to_visit: Vec<Port>) -> Vec<PortClaimant<'_>> {
    let (mut found, mut seen, mut proxy) = (BTreeMap::new(), BTreeSet::new(), proxy(state));
    while let Some(port) = to_visit.pop() {
        if !seen.insert(port.clone()) {
            continue;
        }
        for member in claimants_of(state, &port).chain(proxy.take_if(|proxy| proxy.ports.contains(&port))) {
            found.entry(&member.entry.reference).or_insert_with(|| {
                to_visit.extend(member.ports.iter().cloned());
                member
            });
        }
    }
    found.into_values().collect()
}

/// Assigns each port to its oldest claimant.
fn assign_ports(mut claimants: Vec<PortClaimant<'_>>) -> Vec<PortClaimant<'_>> {
    claimants.sort_by_cached_key(age_key);
    let mut taken: BTreeMap<Port, &ObjectRef> = BTreeMap::new();
    for member in &mut claimants {
        member.conflicts = member.ports.iter().filter_map(|port| Some((port.clone(), *taken.get(port)?))).collect();
        // A Service gets all of its ports or none.
        if member.service.is_none() || member.conflicts.is_empty() {
            let owner = &member.entry.reference;
            let is_free = |port: &&Port| member.conflicts.iter().all(|(conflict, _)| conflict != *port);
            taken.extend(member.ports.iter().filter(is_free).map(|port| (port.clone(), owner)));
        }
    }
    claimants
}
