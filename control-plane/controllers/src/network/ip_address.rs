//! Publishes each cluster IP of a Service as an IPAddress object, so that users and tools can see who has it.
//!
//! The masters allocate the addresses, skipping any for which someone else has created an IPAddress. So these objects
//! are derived from the Services, never the reverse.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::json;
use xebec_model::networking::family::Family;
use xebec_model::networking::service_cidr::{ALLOCATOR, MANAGED_BY, is_managed_by_allocator};
use xebec_model::value::text;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

const FAMILY: &str = "ipaddress.kubernetes.io/ip-family";
/// Requeue delay while the IPAddress of an address's previous Service has not been deleted yet.
const STALE_RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut enqueue = |object: ObjectRef| {
        keys.insert(Key::new(Controller::IpAddress, object));
    };
    match (change.object.resource, change.before, change.after) {
        (Resource::SERVICES, before, after) => {
            let [before, after] = [before, after].map(|service| service.map(addresses).unwrap_or_default());
            if before != after {
                before.difference(&after).map(object_of).for_each(&mut enqueue);
                enqueue(change.object.clone());
            }
        }
        (Resource::IP_ADDRESSES, _, Some(_)) => enqueue(change.object.clone()),
        (Resource::IP_ADDRESSES, Some(deleted), None) => service_of(deleted).into_iter().for_each(enqueue),
        _ => {}
    }
}

/// The key is either a Service, whose IPAddresses are created, or an IPAddress, which may have to be deleted.
pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    match state.get(object) {
        Some(service) if object.resource == Resource::SERVICES => create_missing(state, service),
        Some(ip_address)
            if is_managed_by_allocator(ip_address.meta())
                && !ip_address.is_deleting()
                && !is_in_use(state, ip_address) =>
        {
            Outcome::of(vec![Action::Delete {
                target: ip_address.exact_target(),
                grace_seconds: None,
                propagation: None,
            }])
        }
        _ => Outcome::default(),
    }
}

fn create_missing(state: &ClusterState, service: &Entry) -> Outcome {
    let mut outcome = Outcome::default();
    for address in addresses(service) {
        match state.get(&object_of(&address)) {
            None => outcome.actions.push(create(service, address)),
            Some(ip_address)
                if is_managed_by_allocator(ip_address.meta())
                    && service_of(ip_address).as_ref() != Some(&service.reference) =>
            {
                outcome.requeue_within(Some(STALE_RETRY_DELAY));
            }
            Some(_) => {}
        }
    }
    outcome
}

/// Whether the IPAddress's parent Service has the address.
fn is_in_use(state: &ClusterState, ip_address: &Entry) -> bool {
    let service = service_of(ip_address).and_then(|service| state.get(&service));
    service.is_some_and(|service| addresses(service).iter().any(|address| object_of(address) == ip_address.reference))
}

fn addresses(service: &Entry) -> BTreeSet<IpAddr> {
    let Some(info) = service.object.service() else { return BTreeSet::new() };
    let cluster_ips = info.spec.cluster_ip.iter().chain(info.spec.cluster_ips.iter().flatten());
    cluster_ips.filter_map(|address| address.parse().ok()).collect()
}

fn object_of(address: &IpAddr) -> ObjectRef {
    ObjectRef::cluster(Resource::IP_ADDRESSES, &address.to_string())
}

fn service_of(ip_address: &Entry) -> Option<ObjectRef> {
    let object = ip_address.object.to_value();
    let part = |field: &str| text(&object, &format!("/spec/parentRef/{field}"));
    let is_service = part("resource") == Some("services") && part("group").unwrap_or_default().is_empty();
    let (namespace, name) = part("namespace").zip(part("name")).filter(|_| is_service)?;
    Some(ObjectRef::new(Resource::SERVICES, namespace, name))
}

fn create(service: &Entry, address: IpAddr) -> Action {
    let ObjectRef { namespace, name, .. } = &service.reference;
    let labels = json!({MANAGED_BY: ALLOCATOR, FAMILY: Family::of(address).name()});
    let parent = json!({"resource": "services", "namespace": &**namespace, "name": &**name});
    let object = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IPAddress",
        "metadata": {"name": address.to_string(), "labels": labels}, "spec": {"parentRef": parent},
    });
    Action::Create { resource: Resource::IP_ADDRESSES, namespace: String::new(), object }
}
