//! Downloads layers from a registry in chunks, resuming over new connections as needed.
//!
//! The content store verifies the digest. If a connection breaks or the server closes it early, a new one continues
//! from the last byte received.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use reqwest::header::CONTENT_RANGE;
use reqwest::{Method, Response, StatusCode};

use super::error::PullError;
use super::repository::Repository;
use super::server::{RegistryRequest, RegistryServer, content_error};
use crate::image_format::{BlobSource, ChunkStream};

/// Chunk size in bytes. Larger chunks are not faster, and each download in progress buffers a few.
const CHUNK_SIZE: usize = 256 << 10;

/// The source of a repository's layers.
pub(super) struct Layers(pub(super) Arc<Repository>);

impl BlobSource for Layers {
    fn registry(&self) -> &str {
        &self.0.name.registry
    }

    fn fetch(&self, digest: &str, size: u64) -> ChunkStream {
        let download = LayerDownload {
            repository: self.0.clone(),
            digest: digest.to_owned(),
            size,
            offset: 0,
            order: self.0.order(),
            response: None,
            skip: 0,
            received: 0,
            waited: Duration::ZERO,
            failures: 0,
        };
        let chunks = futures::stream::try_unfold(download, LayerDownload::next);
        chunks.map(|chunk| chunk.map_err(Into::into)).boxed()
    }
}

struct LayerDownload {
    repository: Arc<Repository>,
    digest: String,
    size: u64,
    offset: u64,
    /// Indexes of the servers that can still be tried, the current one first.
    order: Vec<usize>,
    response: Option<Response>,
    /// Bytes to discard: they were already received, and a server without range support sends them again.
    skip: u64,
    /// Bytes received in the current response, and the time spent waiting for them.
    received: u64,
    waited: Duration,
    /// Number of consecutive failures.
    failures: u32,
}

impl LayerDownload {
    async fn next(mut self) -> Result<Option<(Vec<u8>, LayerDownload)>, PullError> {
        let mut chunk = Vec::new();
        while chunk.len() < CHUNK_SIZE && self.offset < self.size {
            if let Err(error) = self.read(&mut chunk).await {
                self.response = None;
                self.recover(error).await?;
            }
        }
        Ok((!chunk.is_empty()).then_some((chunk, self)))
    }

    fn server(&self) -> &RegistryServer {
        self.repository.server(self.server_index())
    }

    fn server_index(&self) -> usize {
        self.order.first().copied().unwrap_or_default()
    }

    /// Appends the next bytes of the response to `chunk`.
    async fn read(&mut self, chunk: &mut Vec<u8>) -> Result<(), PullError> {
        let mut response = match self.response.take() {
            Some(response) => response,
            None => self.open().await?,
        };
        let (url, started) = (response.url().clone(), Instant::now());
        let bytes = self.server().with_idle_timeout(&url, response.chunk()).await?.ok_or(PullError::CutShort)?;
        self.received += bytes.len() as u64;
        self.waited += started.elapsed();
        if self.server().retry_policy.is_too_slow(self.received, self.waited) {
            return Err(PullError::CutShort);
        }
        self.response = Some(response);
        let skipped = self.skip.min(bytes.len() as u64);
        self.skip -= skipped;
        let new_bytes = bytes.get(usize::try_from(skipped).unwrap_or(usize::MAX)..).unwrap_or_default();
        let rest = usize::try_from(self.size - self.offset).unwrap_or(usize::MAX);
        let new_bytes = &new_bytes[..new_bytes.len().min(rest)];
        if !new_bytes.is_empty() {
            (self.offset, self.failures) = (self.offset + new_bytes.len() as u64, 0);
            self.repository.record_received(self.server_index(), new_bytes.len() as u64);
            chunk.extend_from_slice(new_bytes);
        }
        Ok(())
    }

    async fn open(&mut self) -> Result<Response, PullError> {
        let request = RegistryRequest::new(Method::GET, format!("blobs/{}", self.digest)).starting_at(self.offset);
        let response = self.server().execute(&request).await?;
        let is_partial = response.status() == StatusCode::PARTIAL_CONTENT;
        self.skip = if is_partial { 0 } else { self.offset };
        (self.received, self.waited) = (0, Duration::ZERO);
        let range = response.headers().get(CONTENT_RANGE).and_then(|range| range.to_str().ok()).unwrap_or_default();
        if is_partial && !range.starts_with(&format!("bytes {}-", self.offset)) {
            return Err(content_error(&self.digest, "the server sent a different range than requested"));
        }
        Ok(response)
    }

    /// Backs off before a retry, or switches to the next server if this one cannot provide the layer.
    async fn recover(&mut self, error: PullError) -> Result<(), PullError> {
        self.server().record_failure(&error);
        let server_max_retries = self.server().retry_policy.repetitions;
        let max_retries = if self.order.len() > 1 { server_max_retries.min(1) } else { server_max_retries };
        if error.is_transient() && self.failures < max_retries {
            tokio::time::sleep(self.server().backoff(&error, self.failures)).await;
            self.failures += 1;
            return Ok(());
        }
        if self.order.len() < 2 {
            return Err(error);
        }
        self.order.remove(0);
        self.failures = 0;
        Ok(())
    }
}
