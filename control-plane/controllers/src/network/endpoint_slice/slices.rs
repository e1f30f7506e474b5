//! Reconciles an owner's EndpointSlices with the desired endpoints.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use xebec_model::encoding::fnv;
use xebec_model::networking::endpoint_slice::SliceInfo;

use super::endpoint::{EndpointGroup, EndpointGroups, identity_from_parts};
use super::{MANAGED_BY_LABEL, ports};
use crate::action::Action;
use crate::diff::merge_diff;
use crate::names::encode;
use crate::resource::Resource;
use crate::state::owners::{controlled, owner_reference};
use crate::state::{ClusterState, Entry};

/// Maximum endpoints per slice: a balance between the number of slices and the size of each update.
const MAX_ENDPOINTS_PER_SLICE: usize = 100;

/// An existing slice.
struct Slice<'a> {
    entry: &'a Entry,
    info: &'a SliceInfo,
}

impl Slice<'_> {
    fn belongs_to(&self, family: &str, fingerprint: &[String]) -> bool {
        let ports: Vec<Value> = self.info.ports.iter().map(|port| json!(port)).collect();
        &*self.info.address_type == family && ports::fingerprint(&ports) == fingerprint
    }

    /// Whether the slice has exactly these endpoints. Stored objects use the same serialization, so the bytes are
    /// compared without decoding.
    fn has_endpoints(&self, endpoints: &[Value]) -> bool {
        let present = self.entry.object.member("endpoints").filter(|present| *present != b"null").unwrap_or(b"[]");
        serde_json::to_vec(endpoints).is_ok_and(|desired| desired == present)
    }
}

struct SliceReconciler<'a> {
    state: &'a ClusterState,
    owner: &'a Entry,
    labels: BTreeMap<String, String>,
    actions: Vec<Action>,
    /// The number of candidate names tried in this reconcile.
    name_counter: usize,
}

/// Returns the actions that turn the slices of `owner` into the desired ones. The slices get `labels`; slices with a
/// different `managed-by` label are left alone.
pub(super) fn reconcile_slices(
    state: &ClusterState,
    owner: &Entry,
    labels: BTreeMap<String, String>,
    desired: EndpointGroups,
) -> Vec<Action> {
    let is_managed = |slice: &&Entry| {
        slice.meta().labels.get(MANAGED_BY_LABEL) == labels.get(MANAGED_BY_LABEL) && !slice.is_deleting()
    };
    let managed = controlled(state, owner, Resource::ENDPOINT_SLICES).filter(is_managed);
    let mut slices: Vec<Slice<'_>> =
        managed.filter_map(|entry| Some(Slice { entry, info: entry.object.endpoint_slice()? })).collect();
    let mut reconciler = SliceReconciler { state, owner, labels, actions: Vec::new(), name_counter: 0 };
    for ((family, fingerprint), group) in desired {
        let (same, others) = slices.into_iter().partition(|slice| slice.belongs_to(family, &fingerprint));
        slices = others;
        reconciler.reconcile_group(family, same, group);
    }
    reconciler.actions.extend(slices.iter().map(|slice| delete(slice.entry)));
    reconciler.actions
}

impl SliceReconciler<'_> {
    fn reconcile_group(&mut self, family: &str, slices: Vec<Slice<'_>>, mut group: EndpointGroup) {
        let mut existing: Vec<(Slice<'_>, Vec<Value>)> =
            slices.into_iter().map(|slice| retain_endpoints(slice, &mut group.endpoints)).collect();
        let mut added = group.endpoints.into_values();
        for (_, endpoints) in &mut existing {
            let free_slots = MAX_ENDPOINTS_PER_SLICE.saturating_sub(endpoints.len());
            endpoints.extend(added.by_ref().take(free_slots));
        }
        let added: Vec<Value> = added.collect();
        let needs_placeholder = existing.is_empty() && added.is_empty();
        let mut other_contents = existing.iter().filter(|(_, endpoints)| !endpoints.is_empty()).count() + added.len();
        for (slice, endpoints) in &existing {
            // If all slices are empty, the first is retained.
            if endpoints.is_empty() && other_contents > 0 {
                self.actions.push(delete(slice.entry));
            } else {
                other_contents += 1;
                self.update(slice, endpoints);
            }
        }
        for part in added.chunks(MAX_ENDPOINTS_PER_SLICE) {
            self.create(family, &group.ports, part);
        }
        if needs_placeholder {
            self.create(family, &group.ports, &[]);
        }
    }

    fn update(&mut self, slice: &Slice<'_>, endpoints: &[Value]) {
        let current = json!({"metadata": {"labels": slice.entry.meta().labels}});
        let mut desired = json!({"metadata": {"labels": self.labels}});
        if !slice.has_endpoints(endpoints) {
            desired["endpoints"] = json!(endpoints);
        }
        if let Some(patch) = merge_diff(&current, &desired) {
            self.actions.push(Action::Patch { target: slice.entry.exact_target(), status: false, patch });
        }
    }

    fn create(&mut self, family: &str, ports: &[Value], endpoints: &[Value]) {
        let namespace = self.owner.reference.namespace.to_string();
        let object = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {
                "name": self.next_name(), "namespace": namespace, "labels": self.labels,
                "ownerReferences": [owner_reference(self.owner)],
            },
            "addressType": family, "ports": ports, "endpoints": endpoints,
        });
        self.actions.push(Action::Create { resource: Resource::ENDPOINT_SLICES, namespace, object });
    }

    /// Returns the next unused name in the owner's deterministic sequence.
    fn next_name(&mut self) -> String {
        let owner = &self.owner.reference;
        loop {
            let number = self.name_counter.to_le_bytes();
            self.name_counter += 1;
            let suffix = encode(fnv::of_words([self.owner.meta().uid.as_bytes(), &number]), 5);
            let name = format!("{}-{suffix}", owner.name);
            if self.state.get(&owner.sibling(Resource::ENDPOINT_SLICES, &name)).is_none() {
                return name;
            }
        }
    }
}

/// Returns the slice with the desired version of each endpoint that it retains, and removes those endpoints from
/// `desired`.
fn retain_endpoints<'a>(slice: Slice<'a>, desired: &mut BTreeMap<String, Value>) -> (Slice<'a>, Vec<Value>) {
    let present = slice.info.endpoints();
    let endpoints =
        present.filter_map(|endpoint| desired.remove(&identity_from_parts(endpoint.uid, endpoint.address))).collect();
    (slice, endpoints)
}

fn delete(slice: &Entry) -> Action {
    Action::Delete { target: slice.exact_target(), grace_seconds: None, propagation: None }
}
