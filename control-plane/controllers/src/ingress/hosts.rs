//! Keeps the ConfigMap `kube-system/xebec-hosts`: which namespace claimed each host first ([`xebec_api::hosts`] has the rule), and the
//! cluster's address ranges, by which the proxy recognises backends in other namespaces. Each of the two has one key.
//!
//! The record is kept whether or not ownership is enforced, so that it is right when an operator switches that on.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use xebec_api::hosts::{self, CLUSTER_RANGES, Claimant, ClaimantKind, Claims, NAMESPACE, Owners, RECORD, Record};
use xebec_api::security_settings::{self, Protection};
use xebec_api::service_cidr;

use super::{daemon, is_config_map, is_enforced};
use crate::action::{Action, Outcome};
use crate::controller::{Controller, Key};
use crate::gateway;
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, Transition, World};

/// Bytes of the record; a ConfigMap holds 1 MiB. Hosts beyond it are decided by the age of their objects.
const MAX_BYTES: usize = 896 * 1024;
/// The share of one namespace: about 1,500 hosts.
const MAX_BYTES_PER_NAMESPACE: usize = 64 * 1024;

fn reference() -> ObjectRef {
    ObjectRef::new(Resource::CONFIG_MAPS, NAMESPACE, RECORD)
}

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let is_record = is_config_map(change.object, RECORD);
    let concerns_owners = match change.object.resource {
        Resource::INGRESSES => {
            let [before, after] = [change.before, change.after].map(|side| Some(&side?.facts.ingress()?.hosts));
            (before != after || shares_differently(change)) && change.sides().any(names_hosts)
        }
        of if of == Resource::GATEWAYS || of.route_kind().is_some() => {
            (gateway::asks_otherwise(change) || shares_differently(change)) && change.sides().any(names_hosts)
        }
        // Labels decide which routes a listener allows.
        Resource::NAMESPACES => {
            change.before.map(gateway::labels) != change.after.map(gateway::labels)
                && gateway::routes_in(world, &change.object.name).any(names_hosts)
        }
        _ => is_record && change.before.map(data).unwrap_or_default() != change.after.map(data).unwrap_or_default(),
    };
    if concerns_owners {
        keys.insert(Key::new(Controller::IngressHosts, reference()));
    }
    if is_record || daemon::differs(change) || change.object.resource == Resource::SERVICE_CIDRS {
        keys.insert(Key::new(Controller::IngressHosts, ObjectRef::cluster(Resource::SERVICE_CIDRS, "")));
    }
}

fn shares_differently(change: &Transition<'_>) -> bool {
    let [before, after] = [change.before, change.after].map(|side| side?.meta().annotations.get(hosts::SHARE_WITH));
    before != after
}

fn names_hosts(entry: &Entry) -> bool {
    let facts = &entry.facts;
    facts.ingress().is_some_and(|ingress| !ingress.hosts.is_empty())
        || facts.route().is_some_and(|route| !route.spec.hostnames.is_empty())
        || facts.gateway().is_some_and(|gateway| gateway.listeners.iter().any(|one| !one.hostname.is_empty()))
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef) -> Outcome {
    let patch = if object.resource == Resource::SERVICE_CIDRS { ranges_patch(world) } else { owners_patch(world) };
    Outcome::of(patch.map(|patch| write(world, patch)).into_iter().collect())
}

fn write(world: &World, mut patch: Value) -> Action {
    if let Some(present) = world.get(&reference()) {
        return Action::Patch { target: present.exactly(), status: false, patch };
    }
    patch["apiVersion"] = json!("v1");
    patch["kind"] = json!("ConfigMap");
    patch["metadata"]["name"] = json!(RECORD);
    patch["metadata"]["namespace"] = json!(NAMESPACE);
    Action::Create { resource: Resource::CONFIG_MAPS, namespace: NAMESPACE.to_owned(), object: patch }
}

fn ranges_patch(world: &World) -> Option<Value> {
    daemon::present(world)?;
    let mut ranges: BTreeSet<String> = world.settings().cluster_cidr.all().map(|range| range.to_string()).collect();
    for entry in world.all(Resource::SERVICE_CIDRS) {
        ranges.extend(service_cidr::ranges(&entry.object.to_value()).map(|range| range.to_string()));
    }
    let wanted = Vec::from_iter(ranges).join(",");
    let present = world.get(&reference()).and_then(|map| map.meta().annotations.get(CLUSTER_RANGES));
    (present != Some(&wanted)).then(|| json!({"metadata": {"annotations": {CLUSTER_RANGES: wanted}}}))
}

fn owners_patch(world: &World) -> Option<Value> {
    let present = record(world);
    let wanted = bounded(&owners(world, &present), &present);
    let released = present.keys().filter(|key| !wanted.contains_key(*key)).map(|key| (key.clone(), Value::Null));
    let granted = wanted.iter().filter(|(key, namespace)| present.get(*key) != Some(*namespace));
    let data: Map<String, Value> = released.chain(granted.map(|(key, owner)| (key.clone(), json!(owner)))).collect();
    (!data.is_empty()).then(|| json!({"data": data}))
}

fn record(world: &World) -> Record {
    world.get(&reference()).map(data).unwrap_or_default()
}

fn data(map: &Entry) -> Record {
    let data = map.object.to_value().get_mut("data").map(Value::take);
    data.and_then(|data| serde_json::from_value(data).ok()).unwrap_or_default()
}

/// The record, or an empty one where ownership is not enforced.
pub(crate) fn enforced_record(world: &World) -> Record {
    if is_enforced(world, Protection::IngressHosts) { record(world) } else { Record::new() }
}

/// Whether [`enforced_record`] depends on this object.
pub(crate) fn affects_enforced_record(object: &ObjectRef) -> bool {
    is_config_map(object, RECORD) || is_config_map(object, security_settings::NAME)
}

fn owners(world: &World, record: &Record) -> Owners {
    let by = |kind, entry: &Entry| Claimant::new(kind, entry.meta());
    let ingresses = world.all(Resource::INGRESSES);
    let ingresses: Vec<_> =
        ingresses.filter_map(|one| Some((by(ClaimantKind::Ingress, one), one.facts.ingress()?))).collect();
    let gateways = world.all(Resource::GATEWAYS).filter(|one| !one.is_deleting());
    let gateways: Vec<_> =
        gateways.filter_map(|one| Some((by(ClaimantKind::Gateway, one), one.facts.gateway()?))).collect();
    let routes = gateway::routes(world).filter_map(|one| Some((one, one.facts.route()?)));
    let routes: Vec<_> = routes.map(|(one, facts)| (by(ClaimantKind::Route(facts.kind), one), &facts.spec)).collect();
    let mut claims = Claims::default();
    ingresses.iter().for_each(|(by, facts)| claims.add_ingress(by, &facts.hosts));
    claims.add_gateways(
        &Vec::from_iter(gateways.iter().map(|(by, spec)| (by, *spec))),
        &Vec::from_iter(routes.iter().map(|(by, spec)| (by, *spec))),
        &|namespace| world.get(&ObjectRef::cluster(Resource::NAMESPACES, namespace)).map(gateway::labels),
    );
    claims.decide(record).0
}

/// As many owners as fit; those that are recorded already come first.
fn bounded(owners: &Owners, present: &Record) -> Record {
    let mut entries: Vec<(String, &str)> = owners.iter().map(|(host, of)| (hosts::record_key(host), of)).collect();
    entries.sort_by_cached_key(|(key, _)| !present.contains_key(key));
    let (mut record, mut total, mut of_namespaces) = (Record::new(), 0, BTreeMap::<&str, usize>::new());
    for (key, namespace) in entries {
        // The key is stored a second time in `managedFields`.
        let (bytes, used) = (2 * key.len() + namespace.len(), of_namespaces.entry(namespace).or_default());
        if total + bytes <= MAX_BYTES && *used + bytes <= MAX_BYTES_PER_NAMESPACE {
            total += bytes;
            *used += bytes;
            record.insert(key, namespace.to_owned());
        }
    }
    record
}
