//! Creates ResourceClaims from a pod's templates and records their names in the pod's status.

use serde_json::{Value, json};
use xebec_model::devices::POD_CLAIM_NAME;
use xebec_model::pod::PodClaim;
use xebec_model::value::{list, text};

use super::is_pod_done;
use crate::action::{Action, EventType, Outcome};
use crate::names;
use crate::resource::{ObjectRef, Resource};
use crate::state::owners::owner_reference;
use crate::state::{ClusterState, Entry};

pub(super) fn reconcile(state: &ClusterState, pod: &Entry) -> Outcome {
    let claims = pod.facts.pod().map_or(&[][..], |info| &info.device_claims[..]);
    if claims.is_empty() || pod.is_deleting() || is_pod_done(pod) {
        return Outcome::default();
    }
    let current = list(&pod.object.to_value(), "/status/resourceClaimStatuses").to_vec();
    let (mut statuses, mut steps, mut events) = (current.clone(), Vec::new(), Vec::new());
    for (claim, template) in claims.iter().filter_map(|claim| Some((claim, claim.template.as_deref()?))) {
        let resolved =
            existing(state, pod, claim).map(|name| (name, None)).or_else(|| create(state, pod, claim, template));
        match resolved {
            Some((name, creation)) => {
                steps.extend(creation);
                record_claim_name(&mut statuses, &claim.name, &name);
            }
            None => events.push(missing_template_event(pod, claim, template)),
        }
    }
    if statuses != current {
        let patch = json!({"status": {"resourceClaimStatuses": statuses}});
        steps.push(Action::Patch { target: pod.exact_target(), status: true, patch });
    }
    let steps = if steps.len() > 1 { vec![Action::InOrder(steps)] } else { steps };
    Outcome::of(steps.into_iter().chain(events).collect())
}

/// Returns the name of the claim already created for this pod claim, whether or not the pod's status records it yet.
fn existing(state: &ClusterState, pod: &Entry, claim: &PodClaim) -> Option<String> {
    let uid = pod.meta().uid.as_str();
    let claims = state.dependents(uid).filter(|candidate| candidate.reference.resource == Resource::DEVICE_CLAIMS);
    let mut owned = claims.filter(|candidate| candidate.controller_uid() == Some(uid)).filter(|candidate| {
        let is_named = claim.claim.as_deref() == Some(&*candidate.reference.name);
        is_named || candidate.meta().annotations.get(POD_CLAIM_NAME).is_some_and(|name| **name == *claim.name)
    });
    owned.next().map(|candidate| candidate.reference.name.to_string())
}

/// Returns the name and create action of a new claim, or `None` if the template does not exist.
fn create(state: &ClusterState, pod: &Entry, claim: &PodClaim, template: &str) -> Option<(String, Option<Action>)> {
    let template = state.get(&pod.reference.sibling(Resource::DEVICE_CLAIM_TEMPLATES, template))?.object.to_value();
    let claim_ref = |name: &str| pod.reference.sibling(Resource::DEVICE_CLAIMS, name);
    let is_taken = |name: &str| state.get(&claim_ref(name)).is_some();
    let base = format!("{}-{}", pod.reference.name, claim.name);
    let name = names::child_for(&base, &pod.meta().uid, &claim.name, &is_taken);
    let ObjectRef { namespace, .. } = &pod.reference;
    let mut metadata = json!({"name": name, "namespace": &**namespace, "ownerReferences": [owner_reference(pod)]});
    for field in ["labels", "annotations"] {
        if let Some(value) = template["spec"]["metadata"].get(field) {
            metadata[field] = value.clone();
        }
    }
    metadata["annotations"][POD_CLAIM_NAME] = json!(claim.name);
    let object = json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": metadata,
        "spec": template["spec"]["spec"]});
    let creation = Action::Create { resource: Resource::DEVICE_CLAIMS, namespace: namespace.to_string(), object };
    Some((name, Some(creation)))
}

/// Records the name of the ResourceClaim for a pod claim.
fn record_claim_name(statuses: &mut Vec<Value>, entry: &str, claim: &str) {
    let status = json!({"name": entry, "resourceClaimName": claim});
    match statuses.iter_mut().find(|status| text(status, "/name") == Some(entry)) {
        Some(current) => *current = status,
        None => statuses.push(status),
    }
}

fn missing_template_event(pod: &Entry, claim: &PodClaim, template: &str) -> Action {
    let cause = format!("resourceclaimtemplate.resource.k8s.io \"{template}\" not found");
    let message = format!("PodResourceClaim {}: resource claim template \"{template}\": {cause}", claim.name);
    Action::Emit(pod.event("resource_claim", EventType::Warning, "FailedResourceClaimCreation", message))
}
