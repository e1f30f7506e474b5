//! Content on its way into containerd's store: from an archive on this machine, or from a registry.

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

use super::client::{CALL, Containerd, TRANSFER, call, gone_is_done, leased, ours};
use super::runtime::RuntimeError;
use crate::images::{Blob, BlobLocation, Pieces};

/// Bytes of one message to the content store.
const CHUNK: usize = 1 << 20;
/// Bytes a second below which a layer has no prospect of coming.
const SLOWEST: u64 = 64 << 10;

/// How long moving a blob may take.
pub(super) fn patience(size: u64) -> Duration {
    TRANSFER + Duration::from_secs(size / SLOWEST)
}

impl Containerd {
    /// Stores content, unless it is there; its labels are set either way. Images share layers: of several that want one, one fetches it.
    pub(super) async fn write_blob(
        &self,
        blob: &Blob,
        labels: HashMap<String, String>,
        lease: &str,
    ) -> Result<(), RuntimeError> {
        let _lock = self.locks.lock(&lock_name(blob)).await;
        let request = leased(InfoRequest { digest: blob.digest.clone() }, lease);
        match call("find content", &blob.digest, CALL, self.content().info(request)).await {
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
            Ok(_) => {
                self.hold("content", &blob.digest, lease).await?;
                return if labels.is_empty() { Ok(()) } else { self.label(blob, labels, lease).await };
            }
        }
        let reference = format!("{lease}-{}", blob.digest);
        let written = self.write(blob, &reference, labels, lease).await;
        if written.is_err() {
            let abort = leased(AbortRequest { r#ref: reference }, lease);
            if let Err(error) = gone_is_done(call("abort", &blob.digest, CALL, self.content().abort(abort)).await) {
                tracing::debug!(%error, "half a blob stays until its lease ends");
            }
        }
        written
    }

    /// Keeps what is there already from being collected while the lease lasts.
    pub(super) async fn hold(&self, kind: &str, id: &str, lease: &str) -> Result<(), RuntimeError> {
        let resource = Some(Resource { id: id.to_owned(), r#type: kind.to_owned() });
        let request = ours(AddResourceRequest { id: lease.to_owned(), resource });
        call("keep", id, CALL, self.leases().add_resource(request)).await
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
        let feeding = AbortOnDropHandle::new(match &blob.location {
            BlobLocation::Remote(source) => tokio::spawn(upload.fetch(source.0.fetch(&blob.digest, blob.size))),
            BlobLocation::Bytes(_) | BlobLocation::File(..) => tokio::task::spawn_blocking(move || upload.copy()),
        });
        let answered = async {
            let mut answers = self.content().write(leased(ReceiverStream::new(requests), lease)).await?.into_inner();
            while let Some(_answer) = answers.message().await? {}
            Ok::<_, Status>(Response::new(()))
        };
        match call("write content", &blob.digest, patience(blob.size), answered).await {
            Err(RuntimeError::Refused { source, .. }) if source.code() == Code::AlreadyExists => {
                return self.hold("content", &blob.digest, lease).await;
            }
            other => other?,
        }
        feeding.await.unwrap_or_else(|error| Err(RuntimeError::Invalid(format!("cannot store content: {error}"))))
    }

    async fn label(&self, blob: &Blob, labels: HashMap<String, String>, lease: &str) -> Result<(), RuntimeError> {
        let paths = labels.keys().map(|key| format!("labels.{key}")).collect();
        let request = UpdateRequest {
            info: Some(Info { digest: blob.digest.clone(), labels, ..Info::default() }),
            update_mask: Some(FieldMask { paths }),
        };
        call("label content", &blob.digest, CALL, self.content().update(leased(request, lease))).await.map(|_| ())
    }
}

/// Sends a blob piece by piece; the last message commits it, if its digest is right. A receiver that is gone has told its reason on the other
/// side of the call.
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
            let mut chunk = Vec::with_capacity(CHUNK);
            let read = reader.by_ref().take(CHUNK as u64).read_to_end(&mut chunk);
            read.map_err(|source| RuntimeError::Io { operation: "read", path: path(&self.blob), source })?;
            let message = if chunk.is_empty() { self.commit() } else { self.piece(chunk) };
            let is_last = message.action == WriteAction::Commit as i32;
            if self.sender.blocking_send(message).is_err() || is_last {
                return Ok(());
            }
        }
    }

    async fn fetch(mut self, mut pieces: Pieces) -> Result<(), RuntimeError> {
        while let Some(piece) = pieces.next().await {
            let piece = piece.map_err(|source| RuntimeError::Fetch { digest: self.blob.digest.clone(), source })?;
            let message = self.piece(piece);
            if self.sender.send(message).await.is_err() {
                return Ok(());
            }
        }
        let commit = self.commit();
        self.sender.send(commit).await.ok();
        Ok(())
    }

    fn piece(&mut self, data: Vec<u8>) -> WriteContentRequest {
        let offset = self.offset;
        self.offset += i64::try_from(data.len()).expect("a small piece");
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

/// Any registry can claim the digest of a popular layer and then send it slowly. Only its own images wait for that.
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
