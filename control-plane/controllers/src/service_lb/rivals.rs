//! Who gets a port of the nodes that several ask for. A Service that loses one port leaves its others free, so what one gets depends on
//! its rivals, and on theirs; on nobody else.

use std::collections::{BTreeMap, BTreeSet};

use super::{Claimant, Port, age, claimant, has_pool, may_be_balanced, ports, services};
use crate::ingress::{daemon, service as proxy_service};
use crate::resource::ObjectRef;
use crate::world::{Entry, Transition, World};

/// The ports of the nodes that the proxy for Ingresses asks for and somebody else has.
pub(crate) fn lost_by_proxy(world: &World) -> Vec<(Port, &ObjectRef)> {
    let Some(proxy) = proxy(world).filter(|_| !has_pool(world)) else { return Vec::new() };
    let own = share(around(world, proxy.ports)).into_iter().find(|one| one.service.is_none());
    own.map(|proxy| proxy.lost).unwrap_or_default()
}

/// The same for a Service. Where Services have addresses of the pool, nobody loses any.
pub(crate) fn lost_by<'a>(world: &'a World, service: &ObjectRef) -> Vec<(Port, &'a ObjectRef)> {
    let claimants = if has_pool(world) { Vec::new() } else { of(world, service) };
    claimants.into_iter().find(|one| one.entry.reference == *service).map(|own| own.lost).unwrap_or_default()
}

/// Those who may get or lose a port of the nodes because a Service has changed. The proxy is known by its DaemonSet.
pub(crate) fn rivals_of<'a>(world: &'a World, change: &Transition<'_>) -> impl Iterator<Item = &'a Entry> {
    let ports = ports_of(change);
    let rivals = if ports.is_empty() || has_pool(world) { Vec::new() } else { around(world, ports) };
    rivals.into_iter().map(|one| one.entry)
}

/// Whether the proxy is one of them.
pub(crate) fn concerns_proxy(world: &World, change: &Transition<'_>) -> bool {
    rivals_of(world, change).any(|rival| rival.reference == daemon::reference())
}

/// The Services that are to be looked at when one has changed.
pub(super) fn concerned(world: &World, change: &Transition<'_>) -> BTreeSet<ObjectRef> {
    let mut concerned = BTreeSet::from([change.object.clone()]);
    // A look at one takes in its rivals. Those that are parted by the change need one each.
    let mut seen = BTreeSet::new();
    for port in ports_of(change) {
        if seen.contains(&port) {
            continue;
        }
        let rivals = around(world, vec![port]);
        concerned.extend(rivals.iter().find(|one| one.service.is_some()).map(|one| one.entry.reference.clone()));
        seen.extend(rivals.into_iter().flat_map(|one| one.ports));
    }
    concerned
}

/// All who ask for ports, the oldest first, and what each has to do without.
pub(super) fn all(world: &World) -> Vec<Claimant<'_>> {
    share(services(world).filter(competes).chain(proxy(world)).collect())
}

/// The same for one Service and its rivals.
pub(super) fn of<'a>(world: &'a World, service: &ObjectRef) -> Vec<Claimant<'a>> {
    let own = world.get(service).filter(|entry| may_be_balanced(entry)).and_then(claimant).filter(competes);
    match own {
        Some(own) if !own.ports.is_empty() => share(around(world, own.ports)),
        own => own.into_iter().collect(),
    }
}

fn proxy(world: &World) -> Option<Claimant<'_>> {
    daemon::present(world).map(|entry| Claimant { entry, service: None, ports: daemon::ports(entry), lost: Vec::new() })
}

/// Without a pool the proxy's Service is about to go.
fn competes(one: &Claimant<'_>) -> bool {
    !proxy_service::is_ours(one.entry)
}

/// Before and after.
fn ports_of(change: &Transition<'_>) -> Vec<Port> {
    let services = change.sides().filter(|entry| may_be_balanced(entry)).filter_map(|entry| entry.object.service());
    services.flat_map(|facts| ports(&facts.spec)).collect()
}

/// The Services that ask for a port.
fn at<'a>(world: &'a World, port: &Port) -> impl Iterator<Item = Claimant<'a>> + use<'a> {
    world.balanced_at(port).filter_map(claimant).filter(|one| competes(one) && !one.ports.is_empty())
}

/// Who asks for one of these ports, or for another one of theirs, and so on.
fn around(world: &World, mut open: Vec<Port>) -> Vec<Claimant<'_>> {
    let (mut found, mut seen, mut proxy) = (BTreeMap::new(), BTreeSet::new(), proxy(world));
    while let Some(port) = open.pop() {
        if !seen.insert(port.clone()) {
            continue;
        }
        for one in at(world, &port).chain(proxy.take_if(|proxy| proxy.ports.contains(&port))) {
            found.entry(&one.entry.reference).or_insert_with(|| {
                open.extend(one.ports.iter().cloned());
                one
            });
        }
    }
    found.into_values().collect()
}

/// Gives each port to the oldest.
fn share(mut all: Vec<Claimant<'_>>) -> Vec<Claimant<'_>> {
    all.sort_by_cached_key(age);
    let mut taken: BTreeMap<Port, &ObjectRef> = BTreeMap::new();
    for one in &mut all {
        one.lost = one.ports.iter().filter_map(|port| Some((port.clone(), *taken.get(port)?))).collect();
        // A Service has all of its ports or none.
        if one.service.is_none() || one.lost.is_empty() {
            let owner = &one.entry.reference;
            let is_free = |port: &&Port| one.lost.iter().all(|(lost, _)| lost != *port);
            taken.extend(one.ports.iter().filter(is_free).map(|port| (port.clone(), owner)));
        }
    }
    all
}
