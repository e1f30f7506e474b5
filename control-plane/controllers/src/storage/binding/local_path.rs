//! The `local-path` provisioner: volumes that are directories on nodes.
//!
//! The PersistentVolume is created first; it names the node that the scheduler chose and a subdirectory of that node's
//! local-path directory. The node creates the subdirectory when the first pod starts, and removes it once the volume is
//! deleted. A finalizer retains the object until then. With the reclaim policy `Retain`, no files are removed.

use serde_json::json;
use xebec_model::provisioning::local_path_volume;
use xebec_model::storage::{ClaimInfo, LOCAL_PATH, SELECTED_NODE};

use super::provision::PROVISIONING_FAILED;
use super::{event, patch};
use crate::action::{Action, EventType, Outcome};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, VolumeInfo};

/// Provisions a volume for a claim on its selected node.
pub(super) fn provision(state: &ClusterState, entry: &Entry, claim: &ClaimInfo, node: &str) -> Outcome {
    let host = state.get(&ObjectRef::cluster(Resource::NODES, node));
    let class = state.get(&ObjectRef::cluster(Resource::STORAGE_CLASSES, claim.class_name()));
    let name = format!("pvc-{}", entry.meta().uid);
    let object =
        host.zip(class).and_then(|(host, class)| local_path_volume(&name, &entry.object, &class.object, &host.object));
    let Some(object) = object else { return reschedule(entry, claim, node) };
    let succeeded =
        event(entry, EventType::Normal, "ProvisioningSucceeded", format!("Successfully provisioned volume {name}"));
    let create = Action::Create { resource: Resource::VOLUMES, namespace: String::new(), object };
    Outcome::of(vec![create.with_event(succeeded)])
}

/// Clears the selected node so that the scheduler chooses another.
fn reschedule(entry: &Entry, claim: &ClaimInfo, node: &str) -> Outcome {
    let clear_node = patch(entry, json!({"metadata": {"annotations": {SELECTED_NODE: null}}}));
    let class = claim.class_name();
    let message = format!(
        "failed to provision volume with StorageClass \"{class}\": node \"{node}\" does not exist, or its \
         agent has no local-path directory"
    );
    Outcome::of(vec![clear_node.with_event(event(entry, EventType::Warning, PROVISIONING_FAILED, message))])
}

/// Keeps the finalizer set while the directory must be deleted with the volume and a node exists to delete it. Returns
/// `None` if no change is needed.
pub(super) fn sync_finalizer(state: &ClusterState, entry: &Entry, volume: &VolumeInfo) -> Option<Action> {
    let node = volume.kept_on.as_deref()?;
    let has_finalizer = entry.meta().finalizers.iter().any(|name| name == LOCAL_PATH);
    let deletes_directory = volume.reclaim_policy == "Delete";
    let is_stranded = entry.is_deleting() && state.node(node).is_none();
    match has_finalizer {
        true if !deletes_directory => Some(entry.without_finalizer(LOCAL_PATH)),
        true if is_stranded => {
            let message = format!("node \"{node}\" no longer exists; the volume's directory was not deleted");
            let warning = event(entry, EventType::Warning, "VolumeFailedDelete", message);
            Some(entry.without_finalizer(LOCAL_PATH).with_event(warning))
        }
        false if deletes_directory && !entry.is_deleting() => Some(entry.with_finalizer(LOCAL_PATH)),
        _ => None,
    }
}
