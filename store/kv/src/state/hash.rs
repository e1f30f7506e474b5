//! The state hash: equal for equal states, and updated in constant time per change.
//!
//! Each version's hash mixes the CRC32C of its key and value with its numeric fields. The digest is the wrapping sum of
//! these hashes, so the order of changes does not matter and a compacted version can be subtracted. The keys of a lease
//! and the cached responses of a session have digests of the same kind. The hash detects divergence and corruption, not
//! tampering.

use bytes::Bytes;

use crate::digest::fold;
use crate::model::Outcome;
use crate::state::State;
use crate::state::lease::Lease;
use crate::state::session::Session;

/// Returns the hash of all replicated state.
pub(crate) fn of_state(state: &State) -> u64 {
    let leases = state.leases.iter().map(|(id, lease)| fold(&[*id, lease.digest()])).fold(0, u64::wrapping_add);
    let sessions = state.sessions.iter().map(|(id, session)| fold(&[*id, session.digest()])).fold(0, u64::wrapping_add);
    fold(&[legacy_hash(state), leases, sessions])
}

/// Returns the hash without the keys attached to leases and the contents of cached responses. Older releases have only
/// this hash, so it is used to verify states in both directions across an upgrade.
pub(crate) fn legacy_hash(state: &State) -> u64 {
    let numbers = fold(&[state.revision, state.compact_revision, state.time_ms, state.digest, state.bytes]);
    let leases = state.leases.iter().map(|(id, lease)| of_lease(*id, lease)).fold(0, u64::wrapping_add);
    let sessions = state.sessions.iter().map(|(id, session)| of_session(*id, session)).fold(0, u64::wrapping_add);
    fold(&[numbers, leases, sessions])
}

/// Returns a key's contribution to its lease's digest.
pub(crate) fn of_key(key: &Bytes) -> u64 {
    fold(&[u64::from(crc32c::crc32c(key))])
}

/// Returns a cached response's contribution to its session's digest, computed from its encoding. For a hash check, the
/// state hash is excluded: adjacent releases may have computed different hashes, and responses stay cached for a long
/// time.
pub(crate) fn of_response(sequence: u64, outcome: &Outcome, encoded: &[u8]) -> u64 {
    let contents = match outcome {
        Outcome::Hash(mark) => mark.id,
        _ => u64::from(crc32c::crc32c(encoded)),
    };
    fold(&[sequence, contents])
}

fn of_lease(id: u64, lease: &Lease) -> u64 {
    fold(&[id, lease.ttl_ms, lease.expires_ms, lease.keys.len() as u64])
}

fn of_session(id: u64, session: &Session) -> u64 {
    fold(&[id, session.settled_below, session.last_used_ms, session.responses().len() as u64])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Body, Command, Op, RequestId, Txn};

    /// Returns a state with a leased key, written by a request whose response is cached.
    fn state() -> State {
        let mut state = State::default();
        let op = Op::Put { key: Bytes::from_static(b"/a"), value: Bytes::from_static(b"1"), lease: 5 };
        let bodies =
            [Body::LeaseGrant { id: 5, ttl_ms: 1_000 }, Body::Txn(Txn { success: vec![op], ..Txn::default() })];
        for (sequence, body) in (1..).zip(bodies) {
            state.apply(&Command {
                request_id: RequestId { session: 3, sequence, settled_below: 1 },
                time_ms: 7,
                body,
            });
        }
        state
    }

    #[test]
    fn hash_covers_lease_keys_and_cached_responses() {
        let state = state();
        let (mut other_lease_keys, mut other_response) = (state.clone(), state.clone());
        other_lease_keys.move_key(&Bytes::from_static(b"/a"), 5, 0);
        other_lease_keys.move_key(&Bytes::from_static(b"/b"), 0, 5);
        let session = other_response.sessions.get_mut(&3).unwrap();
        *session = Session::new(session.settled_below, session.last_used_ms);
        [1, 2].into_iter().for_each(|sequence| session.cache_outcome(sequence, &Outcome::Done { revision: 9 }));
        for other in [other_lease_keys, other_response] {
            assert_eq!(legacy_hash(&other), legacy_hash(&state), "the numbers of keys and responses are equal");
            assert_ne!(other.hash(), state.hash());
        }
    }

    #[test]
    fn removed_entries_are_subtracted_from_digests() {
        let mut state = state();
        state.apply(&Command {
            request_id: RequestId { session: 3, sequence: 3, settled_below: 3 },
            time_ms: 7,
            body: Body::LeaseRevoke { id: 5 },
        });
        let mut session = Session::new(3, 7);
        session.cache_outcome(3, &Outcome::Done { revision: 3 });
        assert_eq!(state.sessions[&3].digest(), session.digest());
        state.grant_lease(5, 1_000);
        state.move_key(&Bytes::from_static(b"/a"), 0, 5);
        state.move_key(&Bytes::from_static(b"/a"), 5, 0);
        assert_eq!(state.lease(5).map(Lease::digest), Some(0));
    }

    /// Data directories of older releases must load, and are verified as far as possible.
    #[test]
    fn state_from_older_release_is_verified_by_legacy_hash() {
        let state = state();
        let mut header = crate::Header { hash: None, ..state.header() };
        let restore =
            |header: &crate::Header| State::restore(header, state.records().map(Ok::<_, crate::RestoreError>));
        assert_eq!(restore(&header).map(|restored| restored.hash()), Ok(state.hash()));
        header.outline += 1;
        assert!(matches!(restore(&header), Err(crate::RestoreError::Hash { .. })));
    }
}
