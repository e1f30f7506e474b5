//! Layers on their way from a registry: in pieces, and over as many connections as it takes.
//!
//! Whoever stores a layer checks its digest. A connection that breaks, or that a server ends too early, is followed by another one that goes
//! on from the last byte.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use reqwest::header::CONTENT_RANGE;
use reqwest::{Method, Response, StatusCode};

use super::error::PullError;
use super::repository::Repository;
use super::server::{Question, Server, content};
use crate::images::{BlobSource, Pieces};

/// Bytes of a piece. Larger ones are not faster, and each layer under way holds a few.
const PIECE: usize = 256 << 10;

/// The layers of a repository.
pub(super) struct Layers(pub(super) Arc<Repository>);

impl BlobSource for Layers {
    fn registry(&self) -> &str {
        &self.0.name.registry
    }

    fn fetch(&self, digest: &str, size: u64) -> Pieces {
        let reading = LayerDownload {
            repository: self.0.clone(),
            digest: digest.to_owned(),
            size,
            offset: 0,
            order: self.0.order(),
            answer: None,
            skip: 0,
            came: 0,
            waited: Duration::ZERO,
            failures: 0,
        };
        let pieces = futures::stream::try_unfold(reading, LayerDownload::next);
        pieces.map(|piece| piece.map_err(Into::into)).boxed()
    }
}

struct LayerDownload {
    repository: Arc<Repository>,
    digest: String,
    size: u64,
    offset: u64,
    /// The servers that may still be asked, the next one first.
    order: Vec<usize>,
    answer: Option<Response>,
    /// Bytes that are here already, and come again from a server that cannot begin in the middle.
    skip: u64,
    /// Bytes of the answer, and how long they were waited for.
    came: u64,
    waited: Duration,
    /// In a row.
    failures: u32,
}

impl LayerDownload {
    async fn next(mut self) -> Result<Option<(Vec<u8>, LayerDownload)>, PullError> {
        let mut piece = Vec::new();
        while piece.len() < PIECE && self.offset < self.size {
            if let Err(error) = self.read(&mut piece).await {
                self.answer = None;
                self.recover(error).await?;
            }
        }
        Ok((!piece.is_empty()).then_some((piece, self)))
    }

    fn server(&self) -> &Server {
        self.repository.server(self.number())
    }

    fn number(&self) -> usize {
        self.order.first().copied().unwrap_or_default()
    }

    /// Reads what comes next.
    async fn read(&mut self, piece: &mut Vec<u8>) -> Result<(), PullError> {
        let mut answer = match self.answer.take() {
            Some(answer) => answer,
            None => self.open().await?,
        };
        let (url, asked) = (answer.url().clone(), Instant::now());
        let bytes = self.server().within(&url, answer.chunk()).await?.ok_or(PullError::CutShort)?;
        self.came += bytes.len() as u64;
        self.waited += asked.elapsed();
        if self.server().patience.is_too_slow(self.came, self.waited) {
            return Err(PullError::CutShort);
        }
        self.answer = Some(answer);
        let known = self.skip.min(bytes.len() as u64);
        self.skip -= known;
        let news = bytes.get(usize::try_from(known).unwrap_or(usize::MAX)..).unwrap_or_default();
        let rest = usize::try_from(self.size - self.offset).unwrap_or(usize::MAX);
        let news = &news[..news.len().min(rest)];
        if !news.is_empty() {
            (self.offset, self.failures) = (self.offset + news.len() as u64, 0);
            self.repository.count(self.number(), news.len() as u64);
            piece.extend_from_slice(news);
        }
        Ok(())
    }

    async fn open(&mut self) -> Result<Response, PullError> {
        let question = Question::new(Method::GET, format!("blobs/{}", self.digest)).beyond(self.offset);
        let answer = self.server().ask(&question).await?;
        let is_part = answer.status() == StatusCode::PARTIAL_CONTENT;
        self.skip = if is_part { 0 } else { self.offset };
        (self.came, self.waited) = (0, Duration::ZERO);
        let range = answer.headers().get(CONTENT_RANGE).and_then(|range| range.to_str().ok()).unwrap_or_default();
        if is_part && !range.starts_with(&format!("bytes {}-", self.offset)) {
            return Err(content(&self.digest, "the server sent another part than it was asked for"));
        }
        Ok(answer)
    }

    /// Waits a moment, or turns to the next server if this one will not give the layer.
    async fn recover(&mut self, error: PullError) -> Result<(), PullError> {
        self.server().failed(&error);
        let own = self.server().patience.repetitions;
        let repetitions = if self.order.len() > 1 { own.min(1) } else { own };
        if error.may_pass() && self.failures < repetitions {
            tokio::time::sleep(self.server().pause(&error, self.failures)).await;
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
