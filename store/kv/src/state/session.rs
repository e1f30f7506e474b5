//! Deduplicates proposals: a retry gets the cached response instead of being applied again.
//!
//! A session's requests race to the leader and may be applied in any order, so the state machine caches each outcome
//! until the proposer reports that it no longer waits for it. A session's size is thus bounded by its requests in
//! flight, at up to [`MAX_CACHED_RESPONSE_BYTES`] each. The number of sessions is bounded by [`MAX_SESSIONS`], and the
//! least recently used is evicted first. Every write renews its session, so only sessions of long-dead processes are
//! evicted.

use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;

use crate::model::limits::MAX_CACHED_RESPONSE_BYTES;
use crate::model::rejection::Rejection;
use crate::model::{Outcome, RequestId};
use crate::state::{State, hash};
use crate::wire;

/// A cluster has only a few masters, and each opens a session when it starts.
const MAX_SESSIONS: usize = 64;

/// One proposer's recent requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Session {
    pub(crate) settled_below: u64,
    pub(crate) last_used_ms: u64,
    /// The entries are in an `Arc` because the map copies some of them on each change.
    responses: OrdMap<u64, Arc<CachedResponse>>,
    /// The sum of the responses' hashes; see `hash.rs`.
    digest: u64,
}

/// An outcome, stored encoded because the digest needs the bytes anyway, and its contribution to the digest.
#[derive(Debug)]
struct CachedResponse {
    outcome: Bytes,
    hash_part: u64,
}

impl CachedResponse {
    fn outcome(&self) -> Outcome {
        wire::decode_outcome(&self.outcome).expect("cached bytes are an encoded outcome")
    }
}

impl Session {
    pub(crate) fn new(settled_below: u64, last_used_ms: u64) -> Session {
        Session { settled_below, last_used_ms, ..Session::default() }
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Iterates over the sequence number and outcome of each request that is not settled.
    pub(crate) fn responses(&self) -> impl ExactSizeIterator<Item = (u64, Outcome)> {
        self.responses.iter().map(|(sequence, response)| (*sequence, response.outcome()))
    }

    /// Caches an outcome. Must be called at most once per request.
    pub(crate) fn cache_outcome(&mut self, sequence: u64, outcome: &Outcome) {
        let encoded = wire::encode_outcome(outcome);
        let hash_part = hash::of_response(sequence, outcome, &encoded);
        self.digest = self.digest.wrapping_add(hash_part);
        self.responses.insert(sequence, Arc::new(CachedResponse { outcome: encoded, hash_part }));
    }

    /// Discards the responses that the proposer no longer waits for.
    fn settle(&mut self, below: u64) {
        self.settled_below = self.settled_below.max(below);
        while let Some((oldest, hash_part)) = self.oldest().filter(|(oldest, _)| *oldest < below) {
            self.responses.remove(&oldest);
            self.digest = self.digest.wrapping_sub(hash_part);
        }
    }

    fn oldest(&self) -> Option<(u64, u64)> {
        self.responses.get_min().map(|(sequence, response)| (*sequence, response.hash_part))
    }
}

impl State {
    /// Returns the outcome of a request that was already applied.
    pub(crate) fn cached_outcome(&self, id: &RequestId) -> Option<Outcome> {
        let session = self.sessions.get(&id.session)?;
        if id.sequence < session.settled_below {
            return Some(Outcome::Rejected(Rejection::Settled { session: id.session, sequence: id.sequence }));
        }
        session.responses.get(&id.sequence).map(|response| response.outcome())
    }

    /// Caches the outcome and discards the settled ones.
    pub(crate) fn record(&mut self, id: &RequestId, outcome: &Outcome) {
        if id.session == 0 {
            return;
        }
        let now = self.time_ms;
        let session = self.sessions.entry(id.session).or_default();
        session.last_used_ms = now;
        session.settle(id.settled_below);
        if outcome.bytes() <= MAX_CACHED_RESPONSE_BYTES {
            session.cache_outcome(id.sequence, outcome);
        } else {
            let not_cached = Rejection::AnswerNotKept { session: id.session, sequence: id.sequence };
            session.cache_outcome(id.sequence, &Outcome::Rejected(not_cached));
        }
        self.drop_oldest_session();
    }

    fn drop_oldest_session(&mut self) {
        if self.sessions.len() <= MAX_SESSIONS {
            return;
        }
        let oldest = self.sessions.iter().min_by_key(|(id, session)| (session.last_used_ms, **id)).map(|(id, _)| *id);
        if let Some(id) = oldest {
            self.sessions.remove(&id);
        }
    }
}
