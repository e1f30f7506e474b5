//! Says of each ServiceCIDR whether Services get addresses from it, and keeps one that is deleted until nobody has an address that only it
//! has.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ipnetwork::IpNetwork;
use xebec_api::conditions::Condition;
use xebec_api::service_cidr::{OWN, is_shown, ranges};

use crate::action::Outcome;
use crate::controller::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::service_lb::masters_slice;
use crate::time::{Moment, parse};
use crate::world::{Entry, NodeFacts, Transition, World};

const FINALIZER: &str = "networking.k8s.io/service-cidr-finalizer";
/// Until all masters have heard that a ServiceCIDR is deleted, and give no address of it any more: a second, and what its time of deletion
/// lacks, which has whole seconds.
const HEARD: Duration = Duration::from_secs(2);

const READY: Condition<'_> =
    Condition { condition_type: "Ready", status: "True", reason: "Ready", message: "Services get addresses from it" };
const TERMINATING: Condition<'_> = Condition {
    condition_type: "Ready",
    status: "False",
    reason: "Terminating",
    message: "Services have addresses that no other ServiceCIDR has: delete them, or make another that has their addresses",
};

/// There are few, and one may have what another gives up.
pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let concerns_all = match change.object.resource {
        Resource::SERVICE_CIDRS => true,
        Resource::IP_ADDRESSES if change.after.is_none() => false,
        Resource::NODES | Resource::ENDPOINT_SLICES if moves_machine_in_range(world, change) => true,
        _ => return,
    };
    let concerned = world.all(Resource::SERVICE_CIDRS).filter(|entry| concerns_all || entry.is_deleting());
    keys.extend(concerned.map(|entry| Key::new(Controller::ServiceCidr, entry.reference.clone())));
}

fn moves_machine_in_range(world: &World, change: &Transition<'_>) -> bool {
    let (before, after) = (change.before.map(machines), change.after.map(machines));
    let is_in_range = |address: &IpAddr| added(world).flat_map(ranges_of).any(|range| range.contains(*address));
    before != after && before.iter().chain(&after).flatten().any(is_in_range)
}

/// The addresses of a node, or of the masters in their slice.
fn machines(entry: &Entry) -> Vec<IpAddr> {
    let of_node = entry.facts.node().into_iter().flat_map(NodeFacts::internal_ips);
    let masters = entry.object.endpoint_slice().filter(|_| entry.reference == masters_slice());
    let of_masters = masters.into_iter().flat_map(|slice| slice.endpoints().map(|master| master.address));
    of_node.chain(of_masters).filter_map(|address| address.parse().ok()).collect()
}

/// Those that people have made.
fn added(world: &World) -> impl Iterator<Item = &Entry> {
    world.all(Resource::SERVICE_CIDRS).filter(|entry| &*entry.reference.name != OWN)
}

fn ranges_of(entry: &Entry) -> Vec<IpNetwork> {
    ranges(&entry.object.to_value()).collect()
}

/// Whose addresses are in it, if they are a pod's or a machine's: nodes pass over such a range.
fn overlap(world: &World, entry: &Entry) -> Option<String> {
    let own = if &*entry.reference.name == OWN { Vec::new() } else { ranges_of(entry) };
    own.into_iter().find_map(|range| {
        let meets = |pods: &IpNetwork| range.contains(pods.network()) || pods.contains(range.network());
        if let Some(pods) = world.settings().cluster_cidr.all().find(meets) {
            return Some(format!("{range} overlaps the range of pods, {pods}"));
        }
        let all = world.nodes_in(range).chain(world.get(&masters_slice()));
        let machine = all.flat_map(machines).find(|address| range.contains(*address))?;
        Some(format!("{range} has the address of a node or master, {machine}"))
    })
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    let Some(entry) = world.get(object) else { return Outcome::default() };
    let is_held = entry.meta().finalizers.iter().any(|name| name == FINALIZER);
    let deleted = entry.meta().deletion_timestamp.as_deref().and_then(parse);
    let tell = |condition: Condition<'_>| Outcome::of(entry.with_condition(condition, now).into_iter().collect());
    match (deleted, is_held) {
        (None, false) => Outcome::of(vec![entry.with_finalizer(FINALIZER)]),
        (None, true) => match overlap(world, entry) {
            Some(why) => {
                let message = format!("{why}: no Service gets an address from it; delete it, and choose another range");
                tell(Condition { status: "False", reason: "Overlap", message: &message, ..READY })
            }
            None => tell(READY),
        },
        (Some(_), false) => Outcome::default(),
        (Some(_), true) if is_needed(world, entry) => tell(TERMINATING),
        (Some(deleted), true) => match now.until(deleted, HEARD) {
            Some(left) => Outcome::again_in(left),
            None => Outcome::of(vec![entry.without_finalizer(FINALIZER)]),
        },
    }
}

/// Whether a Service has an address that is in no other ServiceCIDR. The cluster's own is made again as soon as it is gone.
fn is_needed(world: &World, going: &Entry) -> bool {
    let others = world.all(Resource::SERVICE_CIDRS).filter(|other| !other.is_deleting()).flat_map(ranges_of);
    let others: Vec<IpNetwork> = others.collect();
    let given = ranges_of(going).into_iter().flat_map(|range| world.addresses_in(range));
    let given = given.filter(|address| is_shown(address.meta()));
    let mut given = given.filter_map(|address| address.reference.name.parse::<IpAddr>().ok());
    &*going.reference.name != OWN && given.any(|address| others.iter().all(|range| !range.contains(address)))
}
