//! Creates the claim for each generic `ephemeral` volume. The claim is named after the pod and the volume, and is owned
//! by the pod, so it is deleted with it.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::PersistentVolumeClaimTemplate;
use serde_json::{Value, json};
use xebec_model::kinds::POD;

use crate::action::{Action, EventType, ObjectEvent, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::owner_reference;
use crate::state::{ClusterState, Entry, PodInfo, Transition};

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let mut enqueue = |pod: ObjectRef| {
        keys.insert(Key::new(Controller::EphemeralVolume, pod));
    };
    match change.object.resource {
        Resource::PODS => {
            let lacks_claim =
                |pod: &PodInfo| pod.claims().any(|claim| state.get(&claim_of(change.object, claim)).is_none());
            let pod = change.after.filter(|pod| pod.facts.pod().is_some_and(lacks_claim));
            pod.into_iter().for_each(|pod| enqueue(pod.reference.clone()));
        }
        Resource::CLAIMS if change.after.is_none() => {
            let owners = change.sides().flat_map(|claim| &claim.meta().owner_references);
            let pods = owners.filter(|owner| owner.controller && owner.is(&POD));
            pods.for_each(|pod| enqueue(change.object.sibling(Resource::PODS, &pod.name)));
        }
        _ => {}
    }
}

fn claim_of(pod: &ObjectRef, name: &str) -> ObjectRef {
    pod.sibling(Resource::CLAIMS, name)
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(object).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    if entry.facts.pod().is_none_or(|pod| pod.phase.is_final()) {
        return Outcome::default();
    }
    let Ok(pod) = xebec_model::pod::decode(&entry.object.to_value()) else { return Outcome::default() };
    let volumes = pod.spec.into_iter().flat_map(|spec| spec.volumes.into_iter().flatten());
    let templates = volumes.filter_map(|volume| Some((volume.name, volume.ephemeral?.volume_claim_template?)));
    Outcome::of(templates.filter_map(|(name, template)| ensure_claim(state, entry, &name, template)).collect())
}

fn ensure_claim(
    state: &ClusterState,
    pod: &Entry,
    volume: &str,
    template: PersistentVolumeClaimTemplate,
) -> Option<Action> {
    let name = format!("{}-{volume}", pod.reference.name);
    match state.get(&claim_of(&pod.reference, &name)) {
        None => Some(create(pod, &name, template)),
        Some(claim) if claim.controller_uid() == Some(pod.meta().uid.as_str()) => None,
        Some(_) => Some(Action::Emit(not_owner_event(pod, volume, &name))),
    }
}

fn create(pod: &Entry, name: &str, template: PersistentVolumeClaimTemplate) -> Action {
    let namespace = pod.reference.namespace.to_string();
    let template_meta = template.metadata.unwrap_or_default();
    let mut metadata = json!({"name": name, "namespace": namespace, "ownerReferences": [owner_reference(pod)]});
    let fields: [(&str, Value); 2] =
        [("labels", json!(template_meta.labels)), ("annotations", json!(template_meta.annotations))];
    fields.into_iter().filter(|(_, value)| !value.is_null()).for_each(|(field, value)| metadata[field] = value);
    let object =
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": template.spec});
    Action::Create { resource: Resource::CLAIMS, namespace, object }
}

fn not_owner_event(pod: &Entry, volume: &str, claim: &str) -> ObjectEvent {
    let ObjectRef { namespace, name, .. } = &pod.reference;
    let message = format!(
        "ephemeral volume {volume}: PVC {namespace}/{claim} was not created for pod {namespace}/{name} (pod is not owner)"
    );
    pod.event("ephemeral-volume-controller", EventType::Warning, "FailedBinding", message)
}
