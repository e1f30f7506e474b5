//! Streams the store's state in parts, followed by its length and checksum.

use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use xebec_proto::task;
use xebec_proto::v1::{SnapshotEnd, SnapshotPart};
use xebec_store::Store;

/// The maximum number of buffered parts. Beyond that, the export waits for the client.
const MAX_BUFFERED_PARTS: usize = 4;
/// A client that reads nothing for this long is considered gone.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

type PartSender = mpsc::Sender<Result<SnapshotPart, Status>>;

/// Starts the export.
pub(super) fn parts(store: &Store) -> ReceiverStream<Result<SnapshotPart, Status>> {
    let (parts, reader) = mpsc::channel(MAX_BUFFERED_PARTS);
    let (revision, chunks) = store.export_with_revision();
    task::spawn(async move {
        if send(chunks, revision, &parts).await.is_none() {
            tracing::info!("client stopped reading the state export");
        }
    });
    ReceiverStream::new(reader)
}

async fn send(mut chunks: mpsc::Receiver<std::io::Result<Bytes>>, revision: u64, parts: &PartSender) -> Option<()> {
    let (mut bytes, mut sum) = (0, Sha256::new());
    while let Some(chunk) = chunks.recv().await {
        let part = chunk.map(|data| {
            bytes += data.len() as u64;
            sum.update(&data);
            SnapshotPart { data, end: None }
        });
        let part = part.map_err(|error| Status::internal(format!("failed to read the state: {error}")));
        parts.send_timeout(part, SEND_TIMEOUT).await.ok()?;
    }
    let end = SnapshotEnd { bytes, sha256: sum.finalize().to_vec().into(), revision };
    parts.send_timeout(Ok(SnapshotPart { data: Bytes::new(), end: Some(end) }), SEND_TIMEOUT).await.ok()
}
