//! Writes blobs into containerd's content store, from a local archive or a registry.

use std::collections::HashMap;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::Duration;

use containerd_client::services::v1::{
    AbortRequest, AddResourceRequest, Info, InfoRequest, Resource, UpdateRequest, WriteAction, WriteContentRequest,
};
use futures::StreamExt;
use prost_types::FieldMask;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Response, Status};
use xebec_proto::task;

use super::client::{CALL_TIMEOUT, Containerd, TRANSFER_TIMEOUT, call, ignore_not_found, leased, namespaced};
use super::runtime::RuntimeError;
use crate::image_format::{Blob, BlobLocation, ChunkStream};

/// Bytes per message to the content store.
const CHUNK_SIZE: usize = 1 << 20;
/// The lowest transfer rate, in bytes per second, that the timeout allows for.
const MIN_BYTES_PER_SECOND: u64 = 64 << 10;

/// Returns the timeout for transferring a blob of this size.
pub(super) fn transfer_timeout(size: u64) -> Duration {
    TRANSFER_TIMEOUT + Duration::from_secs(size / MIN_BYTES_PER_SECOND)
}

impl Containerd {
    /// Stores a blob unless it exists, and sets its labels either way. If several images need the same layer at once,
    /// only one fetches it.
    pub(super) async fn write_blob(
        &self,
        blob: &Blob,
        labels: HashMap<String, String>,
        lease: &str,
    ) -> Result<(), RuntimeError> {
        let _lock = self.locks.lock(&lock_name(blob)).await;
        let request = leased(InfoRequest { digest: blob.digest.clone() }, lease);
        match call("find content", &blob.digest, CALL_TIMEOUT, self.content().info(request)).await {
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
            Ok(_) => {
                self.add_to_lease("content", &blob.digest, lease).await?;
                return if labels.is_empty() { Ok(()) } else { self.label(blob, labels, lease).await };
            }
        }
        let reference = format!("{lease}-{}", blob.digest);
        let written = self.write(blob, &reference, labels, lease).await;
        if written.is_err() {
            let abort = leased(AbortRequest { r#ref: reference }, lease);
            if let Err(error) =
                ignore_not_found(call("abort write of", &blob.digest, CALL_TIMEOUT, self.content().abort(abort)).await)
            {
                tracing::debug!(%error, "failed to abort a partial blob; it remains until its lease expires");
            }
        }
        written
    }

    /// Adds an existing resource to the lease, which protects it from garbage collection.
    pub(super) async fn add_to_lease(&self, kind: &str, id: &str, lease: &str) -> Result<(), RuntimeError> {
        let resource = Some(Resource { id: id.to_owned(), r#type: kind.to_owned() });
        let request = namespaced(AddResourceRequest { id: lease.to_owned(), resource });
        call("add to lease", id, CALL_TIMEOUT, self.leases().add_resource(request)).await
    }

    async fn write(
        &self,
        blob: &Blob,
        reference: &str,
        labels: HashMap<String, String>,
        lease: &str,
    ) -> Result<(), RuntimeError> {
        let (sender, requests) = mpsc::channel(2);
        let upload = Upload { reference: reference.to_owned(), blob: blob.clone(), offset: 0, labels, sender };
        let uploading = AbortOnDropHandle::new(match &blob.location {
            BlobLocation::Remote(source) => task::spawn(upload.fetch(source.0.fetch(&blob.digest, blob.size))),
            BlobLocation::Bytes(_) | BlobLocation::File(..) => task::spawn_blocking(move || upload.copy()),
        });
        let completed = async {
            let mut responses = self.content().write(leased(ReceiverStream::new(requests), lease)).await?.into_inner();
            while let Some(_response) = responses.message().await? {}
            Ok::<_, Status>(Response::new(()))
        };
        match call("write content", &blob.digest, transfer_timeout(blob.size), completed).await {
            Err(RuntimeError::Refused { source, .. }) if source.code() == Code::AlreadyExists => {
                return self.add_to_lease("content", &blob.digest, lease).await;
            }
            other => other?,
        }
        uploading.await.unwrap_or_else(|error| Err(RuntimeError::Invalid(format!("cannot store content: {error}"))))
    }

    async fn label(&self, blob: &Blob, labels: HashMap<String, String>, lease: &str) -> Result<(), RuntimeError> {
        let paths = labels.keys().map(|key| format!("labels.{key}")).collect();
        let request = UpdateRequest {
            info: Some(Info { digest: blob.digest.clone(), labels, ..Info::default() }),
            update_mask: Some(FieldMask { paths }),
        };
        call("label content", &blob.digest, CALL_TIMEOUT, self.content().update(leased(request, lease)))
            .await
            .map(|_| ())
    }
}

/// Sends a blob in chunks. The last message commits it if the digest matches. If the receiver is dropped, the gRPC call
/// reports the error.
struct Upload {
    reference: String,
    blob: Blob,
    offset: i64,
    labels: HashMap<String, String>,
    sender: mpsc::Sender<WriteContentRequest>,
}

impl Upload {
    fn copy(mut self) -> Result<(), RuntimeError> {
        let failed = |source| RuntimeError::Io { operation: "read", path: path(&self.blob), source };
        let mut reader = open(&self.blob).map_err(failed)?;
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_SIZE);
            let read = reader.by_ref().take(CHUNK_SIZE as u64).read_to_end(&mut chunk);
            read.map_err(|source| RuntimeError::Io { operation: "read", path: path(&self.blob), source })?;
            let message = if chunk.is_empty() { self.commit() } else { self.write_request(chunk) };
            let is_last = message.action == WriteAction::Commit as i32;
            if self.sender.blocking_send(message).is_err() || is_last {
                return Ok(());
            }
        }
    }

    async fn fetch(mut self, mut chunks: ChunkStream) -> Result<(), RuntimeError> {
        while let Some(piece) = chunks.next().await {
            let piece = piece.map_err(|source| RuntimeError::Fetch { digest: self.blob.digest.clone(), source })?;
            let message = self.write_request(piece);
            if self.sender.send(message).await.is_err() {
                return Ok(());
            }
        }
        let commit = self.commit();
        self.sender.send(commit).await.ok();
        Ok(())
    }

    fn write_request(&mut self, data: Vec<u8>) -> WriteContentRequest {
        let offset = self.offset;
        self.offset += i64::try_from(data.len()).expect("a chunk's length fits in i64");
        WriteContentRequest { data, ..self.message(WriteAction::Write, offset) }
    }

    fn commit(&self) -> WriteContentRequest {
        WriteContentRequest { labels: self.labels.clone(), ..self.message(WriteAction::Commit, self.offset) }
    }

    fn message(&self, action: WriteAction, offset: i64) -> WriteContentRequest {
        WriteContentRequest {
            action: action as i32,
            r#ref: self.reference.clone(),
            total: i64::try_from(self.blob.size).unwrap_or(i64::MAX),
            expected: self.blob.digest.clone(),
            offset,
            ..WriteContentRequest::default()
        }
    }
}

/// The lock name includes the registry, so a registry that claims a popular layer's digest and sends it slowly delays
/// only pulls from itself.
fn lock_name(blob: &Blob) -> String {
    match &blob.location {
        BlobLocation::Remote(source) => format!("{}@{}", source.0.registry(), blob.digest),
        BlobLocation::Bytes(_) | BlobLocation::File(..) => blob.digest.clone(),
    }
}

fn open(blob: &Blob) -> std::io::Result<Box<dyn Read>> {
    match &blob.location {
        BlobLocation::Bytes(bytes) => Ok(Box::new(std::io::Cursor::new(bytes.clone()))),
        BlobLocation::File(path, offset) => {
            let mut file = std::fs::File::open(path)?;
            file.seek(SeekFrom::Start(*offset))?;
            Ok(Box::new(file.take(blob.size)))
        }
        BlobLocation::Remote(_) => Err(std::io::ErrorKind::Unsupported.into()),
    }
}

fn path(blob: &Blob) -> PathBuf {
    match &blob.location {
        BlobLocation::Bytes(_) | BlobLocation::Remote(_) => PathBuf::new(),
        BlobLocation::File(path, _) => path.clone(),
    }
}
