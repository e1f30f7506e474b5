//! Leases shared by many keys.
//!
//! Keys whose time to live need not be exact share one lease per [`SHARED_LEASE_WINDOW_MS`] window. A key then needs no
//! grant of its own, and the log gets one grant and one revocation per minute rather than per key. A lease holds at
//! most [`MAX_KEYS_PER_LEASE`] keys, because one command deletes all of them; after that, the next lease is used.
//!
//! The lease is chosen before the proposal. Its ID is derived from the keys' expiry time, so all proposers choose the
//! same one. If a proposer's clock or state lags, a key expires early by at most that lag, or the log gets one extra
//! grant.

use crate::state::State;

/// Keys that are put within this window expire together.
pub const SHARED_LEASE_WINDOW_MS: u64 = 60_000;
const MAX_KEYS_PER_LEASE: usize = 1_000;
/// The high byte of shared lease IDs. Callers that choose their own lease IDs must avoid it.
const ID_PREFIX: u64 = 0x5e << 56;
/// The low bits of an ID distinguish the leases of the same window.
const SLOT_BITS: u32 = 20;

/// The lease to attach a key to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedLease {
    /// A lease that already exists.
    There { id: u64 },
    /// A lease that must be granted first.
    Grant {
        id: u64,
        /// Long enough for all keys that are put within the window.
        ttl_ms: u64,
    },
}

impl State {
    /// Returns the lease for a key that is put at `now_ms` and must live for `ttl_ms`, or up to
    /// [`SHARED_LEASE_WINDOW_MS`] longer.
    pub fn shared_lease(&self, now_ms: u64, ttl_ms: u64) -> SharedLease {
        let end = now_ms.max(self.time_ms).saturating_add(ttl_ms) / SHARED_LEASE_WINDOW_MS;
        let first = ID_PREFIX | ((end << SLOT_BITS) & !(0xff << 56));
        let slots = first..first + (1 << SLOT_BITS);
        let has_room = |id: &u64| self.lease(*id).is_none_or(|lease| lease.keys.len() < MAX_KEYS_PER_LEASE);
        let id = slots.clone().find(has_room).unwrap_or(slots.end - 1);
        match self.lease(id) {
            Some(_) => SharedLease::There { id },
            None => SharedLease::Grant { id, ttl_ms: ttl_ms.saturating_add(SHARED_LEASE_WINDOW_MS) },
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::model::{Applied, Body, Command, Op, RequestId, Txn};

    const HOUR: u64 = 3_600_000;
    /// The start of a window.
    const START: u64 = 1_000_000 * SHARED_LEASE_WINDOW_MS;

    fn apply(state: &mut State, time_ms: u64, body: Body) -> Applied {
        state.apply(&Command { request_id: RequestId::default(), time_ms, body })
    }

    /// Puts a key with a TTL of one hour and returns whether that needed a grant.
    fn put(state: &mut State, time_ms: u64, key: &str) -> bool {
        let (lease, granted) = match state.shared_lease(time_ms, HOUR) {
            SharedLease::There { id } => (id, false),
            SharedLease::Grant { id, ttl_ms } => {
                apply(state, time_ms, Body::LeaseGrant { id, ttl_ms });
                (id, true)
            }
        };
        let op = Op::Put { key: Bytes::copy_from_slice(key.as_bytes()), value: Bytes::new(), lease };
        apply(state, time_ms, Body::Txn(Txn { success: vec![op], ..Txn::default() }));
        granted
    }

    /// Revokes expired leases, as the leader does every second.
    fn expire(state: &mut State, time_ms: u64) -> Vec<String> {
        let expired: Vec<u64> = state.expired_leases(time_ms).collect();
        let events = expired.into_iter().flat_map(|id| apply(state, time_ms, Body::LeaseRevoke { id }).events);
        events.map(|event| String::from_utf8(event.key.to_vec()).unwrap()).collect()
    }

    #[test]
    fn keys_in_one_window_share_a_lease_and_expire_at_most_a_minute_late() {
        let mut state = State::default();
        assert!(put(&mut state, START, "/a"));
        assert!(!put(&mut state, START + SHARED_LEASE_WINDOW_MS - 1, "/b"));
        assert!(put(&mut state, START + SHARED_LEASE_WINDOW_MS, "/c"));
        assert_eq!(expire(&mut state, START + SHARED_LEASE_WINDOW_MS + HOUR - 1), Vec::<String>::new());
        assert_eq!(expire(&mut state, START + SHARED_LEASE_WINDOW_MS + HOUR), ["/a", "/b"]);
        assert_eq!(expire(&mut state, START + 2 * SHARED_LEASE_WINDOW_MS + HOUR), ["/c"]);
        assert_eq!(state.expired_leases(u64::MAX).count(), 0);
    }

    #[test]
    fn putting_a_key_again_restarts_its_ttl() {
        let mut state = State::default();
        put(&mut state, START, "/a");
        put(&mut state, START + HOUR, "/a");
        assert_eq!(expire(&mut state, START + SHARED_LEASE_WINDOW_MS + HOUR), Vec::<String>::new());
        assert_eq!(expire(&mut state, START + SHARED_LEASE_WINDOW_MS + 2 * HOUR), ["/a"]);
    }

    #[test]
    fn full_lease_overflows_into_a_new_one() {
        let mut state = State::default();
        let grants = (0..2 * MAX_KEYS_PER_LEASE + 1).filter(|n| put(&mut state, START, &format!("/{n}"))).count();
        assert_eq!(grants, 3);
        assert!(state.expired_leases(u64::MAX).all(|id| state.lease(id).unwrap().keys.len() <= MAX_KEYS_PER_LEASE));
    }

    #[test]
    fn clock_behind_the_leader_timestamp_is_ignored() {
        let mut state = State::default();
        put(&mut state, START, "/a");
        assert!(!put(&mut state, START - HOUR, "/b"), "the key must share the existing lease");
    }
}
