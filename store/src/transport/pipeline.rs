//! Pipelines AppendEntries requests to one peer over a long-lived stream.
//!
//! While the follower writes one batch to disk, the next ones are already in flight. Their number is bounded, so unsent
//! entries accumulate into one larger batch, which is cheaper for both sides.

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::time::Duration;

use futures::{FutureExt, Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Streaming;
use xebec_proto::peer::RaftMessage;

use super::link::{Link, network_error, rpc_error, suppressed_error};
use super::progress::Progress;
use crate::protocol::codec;
use crate::protocol::types::TypeConfig;

/// Maximum number of requests in flight.
const MAX_IN_FLIGHT: usize = 8;

/// An adaptive timeout for a peer's response. A heartbeat is sent only after the previous one was answered, so a lost
/// one must time out quickly. How quickly depends on the measured latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ResponseTimeout(pub(super) Duration);

impl ResponseTimeout {
    /// Entries wait for the follower's disk. A follower that neither receives nor responds for this long is treated as dead.
    pub(super) const MAX: ResponseTimeout = ResponseTimeout(Duration::from_secs(3));
    const MIN: Duration = Duration::from_millis(100);

    pub(super) fn for_heartbeats() -> ResponseTimeout {
        ResponseTimeout(ResponseTimeout::MIN * 5)
    }

    /// Returns the timeout adjusted for a response that took `took`, or for one that timed out (`None`).
    pub(super) fn next(self, took: Option<Duration>) -> ResponseTimeout {
        let next = took.map_or(self.0 * 2, |took| (took * 4).max(self.0 / 2));
        ResponseTimeout(next.clamp(ResponseTimeout::MIN, ResponseTimeout::MAX.0))
    }
}

/// An AppendEntries stream to a peer.
pub(super) struct Pipeline {
    requests: mpsc::Sender<RaftMessage>,
    responses: Streaming<RaftMessage>,
    /// When each unanswered request was sent.
    waiting: VecDeque<Instant>,
    progress: Progress,
}

/// One openraft replication run over the stream. Ends when its requests end, or on an error.
pub(super) struct ReplicationSession<'a, S> {
    link: &'a mut Link,
    /// Opened only for the first request. openraft delays that request after errors, which gives reconnects a backoff.
    pipeline: Option<Pipeline>,
    requests: S,
    /// There are no more requests.
    ended: bool,
}

type AppendResult = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

impl Pipeline {
    /// The capacity of the request channel.
    pub(super) const CAPACITY: usize = MAX_IN_FLIGHT;

    pub(super) fn new(
        requests: mpsc::Sender<RaftMessage>,
        responses: Streaming<RaftMessage>,
        progress: Progress,
    ) -> Pipeline {
        Pipeline { requests, responses, waiting: VecDeque::new(), progress }
    }

    /// Whether the stream is still open and has no pending response.
    pub(super) fn is_idle(&mut self) -> bool {
        self.responses.message().now_or_never().is_none()
    }

    /// Waits for the response to the oldest request, with a timeout.
    async fn next_response(pipeline: &mut Option<Pipeline>, link: &mut Link) -> AppendResult {
        let Some((pipeline, since)) = pipeline.as_mut().and_then(Pipeline::oldest) else { return pending().await };
        let response = pipeline.progress.unless_stalled(since, link.response_timeout(), pipeline.responses.message());
        let Some(received) = response.await else {
            link.record_response(since.elapsed(), None);
            return Err(network_error(io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for the follower")));
        };
        pipeline.waiting.pop_front();
        let message = received.map_err(|status| rpc_error(&status))?;
        let message = message.ok_or_else(|| network_error(io::Error::from(io::ErrorKind::UnexpectedEof)))?;
        link.record_response(since.elapsed(), Some(message.patience_ms));
        codec::decode_append_response(message.payload).map_err(network_error)
    }

    fn oldest(&mut self) -> Option<(&mut Pipeline, Instant)> {
        let since = self.waiting.front().copied()?;
        Some((self, since))
    }
}

impl<'a, S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin> ReplicationSession<'a, S> {
    pub(super) fn new(link: &'a mut Link, requests: S) -> Self {
        ReplicationSession { link, pipeline: None, requests, ended: false }
    }

    /// Returns the next response. If the session ends cleanly, the stream is cached for the next one.
    pub(super) async fn step(mut session: Self) -> Option<(AppendResult, Option<Self>)> {
        match session.next().await {
            Some(result) => {
                let continues = matches!(result, Ok(Ok(_)));
                Some((result, continues.then_some(session)))
            }
            None => {
                session.pipeline.into_iter().for_each(|pipeline| session.link.cache_pipeline(pipeline));
                None
            }
        }
    }

    async fn next(&mut self) -> Option<AppendResult> {
        loop {
            let in_flight = self.pipeline.as_ref().map_or(0, |pipeline| pipeline.waiting.len());
            if self.ended && in_flight == 0 {
                return None;
            }
            tokio::select! {
                biased;
                result = Pipeline::next_response(&mut self.pipeline, self.link) => return Some(result),
                request = self.requests.next(), if !self.ended && in_flight < MAX_IN_FLIGHT => match request {
                    Some(request) => if let Err(error) = self.send(&request).await {
                        return Some(Err(error));
                    },
                    None => self.ended = true,
                },
            }
        }
    }

    async fn send(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), RPCError<TypeConfig>> {
        if self.link.is_suppressed() {
            return Err(suppressed_error());
        }
        let pipeline = match self.pipeline.take() {
            Some(pipeline) => pipeline,
            None => self.link.pipeline().await?,
        };
        let pipeline = self.pipeline.insert(pipeline);
        let payload = codec::encode_append(request).map_err(network_error)?;
        let sent = pipeline
            .requests
            .send(RaftMessage { envelope: None, payload, patience_ms: self.link.round_trip().as_millis() as u32 })
            .await;
        sent.map_err(|_| network_error(io::Error::from(io::ErrorKind::BrokenPipe)))?;
        pipeline.waiting.push_back(Instant::now());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeat_timeout_adapts_to_response_latency() {
        let after = |responses: &[Option<u64>]| {
            let start = ResponseTimeout::for_heartbeats();
            let next = |timeout: ResponseTimeout, took: &Option<u64>| timeout.next(took.map(Duration::from_millis));
            responses.iter().fold(start, next).0.as_millis()
        };
        assert_eq!(after(&[Some(1), Some(1), Some(1)]), 100);
        assert_eq!(after(&[None, Some(250), Some(250)]), 1_000, "masters on two continents");
        assert_eq!(after(&[None, None, None, None]), 3_000);
    }
}
