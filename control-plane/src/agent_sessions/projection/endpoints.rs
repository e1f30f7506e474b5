//! The endpoints of one Service, merged across its EndpointSlices.
//!
//! Endpoints are reference-counted, so the cost of a change depends on the size of the slice, not of the Service.
//! Terminating endpoints that are still serving are a fallback, and are sent to nodes only when a node might have no
//! ready endpoint.

use std::collections::{BTreeMap, BTreeSet};

use xebec_model::networking::endpoint_slice::EndpointInfo;
use xebec_proto::v1::{Endpoint, EndpointHint, EndpointName, EndpointsChange, PortEndpoints};

use super::counts::Counts;

/// Name and protocol, which match the ports of a Service to those of its slices.
pub(super) type PortKey = (String, String);
/// An endpoint's address and port.
pub(super) type Address = (String, u32);
/// An endpoint's address and host name, which may be empty.
pub(super) type Hostname = (String, String);
/// A topology hint: an endpoint's address, and the zone or node whose clients should use it.
pub(super) type Hint = (String, String, String);

/// The endpoints of one slice, with their host names and topology hints.
#[derive(Default)]
pub(super) struct SliceEndpoints {
    pub(super) ports: BTreeMap<PortKey, BTreeSet<Address>>,
    /// Like `ports`, for terminating endpoints that are still serving.
    pub(super) terminating: BTreeMap<PortKey, BTreeSet<Address>>,
    pub(super) names: BTreeSet<Hostname>,
    pub(super) hints: BTreeSet<Hint>,
}

/// An empty slice.
pub(super) static EMPTY_SLICE: SliceEndpoints = SliceEndpoints {
    ports: BTreeMap::new(),
    terminating: BTreeMap::new(),
    names: BTreeSet::new(),
    hints: BTreeSet::new(),
};
static NO_ADDRESSES: BTreeSet<Address> = BTreeSet::new();

#[derive(Default)]
pub(super) struct Endpoints {
    /// Counts the slices that contain each endpoint.
    ports: BTreeMap<PortKey, Counts<Address>>,
    terminating: BTreeMap<PortKey, Counts<Address>>,
    names: Counts<Hostname>,
    hints: Counts<Hint>,
}

impl Endpoints {
    pub(super) fn is_empty(&self) -> bool {
        self.ports.is_empty() && self.terminating.is_empty() && self.names.is_empty() && self.hints.is_empty()
    }

    /// Returns the sorted ready endpoints of a port, and the terminating ones that nodes need.
    pub(super) fn for_port(&self, port: &PortKey, is_local: bool) -> [Vec<Endpoint>; 2] {
        let ready = self.ports.get(port).into_iter().flat_map(Counts::keys).map(endpoint);
        [ready.collect(), self.fallback_endpoints(port, is_local).iter().map(endpoint).collect()]
    }

    /// Returns the terminating endpoints if a node may have no ready one: there are none at all, or nodes route only to
    /// local endpoints.
    fn fallback_endpoints(&self, port: &PortKey, is_local: bool) -> BTreeSet<Address> {
        let terminating = self.terminating.get(port).filter(|_| is_local || !self.ports.contains_key(port));
        terminating.into_iter().flat_map(Counts::keys).cloned().collect()
    }

    /// Returns all host names, sorted.
    pub(super) fn names(&self) -> impl Iterator<Item = EndpointName> {
        self.names.keys().map(endpoint_name)
    }

    /// Returns all topology hints, sorted.
    pub(super) fn hints(&self) -> impl Iterator<Item = EndpointHint> {
        self.hints.keys().map(endpoint_hint)
    }

    /// Processes a changed slice. Returns the endpoints that it added to and removed from the Service.
    pub(super) fn replace(
        &mut self,
        before: &SliceEndpoints,
        after: &SliceEndpoints,
        is_local: bool,
    ) -> EndpointsChange {
        let keys =
            [&before.ports, &before.terminating, &after.ports, &after.terminating].into_iter().flat_map(BTreeMap::keys);
        let ports: BTreeSet<PortKey> = keys.cloned().collect();
        let change = |port: PortKey| self.replace_port(port, [before, after], is_local);
        let ports = ports.into_iter().filter_map(change).collect();
        let (added, removed) = self.names.replace(&before.names, &after.names);
        let [names_added, names_removed] = [added, removed].map(|all| all.into_iter().map(endpoint_name).collect());
        let (added, removed) = self.hints.replace(&before.hints, &after.hints);
        let [hints_added, hints_removed] = [added, removed].map(|all| all.into_iter().map(endpoint_hint).collect());
        EndpointsChange { service: None, ports, names_added, names_removed, hints_added, hints_removed }
    }

    fn replace_port(&mut self, port: PortKey, versions: [&SliceEndpoints; 2], is_local: bool) -> Option<PortEndpoints> {
        let before = self.fallback_endpoints(&port, is_local);
        let (added, removed) = count(&mut self.ports, &port, versions.map(|part| &part.ports));
        count(&mut self.terminating, &port, versions.map(|part| &part.terminating));
        let after = self.fallback_endpoints(&port, is_local);
        if added.is_empty() && removed.is_empty() && before == after {
            return None;
        }
        let [added, removed] = [added, removed].map(|all| all.into_iter().map(endpoint).collect());
        let [leaving_added, leaving_removed] =
            [(&after, &before), (&before, &after)].map(|(left, right)| left.difference(right).map(endpoint).collect());
        let (name, protocol) = port;
        Some(PortEndpoints { name, protocol, added, removed, leaving_added, leaving_removed })
    }
}

/// Returns an endpoint's topology hints, one per zone or node.
pub(super) fn hints(endpoint: &EndpointInfo<'_>) -> impl Iterator<Item = Hint> {
    let address = endpoint.address.to_owned();
    let zones = endpoint.zones.split_whitespace().map(|zone| (zone, ""));
    let all = zones.chain(endpoint.nodes.split_whitespace().map(|node| ("", node)));
    all.map(move |(zone, node)| (address.clone(), zone.to_owned(), node.to_owned()))
}

fn endpoint_hint((address, zone, node): &Hint) -> EndpointHint {
    EndpointHint { address: address.clone(), zone: zone.clone(), node: node.clone() }
}

/// Updates the counts of one port from a slice's old and new endpoints. Returns the endpoints that are new in the
/// Service, and those no longer in it.
fn count<'a>(
    all: &mut BTreeMap<PortKey, Counts<Address>>,
    port: &PortKey,
    versions: [&'a BTreeMap<PortKey, BTreeSet<Address>>; 2],
) -> (Vec<&'a Address>, Vec<&'a Address>) {
    let [before, after] = versions.map(|part| part.get(port).unwrap_or(&NO_ADDRESSES));
    let known = all.entry(port.clone()).or_default();
    let changed = known.replace(before, after);
    if known.is_empty() {
        all.remove(port);
    }
    changed
}

fn endpoint((address, port): &Address) -> Endpoint {
    Endpoint { address: address.clone(), port: *port }
}

fn endpoint_name((address, hostname): &Hostname) -> EndpointName {
    EndpointName { address: address.clone(), hostname: hostname.clone() }
}
