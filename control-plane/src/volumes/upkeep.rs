//! The leader's routine work on volumes: scheduled backups, sizes, kept volumes, and the marks of ended operations.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::{FutureExt, StreamExt};
use serde_json::json;
use tonic::Status;
use xebec_model::provisioning::local_volume::{SIZE_ENFORCED, WITHIN_SIZE, kept_until};
use xebec_model::storage::{ClaimRef, TRANSFER};
use xebec_proto::v1::VolumeDirectoryState;
use xebec_proto::v1::volume_task::Inspect;

use super::context::Volumes;
use super::inventory::{CONCURRENT_NODES, by_node};
use super::local_volume::LocalVolume;

const INTERVAL: Duration = Duration::from_secs(10);
/// Sizes are checked in every sixth round.
const SIZE_ROUNDS: u32 = 6;

impl Volumes {
    pub(crate) async fn run(self: Arc<Self>) {
        let mut leadership = self.store.leadership();
        while leadership.wait_for(|now| now.is_leader).await.is_ok() {
            self.while_leading(Box::pin(self.clone().lead())).await.ok();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    async fn lead(self: Arc<Self>) -> Result<(), Status> {
        self.catch_up().await?;
        join_all([self.remove_marks().boxed(), self.run_schedules().boxed(), self.watch_disks().boxed()]).await;
        Ok(())
    }

    async fn remove_marks(&self) {
        loop {
            let is_left = |volume: &LocalVolume| volume.annotation(TRANSFER).is_some_and(|id| !self.locks.is_held(id));
            let left: Vec<_> = LocalVolume::all(self.cache()).filter(is_left).collect();
            for volume in left {
                let patch = json!({"metadata": {"annotations": {TRANSFER: null}}});
                let result = self.patch(&volume.target(), volume.stored.revision, patch).await;
                tracing::info!(volume = volume.name(), ?result, "releasing the volume of an ended move or restore");
            }
            tokio::time::timeout(INTERVAL, self.locks.released.notified()).await.ok();
        }
    }

    async fn watch_disks(&self) {
        for round in (0..SIZE_ROUNDS).cycle() {
            self.expire_kept().await;
            let checks = self.check_nodes(round == 1);
            tokio::join!(checks, tokio::time::sleep(INTERVAL));
        }
    }

    fn check_nodes(&self, with_sizes: bool) -> BoxFuture<'_, ()> {
        let nodes = futures::stream::iter(by_node(LocalVolume::all(self.cache())));
        nodes
            .for_each_concurrent(CONCURRENT_NODES, move |(node, volumes)| self.check_node(node, volumes, with_sizes))
            .boxed()
    }

    async fn check_node(&self, node: String, mut volumes: Vec<LocalVolume>, with_sizes: bool) {
        let mut kept: Vec<_> = volumes.extract_if(.., |volume| kept_until(&volume.stored.object).is_some()).collect();
        kept.sort_by_cached_key(|volume| kept_until(&volume.stored.object));
        volumes.retain(|volume| with_sizes && volume.info.phase == "Bound");
        if (kept.is_empty() && volumes.is_empty()) || self.hub.heartbeat_age(&node).is_none_or(|age| age > INTERVAL) {
            return;
        }
        let directories = volumes.iter().map(|volume| volume.directory_on(&node)).collect();
        let request = Inspect { volumes: directories, can_free_space: !kept.is_empty(), is_urgent: false };
        let Ok(report) = self.inspect(&node, request).await else { return };
        // A part at a time, because the oldest may be enough.
        kept.truncate(if report.is_short_of_space { kept.len().div_ceil(3) } else { 0 });
        for volume in kept {
            if self.delete_kept(&volume).await.is_ok() {
                let ClaimRef { namespace, name, .. } = &volume.claim;
                let message = format!(
                    "the disk is short of space, so the data of the deleted claim {namespace}/{name} is removed early"
                );
                self.hub.warnings().about_node(&node, "KeptVolumeDeleted", &message);
            }
        }
        for volume in &volumes {
            if let Some(state) = report.volumes.get(volume.name()) {
                self.check_size(volume, state).await;
            }
        }
    }

    async fn check_size(&self, volume: &LocalVolume, state: &VolumeDirectoryState) {
        match state.used_bytes {
            Some(used) if used > volume.size_bytes() => {
                let message = format!("it uses more than its size of {}", volume.info.size);
                self.report_problem(&volume.claim, WITHIN_SIZE, "SizeExceeded", &message).await;
            }
            Some(_) => self.report_success(&volume.claim, WITHIN_SIZE, None).await,
            None => {}
        }
        if state.limit_error.is_empty() {
            self.report_success(&volume.claim, SIZE_ENFORCED, None).await;
        } else {
            let message = format!("its size is not enforced on node {}: {:.500}", volume.node, state.limit_error);
            self.report_problem(&volume.claim, SIZE_ENFORCED, "SizeNotEnforced", &message).await;
        }
    }
}
