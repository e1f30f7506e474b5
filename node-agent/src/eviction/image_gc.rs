//! Image garbage collection. When the disk fills up, removes incomplete downloads first and then unused images. If a
//! maximum age is configured, also removes images that have been unused for that long. Images imported from the node's
//! image directory are never removed.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use xebec_node_host::clock::now;
use xebec_node_plan::images::gc::ImageGcPolicy;
use xebec_node_plan::images::gc::ImageUsage;
use xebec_node_plan::images::required_by;
use xebec_node_plan::resources::eviction::thresholds::Observation;
use xebec_proto::causes::chain;
use xebec_proto::ticks::every;

use crate::containerd::Runtime;
use crate::containerd::RuntimeError;
use crate::linux::system::disk_capacity;
use crate::pods::Pods;

/// Interval between disk checks. A fast pull may fill the remaining space within it; the next check frees space again.
const GC_INTERVAL: Duration = Duration::from_secs(60);

/// The image garbage collector.
#[derive(Clone)]
pub(crate) struct ImageGc {
    policy: ImageGcPolicy,
    /// A directory on the disk that holds the images.
    data_dir: PathBuf,
    runtime: Arc<dyn Runtime>,
    pods: Pods,
    uses: Arc<Mutex<ImageUsage>>,
}

impl ImageGc {
    pub(crate) fn new(policy: ImageGcPolicy, data_dir: PathBuf, runtime: Arc<dyn Runtime>, pods: Pods) -> ImageGc {
        let uses = Arc::new(Mutex::new(ImageUsage::new(policy)));
        ImageGc { policy, data_dir, runtime, pods, uses }
    }

    /// Runs until the agent stops.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let mut tick = every(GC_INTERVAL);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            self.ensure_free_space(0).await;
            if self.policy.oldest.is_some() {
                self.discard_outdated().await;
            }
        }
    }

    /// Frees space if the disk is above its threshold, or has fewer than `min_free` bytes free.
    pub(crate) async fn ensure_free_space(&self, min_free: u64) {
        let uses = self.record_uses();
        if let Err(error) = self.free_space(&uses, min_free).await {
            tracing::warn!(error = chain(&error), "failed to garbage collect images from a full disk");
        }
    }

    async fn discard_outdated(&self) {
        let uses = self.record_uses();
        if let Err(error) = discard_outdated(&*self.runtime, &self.pods, &uses).await {
            tracing::warn!(error = chain(&error), "failed to remove images past their maximum age");
        }
    }

    async fn free_space(&self, uses: &ImageUsage, min_free: u64) -> Result<(), RuntimeError> {
        if self.bytes_to_free(min_free).is_none() {
            return Ok(());
        }
        self.runtime.abandon_imports().await?;
        match self.bytes_to_free(min_free) {
            Some(bytes) => reclaim(&*self.runtime, &self.pods, uses, bytes).await,
            None => Ok(()),
        }
    }

    /// Returns the bytes to free, or `None` if there is enough space.
    fn bytes_to_free(&self, min_free: u64) -> Option<u64> {
        let [disk, _] = disk_capacity(&self.data_dir);
        let Observation { all, left } = disk?;
        self.policy.excess(all, left).max(min_free.checked_sub(left).filter(|bytes| *bytes > 0))
    }

    /// Records which images pods use now.
    fn record_uses(&self) -> ImageUsage {
        let mut uses = self.uses.lock().expect("the image uses lock is not poisoned");
        uses.record(images_in_use(&self.pods), now());
        uses.clone()
    }
}

/// Frees this many bytes, as far as there are removable images.
pub(crate) async fn reclaim(
    runtime: &dyn Runtime,
    pods: &Pods,
    uses: &ImageUsage,
    bytes: u64,
) -> Result<(), RuntimeError> {
    let removable = uses.removable(&runtime.images().await?, bytes);
    if removable.is_empty() {
        tracing::warn!(bytes, "the disk is full, and no image can be removed");
    }
    remove(runtime, pods, removable, "the disk is full").await
}

/// Removes images that have been unused for too long.
pub(crate) async fn discard_outdated(
    runtime: &dyn Runtime,
    pods: &Pods,
    uses: &ImageUsage,
) -> Result<(), RuntimeError> {
    let outdated = uses.outdated(&runtime.images().await?);
    remove(runtime, pods, outdated, "it was unused for too long").await
}

/// Removes the images, except any that a pod has started to use since the uses were recorded.
async fn remove(runtime: &dyn Runtime, pods: &Pods, names: Vec<String>, reason: &str) -> Result<(), RuntimeError> {
    for name in names {
        if images_in_use(pods).contains(&name) {
            continue;
        }
        runtime.remove_image(&name).await?;
        tracing::info!(name, why = reason, "removed unused image");
    }
    Ok(())
}

/// Returns the images that pods use.
pub(crate) fn images_in_use(pods: &Pods) -> BTreeSet<String> {
    pods.views().iter().flat_map(|view| required_by(view.desired.borrow().spec())).collect()
}
