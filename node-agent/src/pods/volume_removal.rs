//! Removes the directories of deleted volumes, one at a time to limit the disk load on pods.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use xebec_node_client::Uplink;
use xebec_node_host::layout::Layout;
use xebec_proto::causes::chain;
use xebec_proto::task;
use xebec_proto::v1::RemoveVolume;

use crate::volumes::remove_local_path_volume;

/// Capacity of the queue. Further volumes are dropped; the masters send them again.
const QUEUE_SIZE: usize = 1024;
/// Delay after a failed removal.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The queue of volumes to remove.
pub(super) struct VolumeRemovalQueue(mpsc::Sender<RemoveVolume>);

impl VolumeRemovalQueue {
    pub(super) fn add(&self, volume: RemoveVolume) {
        if self.0.try_send(volume).is_err() {
            tracing::debug!("volume removal queue is full; postponing a removal");
        }
    }
}

/// Returns the queue, and the task that processes it until it is closed or the agent stops.
pub(super) fn volume_removal_queue(
    layout: Layout,
    uplink: Uplink,
    stop: CancellationToken,
) -> (VolumeRemovalQueue, impl Future<Output = ()>) {
    let (sender, volumes) = mpsc::channel(QUEUE_SIZE);
    (VolumeRemovalQueue(sender), async move {
        stop.run_until_cancelled(run(layout, uplink, volumes)).await;
    })
}

async fn run(layout: Layout, uplink: Uplink, mut volumes: mpsc::Receiver<RemoveVolume>) {
    let mut failed: BTreeMap<String, RemoveVolume> = BTreeMap::new();
    loop {
        let volume = tokio::select! {
            volume = volumes.recv() => volume,
            () = tokio::time::sleep(RETRY_INTERVAL), if !failed.is_empty() => failed.pop_first().map(|(_, volume)| volume),
        };
        let Some(volume) = volume else { return };
        if remove(&layout, &uplink, &volume).await {
            uplink.volume_removed(&volume.name);
        } else {
            failed.insert(volume.name.clone(), volume);
        }
    }
}

async fn remove(layout: &Layout, uplink: &Uplink, volume: &RemoveVolume) -> bool {
    let (volumes_dir, name) = (layout.local_volumes(), volume.name.clone());
    let removed = task::spawn_blocking(move || remove_local_path_volume(&volumes_dir, &name)).await;
    match removed.expect("the removal task neither panics nor is cancelled") {
        Ok(()) => {
            tracing::info!(volume = volume.name, "removed the directory of a deleted volume");
            true
        }
        Err(error) => {
            uplink.event(&reference(volume), "Warning", "VolumeFailedDelete", &chain(&error));
            false
        }
    }
}

fn reference(volume: &RemoveVolume) -> ObjectReference {
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("PersistentVolume".to_owned()),
        name: Some(volume.name.clone()),
        uid: Some(volume.uid.clone()),
        ..ObjectReference::default()
    }
}
