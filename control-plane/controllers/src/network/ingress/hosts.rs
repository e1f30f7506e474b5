//! Maintains the ConfigMap `kube-system/xebec-hosts`: which namespace claimed each host first ([`xebec_gateway::hosts`] has
//! the rule), and the cluster's address ranges, by which the proxy recognises backends in other namespaces. Each of the
//! two has its own reconcile key.
//!
//! The record is maintained whether or not ownership is enforced, so that it is correct when an operator enables
//! enforcement.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use xebec_gateway::hosts::{
    self, CLUSTER_RANGES, Claimant, ClaimantKind, Claims, NAMESPACE, OWNERS_CONFIG_MAP, OwnerRecord, Owners,
};
use xebec_model::networking::service_cidr;
use xebec_model::settings::security_settings::{self, Protection};

use super::{is_config_map, is_enforced};
use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::network::{gateway_lookup, proxy};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

/// Maximum size of the record; a ConfigMap holds 1 MiB. Ownership of hosts that do not fit is decided by the age of
/// their objects.
const MAX_BYTES: usize = 896 * 1024;
/// Maximum size per namespace: about 1,500 hosts.
const MAX_BYTES_PER_NAMESPACE: usize = 64 * 1024;

fn reference() -> ObjectRef {
    ObjectRef::new(Resource::CONFIG_MAPS, NAMESPACE, OWNERS_CONFIG_MAP)
}

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let is_record = is_config_map(change.object, OWNERS_CONFIG_MAP);
    let affects_owners = match change.object.resource {
        Resource::INGRESSES => {
            let [before, after] = [change.before, change.after].map(|side| Some(&side?.facts.ingress()?.hosts));
            (before != after || sharing_changed(change)) && change.sides().any(has_hostnames)
        }
        resource if resource == Resource::GATEWAYS || resource.route_kind().is_some() => {
            (change.spec_changed() || sharing_changed(change)) && change.sides().any(has_hostnames)
        }
        // Labels decide which routes a listener allows.
        Resource::NAMESPACES => {
            change.before.map(gateway_lookup::labels) != change.after.map(gateway_lookup::labels)
                && gateway_lookup::routes_in(state, &change.object.name).any(has_hostnames)
        }
        _ => is_record && change.before.map(data).unwrap_or_default() != change.after.map(data).unwrap_or_default(),
    };
    if affects_owners {
        keys.insert(Key::new(Controller::IngressHosts, reference()));
    }
    if is_record || proxy::spec_changed(change) || change.object.resource == Resource::SERVICE_CIDRS {
        keys.insert(Key::new(Controller::IngressHosts, ObjectRef::cluster(Resource::SERVICE_CIDRS, "")));
    }
}

fn sharing_changed(change: &Transition<'_>) -> bool {
    let [before, after] = [change.before, change.after].map(|side| side?.meta().annotations.get(hosts::SHARE_WITH));
    before != after
}

fn has_hostnames(entry: &Entry) -> bool {
    let info = &entry.facts;
    info.ingress().is_some_and(|ingress| !ingress.hosts.is_empty())
        || info.route().is_some_and(|route| !route.spec.hostnames.is_empty())
        || info.gateway().is_some_and(|gateway| gateway.listeners.iter().any(|entry| !entry.hostname.is_empty()))
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let patch = if object.resource == Resource::SERVICE_CIDRS { ranges_patch(state) } else { owners_patch(state) };
    Outcome::of(patch.map(|patch| write(state, patch)).into_iter().collect())
}

fn write(state: &ClusterState, mut patch: Value) -> Action {
    if let Some(current) = state.get(&reference()) {
        return Action::Patch { target: current.exact_target(), status: false, patch };
    }
    patch["apiVersion"] = json!("v1");
    patch["kind"] = json!("ConfigMap");
    patch["metadata"]["name"] = json!(OWNERS_CONFIG_MAP);
    patch["metadata"]["namespace"] = json!(NAMESPACE);
    Action::Create { resource: Resource::CONFIG_MAPS, namespace: NAMESPACE.to_owned(), object: patch }
}

fn ranges_patch(state: &ClusterState) -> Option<Value> {
    proxy::daemon_set(state)?;
    let mut ranges: BTreeSet<String> = state.settings().cluster_cidr.all().map(|range| range.to_string()).collect();
    for entry in state.all(Resource::SERVICE_CIDRS) {
        ranges.extend(service_cidr::ranges(&entry.object.to_value()).map(|range| range.to_string()));
    }
    let desired = Vec::from_iter(ranges).join(",");
    let current = state.get(&reference()).and_then(|map| map.meta().annotations.get(CLUSTER_RANGES));
    (current != Some(&desired)).then(|| json!({"metadata": {"annotations": {CLUSTER_RANGES: desired}}}))
}

fn owners_patch(state: &ClusterState) -> Option<Value> {
    let current = record(state);
    let desired = bounded(&owners(state, &current), &current);
    let released = current.keys().filter(|key| !desired.contains_key(*key)).map(|key| (key.clone(), Value::Null));
    let granted = desired.iter().filter(|(key, namespace)| current.get(*key) != Some(*namespace));
    let data: Map<String, Value> = released.chain(granted.map(|(key, owner)| (key.clone(), json!(owner)))).collect();
    (!data.is_empty()).then(|| json!({"data": data}))
}

fn record(state: &ClusterState) -> OwnerRecord {
    state.get(&reference()).map(data).unwrap_or_default()
}

fn data(map: &Entry) -> OwnerRecord {
    let data = map.object.to_value().get_mut("data").map(Value::take);
    data.and_then(|data| serde_json::from_value(data).ok()).unwrap_or_default()
}

/// The record, or an empty one where ownership is not enforced.
pub(crate) fn enforced_record(state: &ClusterState) -> OwnerRecord {
    if is_enforced(state, Protection::IngressHosts) { record(state) } else { OwnerRecord::new() }
}

/// Whether [`enforced_record`] depends on this object.
pub(crate) fn affects_enforced_record(object: &ObjectRef) -> bool {
    is_config_map(object, OWNERS_CONFIG_MAP) || is_config_map(object, security_settings::NAME)
}

fn owners(state: &ClusterState, record: &OwnerRecord) -> Owners {
    let claimant = |kind, entry: &Entry| Claimant::new(kind, entry.meta());
    let ingresses = state.all(Resource::INGRESSES);
    let ingresses: Vec<_> =
        ingresses.filter_map(|entry| Some((claimant(ClaimantKind::Ingress, entry), entry.facts.ingress()?))).collect();
    let gateways = state.all(Resource::GATEWAYS).filter(|entry| !entry.is_deleting());
    let gateways: Vec<_> =
        gateways.filter_map(|entry| Some((claimant(ClaimantKind::Gateway, entry), entry.facts.gateway()?))).collect();
    let routes = gateway_lookup::routes(state).filter_map(|entry| Some((entry, entry.facts.route()?)));
    let routes: Vec<_> =
        routes.map(|(entry, info)| (claimant(ClaimantKind::Route(info.kind), entry), &info.spec)).collect();
    let mut claims = Claims::default();
    ingresses.iter().for_each(|(claimant, info)| claims.add_ingress(claimant, &info.hosts));
    claims.add_gateways(
        &Vec::from_iter(gateways.iter().map(|(claimant, spec)| (claimant, *spec))),
        &Vec::from_iter(routes.iter().map(|(claimant, spec)| (claimant, *spec))),
        &|namespace| state.get(&ObjectRef::cluster(Resource::NAMESPACES, namespace)).map(gateway_lookup::labels),
    );
    claims.resolve(record).0
}

/// Returns as many owners as fit the size limits, preferring those that are already recorded.
fn bounded(owners: &Owners, current: &OwnerRecord) -> OwnerRecord {
    let mut entries: Vec<(String, &str)> =
        owners.iter().map(|(host, namespace)| (hosts::record_key(host), namespace)).collect();
    entries.sort_by_cached_key(|(key, _)| !current.contains_key(key));
    let (mut record, mut total, mut bytes_by_namespace) = (OwnerRecord::new(), 0, BTreeMap::<&str, usize>::new());
    for (key, namespace) in entries {
        // The key is stored a second time in `managedFields`.
        let (bytes, used) = (2 * key.len() + namespace.len(), bytes_by_namespace.entry(namespace).or_default());
        if total + bytes <= MAX_BYTES && *used + bytes <= MAX_BYTES_PER_NAMESPACE {
            total += bytes;
            *used += bytes;
            record.insert(key, namespace.to_owned());
        }
    }
    record
}
