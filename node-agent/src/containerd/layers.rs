//! Writes an image's layers to the content store concurrently, and makes unpacked layers durable.

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;

use containerd_client::types::Mount;
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;
use xebec_proto::task;

use super::client::TRANSFER_TIMEOUT;
use super::options::layers;
use super::runtime::RuntimeError;
use crate::image_format::Blob;

/// Maximum concurrent layer writes per image. More would use memory without improving throughput.
const MAX_CONCURRENT_WRITES: usize = 3;

/// A layer write in progress. Dropping it cancels the write.
pub(super) type LayerWrite = AbortOnDropHandle<Result<(), RuntimeError>>;

/// Starts storing all layers, each with `write`. A repeated layer gets `None`: its first occurrence is stored and
/// unpacked before it.
pub(super) fn write_concurrently<F>(layers: &[Blob], write: impl Fn(Blob) -> F) -> Vec<Option<LayerWrite>>
where
    F: Future<Output = Result<(), RuntimeError>> + Send + 'static,
{
    let (slots, mut seen) = (Arc::new(Semaphore::new(MAX_CONCURRENT_WRITES)), BTreeSet::new());
    let spawn_write = |layer: &Blob| {
        let (slots, writing) = (slots.clone(), write(layer.clone()));
        AbortOnDropHandle::new(task::spawn(async move {
            let _slot = slots.acquire().await;
            writing.await
        }))
    };
    layers.iter().map(|layer| seen.insert(&layer.digest).then(|| spawn_write(layer))).collect()
}

/// Waits until a layer is stored.
pub(super) async fn wait_for_write(writing: LayerWrite) -> Result<(), RuntimeError> {
    writing.await.unwrap_or_else(|error| Err(RuntimeError::Invalid(format!("cannot store a layer: {error}"))))
}

/// Flushes an unpacked layer to disk. containerd syncs only its record of the layer, so a power cut would leave empty
/// files in an image that counts as complete. containerd 1.6 ignores the request's own `sync_fs`.
pub(super) async fn sync_layer(chain_id: &str, snapshot: &[Mount]) -> Result<(), RuntimeError> {
    // A snapshot on a block device has no directory, and was flushed when it was unmounted.
    let Some(path) = layers(snapshot).into_iter().next().filter(|path| path.is_dir()) else { return Ok(()) };
    let sync = task::spawn_blocking(move || {
        let synced = File::open(&path).and_then(|directory| Ok(rustix::fs::syncfs(directory)?));
        synced.map_err(|source| RuntimeError::Io { operation: "sync", path, source })
    });
    match tokio::time::timeout(TRANSFER_TIMEOUT, sync).await {
        Ok(Ok(synced)) => synced,
        Ok(Err(_)) | Err(_) => Err(RuntimeError::Timeout { operation: "sync layer", object: chain_id.to_owned() }),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::watch;

    use super::*;
    use crate::image_format::BlobLocation;

    /// Waits until `count` writes have started.
    async fn wait_for_started(started: &watch::Sender<usize>, count: usize) {
        let mut seen = started.subscribe();
        let waited = tokio::time::timeout(Duration::from_secs(60), seen.wait_for(|started| *started >= count)).await;
        waited.expect("the writes start").expect("the sender is alive");
    }

    /// Blocks until the gate has a permit.
    async fn write(started: Arc<watch::Sender<usize>>, gate: Arc<Semaphore>) -> Result<(), RuntimeError> {
        started.send_modify(|started| *started += 1);
        gate.acquire().await.expect("the semaphore is never closed").forget();
        Ok(())
    }

    #[tokio::test]
    async fn three_layers_are_stored_at_a_time_and_each_once() {
        let (started, gate) = (Arc::new(watch::Sender::new(0_usize)), Arc::new(Semaphore::new(0)));
        let write = |_: Blob| write(started.clone(), gate.clone());
        let layers = ["a", "b", "a", "c", "d"].map(|digest| Blob {
            digest: digest.to_owned(),
            size: 0,
            media_type: String::new(),
            location: BlobLocation::Bytes(Vec::new()),
        });
        let writes = write_concurrently(&layers, write);
        assert_eq!(writes.iter().map(Option::is_some).collect::<Vec<_>>(), [true, true, false, true, true]);
        wait_for_started(&started, 3).await;
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert_eq!(*started.borrow(), 3, "the fourth write waits for a free slot");
        gate.add_permits(1);
        wait_for_started(&started, 4).await;
        gate.add_permits(3);
        for writing in writes.into_iter().flatten() {
            wait_for_write(writing).await.expect("the layer is stored");
        }
    }
}
