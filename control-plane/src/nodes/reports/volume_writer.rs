//! Writes what a node has done to volumes: deleted ones whose directories it has removed are let go of, and claims have as much as the file
//! systems of volumes that have grown.

use serde_json::{Value, json};
use tokio::sync::mpsc;
use xebec_api::storage::LOCAL_PATH;
use xebec_api::value::{list, text};
use xebec_api::{Status, Subresource};
use xebec_proto::v1::VolumeGrown;

use super::retry::until_done;
use super::{Reporter, kind};
use crate::registry::Target;

/// By which others say how far a claim is with getting more.
const RESIZING: [&str; 4] = ["Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError"];

/// What a node says of a volume.
pub(super) enum VolumeReport {
    Removed(String),
    Grown(VolumeGrown),
}

pub(super) async fn run(reporter: Reporter, mut reports: mpsc::Receiver<VolumeReport>) {
    let writes = &reporter.shared.node_writes;
    while let Some(report) = reports.recv().await {
        match &report {
            VolumeReport::Removed(name) => until_done(writes, "a volume's removal", || let_go(&reporter, name)).await,
            VolumeReport::Grown(grown) => until_done(writes, "a volume's growth", || grow(&reporter, grown)).await,
        }
    }
}

/// Takes the finalizer off that held the volume until its directory was gone.
async fn let_go(reporter: &Reporter, name: &str) -> Result<(), Status> {
    let Some(stored) = reporter.cached(kind("PersistentVolume"), None, name) else { return Ok(()) };
    let finalizers = &stored.object.meta().finalizers;
    if !finalizers.iter().any(|finalizer| finalizer == LOCAL_PATH) {
        return Ok(());
    }
    let left: Vec<&String> = finalizers.iter().filter(|finalizer| *finalizer != LOCAL_PATH).collect();
    let body = json!({"metadata": {"resourceVersion": stored.revision.to_string(), "finalizers": left}});
    reporter.patch(&Target::new(kind("PersistentVolume"), None, name), body).await
}

/// The claim has what its volume holds. One that waits for no node is left alone, and so is one whose volume has grown again meanwhile.
async fn grow(reporter: &Reporter, grown: &VolumeGrown) -> Result<(), Status> {
    let volume = reporter.cached(kind("PersistentVolume"), None, &grown.name);
    let volume = volume.as_ref().and_then(|stored| stored.object.volume());
    let Some(volume) = volume.filter(|volume| volume.size.value() == grown.capacity_bytes) else { return Ok(()) };
    let Some(claim) = &volume.claim else { return Ok(()) };
    let target = Target::new(kind("PersistentVolumeClaim"), Some(&claim.namespace), &claim.name);
    let Some(stored) = reporter.cached(target.kind, Some(&claim.namespace), &claim.name) else { return Ok(()) };
    let is_waiting = stored.object.claim().is_some_and(|facts| facts.grows_on_node);
    if !is_waiting || stored.object.meta().uid != claim.uid {
        return Ok(());
    }
    let known = stored.to_value();
    let is_over = |condition: &&Value| text(condition, "/type").is_some_and(|kind| RESIZING.contains(&kind));
    let conditions: Vec<&Value> = list(&known, "/status/conditions").iter().filter(|one| !is_over(one)).collect();
    let status = json!({"capacity": {"storage": volume.size.to_string()}, "allocatedResourceStatuses": {"storage": null},
        "conditions": conditions});
    let body = json!({"metadata": {"resourceVersion": stored.revision.to_string()}, "status": status});
    reporter.patch(&target.subresource(Subresource::Status), body).await
}
