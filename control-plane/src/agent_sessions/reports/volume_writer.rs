//! Writes a node's volume reports: removes the finalizer of a deleted volume whose directory is removed, and updates a
//! claim's capacity after its file system was expanded.

use serde_json::{Value, json};
use tokio::sync::mpsc;
use xebec_apiserver::registry::Target;
use xebec_model::storage::LOCAL_PATH;
use xebec_model::value::{list, text};
use xebec_model::{Status, Subresource};
use xebec_proto::v1::VolumeGrown;

use super::retry::retry_write;
use super::{Reporter, kind};

/// The claim conditions that track the progress of an expansion.
const RESIZE_CONDITIONS: [&str; 4] =
    ["Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError"];

/// A node's report on a volume.
pub(super) enum VolumeReport {
    Removed(String),
    Expanded(VolumeGrown),
}

pub(super) async fn run(reporter: Reporter, mut reports: mpsc::Receiver<VolumeReport>) {
    let writes = &reporter.shared.node_writes;
    while let Some(report) = reports.recv().await {
        match &report {
            VolumeReport::Removed(name) => {
                retry_write(writes, "volume removal", || remove_finalizer(&reporter, name)).await
            }
            VolumeReport::Expanded(expanded) => {
                retry_write(writes, "volume expansion", || finish_expansion(&reporter, expanded)).await
            }
        }
    }
}

/// Removes the finalizer that held the volume until its directory was removed.
async fn remove_finalizer(reporter: &Reporter, name: &str) -> Result<(), Status> {
    let Some(stored) = reporter.cached(kind("PersistentVolume"), None, name) else { return Ok(()) };
    let finalizers = &stored.object.meta().finalizers;
    if !finalizers.iter().any(|finalizer| finalizer == LOCAL_PATH) {
        return Ok(());
    }
    let remaining: Vec<&String> = finalizers.iter().filter(|finalizer| *finalizer != LOCAL_PATH).collect();
    let body = json!({"metadata": {"resourceVersion": stored.revision.to_string(), "finalizers": remaining}});
    reporter.patch(&Target::new(kind("PersistentVolume"), None, name), body).await
}

/// Sets the claim's capacity to the size of its volume. Skips a claim that is not waiting for node expansion, or whose
/// volume was expanded again meanwhile.
async fn finish_expansion(reporter: &Reporter, expanded: &VolumeGrown) -> Result<(), Status> {
    let volume = reporter.cached(kind("PersistentVolume"), None, &expanded.name);
    let volume = volume.as_ref().and_then(|stored| stored.object.volume());
    let Some(volume) = volume.filter(|volume| volume.size.value() == expanded.capacity_bytes) else { return Ok(()) };
    let Some(claim) = &volume.claim else { return Ok(()) };
    let target = Target::new(kind("PersistentVolumeClaim"), Some(&claim.namespace), &claim.name);
    let Some(stored) = reporter.cached(target.kind, Some(&claim.namespace), &claim.name) else { return Ok(()) };
    let is_waiting = stored.object.claim().is_some_and(|info| info.grows_on_node);
    if !is_waiting || stored.object.meta().uid != claim.uid {
        return Ok(());
    }
    let current = stored.to_value();
    let is_resize_condition =
        |condition: &&Value| text(condition, "/type").is_some_and(|kind| RESIZE_CONDITIONS.contains(&kind));
    let conditions: Vec<&Value> =
        list(&current, "/status/conditions").iter().filter(|condition| !is_resize_condition(condition)).collect();
    let status = json!({"capacity": {"storage": volume.size.to_string()}, "allocatedResourceStatuses": {"storage": null},
        "conditions": conditions});
    let body = json!({"metadata": {"resourceVersion": stored.revision.to_string()}, "status": status});
    reporter.patch(&target.subresource(Subresource::Status), body).await
}
