//! Reports whether Services get cluster IPs from each ServiceCIDR, and blocks the deletion of a ServiceCIDR while any
//! allocated address depends on it alone.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ipnetwork::IpNetwork;
use xebec_model::meta::conditions::Condition;
use xebec_model::networking::service_cidr::{DEFAULT_SERVICE_CIDR, is_managed_by_allocator, ranges};

use crate::action::Outcome;
use crate::key::{Controller, Key};
use crate::network::service_lb::masters_slice;
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, NodeInfo, Transition};
use crate::time::{ClockReading, parse};

const FINALIZER: &str = "networking.k8s.io/service-cidr-finalizer";
/// The time for all masters to observe a ServiceCIDR's deletion and stop allocating from it: one second, plus one
/// because `deletionTimestamp` is truncated to seconds.
const DELETION_GRACE: Duration = Duration::from_secs(2);

const READY: Condition<'_> = Condition {
    condition_type: "Ready",
    status: "True",
    reason: "Ready",
    message: "Service IPs are allocated from this ServiceCIDR",
};
const TERMINATING: Condition<'_> = Condition {
    condition_type: "Ready",
    status: "False",
    reason: "Terminating",
    message: "Some Services have IPs that no other ServiceCIDR contains: delete these Services, or create a \
         ServiceCIDR that contains their IPs",
};

/// Requeues all ServiceCIDRs: there are few, and one may cover the addresses of another that is being deleted.
pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let affects_all = match change.object.resource {
        Resource::SERVICE_CIDRS => true,
        Resource::IP_ADDRESSES if change.after.is_none() => false,
        Resource::NODES | Resource::ENDPOINT_SLICES if changes_host_ip_in_range(state, change) => true,
        _ => return,
    };
    let affected = state.all(Resource::SERVICE_CIDRS).filter(|entry| affects_all || entry.is_deleting());
    keys.extend(affected.map(|entry| Key::new(Controller::ServiceCidr, entry.reference.clone())));
}

fn changes_host_ip_in_range(state: &ClusterState, change: &Transition<'_>) -> bool {
    let (before, after) = (change.before.map(host_addresses), change.after.map(host_addresses));
    let is_in_range = |address: &IpAddr| user_defined(state).flat_map(ranges_of).any(|range| range.contains(*address));
    before != after && before.iter().chain(&after).flatten().any(is_in_range)
}

/// Returns the addresses of a node, or those of the masters from their EndpointSlice.
fn host_addresses(entry: &Entry) -> Vec<IpAddr> {
    let of_node = entry.facts.node().into_iter().flat_map(NodeInfo::internal_ips);
    let masters = entry.object.endpoint_slice().filter(|_| entry.reference == masters_slice());
    let of_masters = masters.into_iter().flat_map(|slice| slice.endpoints().map(|master| master.address));
    of_node.chain(of_masters).filter_map(|address| address.parse().ok()).collect()
}

/// Returns the ServiceCIDRs that users have created.
fn user_defined(state: &ClusterState) -> impl Iterator<Item = &Entry> {
    state.all(Resource::SERVICE_CIDRS).filter(|entry| &*entry.reference.name != DEFAULT_SERVICE_CIDR)
}

fn ranges_of(entry: &Entry) -> Vec<IpNetwork> {
    ranges(&entry.object.to_value()).collect()
}

/// Describes the overlap if the ServiceCIDR contains pod, node or master addresses. Nodes ignore such a range.
fn overlap(state: &ClusterState, entry: &Entry) -> Option<String> {
    let cidrs = if &*entry.reference.name == DEFAULT_SERVICE_CIDR { Vec::new() } else { ranges_of(entry) };
    cidrs.into_iter().find_map(|range| {
        let overlaps = |pods: &IpNetwork| range.contains(pods.network()) || pods.contains(range.network());
        if let Some(pods) = state.settings().cluster_cidr.all().find(overlaps) {
            return Some(format!("{range} overlaps the pod CIDR {pods}"));
        }
        let all = state.nodes_in(range).chain(state.get(&masters_slice()));
        let machine = all.flat_map(host_addresses).find(|address| range.contains(*address))?;
        Some(format!("{range} contains the node or master address {machine}"))
    })
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    let Some(entry) = state.get(object) else { return Outcome::default() };
    let has_finalizer = entry.meta().finalizers.iter().any(|name| name == FINALIZER);
    let deleted = entry.meta().deletion_timestamp.as_deref().and_then(parse);
    let set_condition =
        |condition: Condition<'_>| Outcome::of(entry.with_condition(condition, now).into_iter().collect());
    match (deleted, has_finalizer) {
        (None, false) => Outcome::of(vec![entry.with_finalizer(FINALIZER)]),
        (None, true) => match overlap(state, entry) {
            Some(conflict) => {
                let message =
                    format!("{conflict}: no Service IPs are allocated from it; delete it and choose another range");
                set_condition(Condition { status: "False", reason: "Overlap", message: &message, ..READY })
            }
            None => set_condition(READY),
        },
        (Some(_), false) => Outcome::default(),
        (Some(_), true) if is_needed(state, entry) => set_condition(TERMINATING),
        (Some(deleted), true) => match now.until(deleted, DELETION_GRACE) {
            Some(remaining) => Outcome::requeue_after(remaining),
            None => Outcome::of(vec![entry.without_finalizer(FINALIZER)]),
        },
    }
}

/// Whether a Service has an address that no other ServiceCIDR contains. The default ServiceCIDR is never held, because
/// it is recreated as soon as it is removed.
fn is_needed(state: &ClusterState, deleted: &Entry) -> bool {
    let others = state.all(Resource::SERVICE_CIDRS).filter(|other| !other.is_deleting()).flat_map(ranges_of);
    let others: Vec<IpNetwork> = others.collect();
    let allocated = ranges_of(deleted).into_iter().flat_map(|range| state.addresses_in(range));
    let allocated = allocated.filter(|address| is_managed_by_allocator(address.meta()));
    let mut allocated = allocated.filter_map(|address| address.reference.name.parse::<IpAddr>().ok());
    &*deleted.reference.name != DEFAULT_SERVICE_CIDR
        && allocated.any(|address| others.iter().all(|range| !range.contains(address)))
}
