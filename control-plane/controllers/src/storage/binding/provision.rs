//! Dynamic provisioning: hands a claim without a matching volume to its provisioner, and emits events while it waits.

use serde_json::json;
use xebec_model::provisioning::{StorageClassInfo, default_of, local_path_error};
use xebec_model::storage::{ClaimInfo, DEFAULT_CLASS, LOCAL_PATH, NO_PROVISIONER, SELECTED_NODE};

use super::claim::consumer_node;
use super::{local_path, patch, waiting};
use crate::action::{EventType, Outcome};
use crate::resource::Resource;
use crate::state::{ClusterState, Entry};

/// The annotation by which an external provisioner recognizes its claims; older provisioners use the beta form.
const PROVISIONER_ANNOTATION: &str = "volume.kubernetes.io/storage-provisioner";
const BETA_PROVISIONER_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-provisioner";
pub(super) const PROVISIONING_FAILED: &str = "ProvisioningFailed";

/// `class` is the claim's StorageClass, if it exists.
pub(super) fn provision(
    state: &ClusterState,
    entry: &Entry,
    claim: &ClaimInfo,
    class: Option<&StorageClassInfo>,
) -> Outcome {
    let no_volumes = "no persistent volumes available for this claim";
    let Some(name) = claim.class.as_deref().filter(|name| !name.is_empty()) else {
        return match default_class(state).filter(|_| claim.class.is_none()) {
            Some(name) => Outcome::of(vec![patch(entry, json!({"spec": {"storageClassName": name}}))]),
            None => {
                waiting(entry, EventType::Normal, "FailedBinding", format!("{no_volumes} and no storage class is set"))
            }
        };
    };
    let Some(class) = class else {
        let message = format!("storageclass.storage.k8s.io \"{name}\" not found");
        return waiting(entry, EventType::Warning, PROVISIONING_FAILED, message);
    };
    if let Some(message) = local_path_error(claim, class) {
        return provisioning_failed(entry, name, &message);
    }
    if class.is_delayed && claim.selected_node.is_none() {
        match consumer_node(state, entry) {
            None => return await_consumer(state, entry),
            Some(node) if class.provisioner != NO_PROVISIONER => {
                let annotations = json!({SELECTED_NODE: &*node.reference.name});
                return Outcome::of(vec![patch(entry, json!({"metadata": {"annotations": annotations}}))]);
            }
            Some(_) => {}
        }
    }
    match (&claim.selected_node, class.provisioner.as_str()) {
        (_, NO_PROVISIONER) => {
            let message = format!("{no_volumes} and storage class \"{name}\" has no provisioner");
            waiting(entry, EventType::Normal, "FailedBinding", message)
        }
        (Some(node), LOCAL_PATH) => local_path::provision(state, entry, claim, node),
        (_, provisioner) => await_external_provisioner(entry, provisioner),
    }
}

/// Waits for the scheduler, which selects the node when it schedules a pod with the claim.
fn await_consumer(state: &ClusterState, entry: &Entry) -> Outcome {
    let pods: Vec<&str> = state.pods_using(&entry.reference).map(|pod| &*pod.reference.name).collect();
    let (reason, message) = match &pods[..] {
        [] => ("WaitForFirstConsumer", "waiting for first consumer to be created before binding".to_owned()),
        [pod] => ("WaitForPodScheduled", format!("waiting for pod {pod} to be scheduled")),
        pods => ("WaitForPodScheduled", format!("waiting for pods {} to be scheduled", pods.join(","))),
    };
    waiting(entry, EventType::Normal, reason, message)
}

/// Returns the default StorageClass.
fn default_class(state: &ClusterState) -> Option<&str> {
    let classes = state.all(Resource::STORAGE_CLASSES).map(Entry::meta);
    default_of(classes, DEFAULT_CLASS).map(|class| class.name.as_str())
}

fn provisioning_failed(entry: &Entry, class: &str, message: &str) -> Outcome {
    let message = format!("failed to provision volume with StorageClass \"{class}\": {message}");
    waiting(entry, EventType::Warning, PROVISIONING_FAILED, message)
}

fn await_external_provisioner(entry: &Entry, provisioner: &str) -> Outcome {
    if entry.meta().annotations.get(PROVISIONER_ANNOTATION).map(String::as_str) != Some(provisioner) {
        let annotations = json!({PROVISIONER_ANNOTATION: provisioner, BETA_PROVISIONER_ANNOTATION: provisioner});
        return Outcome::of(vec![patch(entry, json!({"metadata": {"annotations": annotations}}))]);
    }
    let message = format!(
        "Waiting for a volume to be created either by the external provisioner '{provisioner}' or manually by the system \
         administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered."
    );
    waiting(entry, EventType::Normal, "ExternalProvisioning", message)
}
