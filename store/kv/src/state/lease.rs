//! Leases: keys that are deleted unless their lease is renewed.
//!
//! The state machine has no clock; it computes expiry times from the leader's timestamps. The leader finds expired
//! leases and proposes to revoke them, so all replicas delete the keys at the same revisions. Each key is deleted at
//! its own revision, so a watcher that stops between two of them can resume after the last one that it saw.

use bytes::Bytes;
use imbl::OrdSet;

use crate::model::limits::MAX_LEASE_KEYS;
use crate::model::rejection::Rejection;
use crate::model::{Event, Outcome};
use crate::state::overlay::Overlay;
use crate::state::{State, hash};

/// A lease and its attached keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lease {
    /// The time to live after each renewal.
    pub ttl_ms: u64,
    /// The leader's time from which the lease may be revoked.
    pub expires_ms: u64,
    pub keys: OrdSet<Bytes>,
    /// The sum of the keys' hashes; see `hash.rs`.
    digest: u64,
}

impl Lease {
    /// Creates a lease without keys.
    pub(crate) fn new(ttl_ms: u64, expires_ms: u64) -> Lease {
        Lease { ttl_ms, expires_ms, ..Lease::default() }
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    fn attach(&mut self, key: &Bytes) {
        if self.keys.insert(key.clone()).is_none() {
            self.digest = self.digest.wrapping_add(hash::of_key(key));
        }
    }

    fn detach(&mut self, key: &Bytes) {
        if self.keys.remove(key).is_some() {
            self.digest = self.digest.wrapping_sub(hash::of_key(key));
        }
    }
}

impl State {
    /// Returns the IDs of the leases that have expired at the leader's time `now_ms`.
    pub fn expired_leases(&self, now_ms: u64) -> impl Iterator<Item = u64> {
        self.leases.iter().filter(move |(_, lease)| lease.expires_ms <= now_ms).map(|(id, _)| *id)
    }

    pub fn lease(&self, id: u64) -> Option<&Lease> {
        self.leases.get(&id)
    }

    pub(crate) fn grant_lease(&mut self, id: u64, ttl_ms: u64) -> Outcome {
        if id == 0 {
            return Outcome::Rejected(Rejection::LeaseNotFound { id });
        }
        let expires_ms = self.time_ms.saturating_add(ttl_ms);
        let existing = self.leases.get(&id).cloned().unwrap_or_default();
        self.leases.insert(id, Lease { ttl_ms, expires_ms, ..existing });
        Outcome::Done { revision: self.revision }
    }

    pub(crate) fn renew_lease(&mut self, id: u64) -> Outcome {
        let now_ms = self.time_ms;
        match self.leases.get_mut(&id) {
            Some(lease) => lease.expires_ms = now_ms.saturating_add(lease.ttl_ms),
            None => return Outcome::Rejected(Rejection::LeaseNotFound { id }),
        }
        Outcome::Done { revision: self.revision }
    }

    pub(crate) fn revoke_lease(&mut self, id: u64) -> (Outcome, Vec<Event>) {
        let Some(lease) = self.leases.get(&id).cloned() else {
            return (Outcome::Rejected(Rejection::LeaseNotFound { id }), Vec::new());
        };
        let events = lease.keys.iter().flat_map(|key| self.delete_at_own_revision(key)).collect();
        self.leases.remove(&id);
        (Outcome::Done { revision: self.revision }, events)
    }

    /// Deletes one key at its own revision.
    fn delete_at_own_revision(&mut self, key: &Bytes) -> Vec<Event> {
        let mut overlay = Overlay::new(self);
        overlay.delete(key);
        let events = overlay.finish();
        self.commit(&events);
        events
    }

    /// Rejects a put if its lease does not exist or is full.
    pub(crate) fn check_lease(&self, id: u64, key: &Bytes) -> Result<(), Rejection> {
        if id == 0 {
            return Ok(());
        }
        let lease = self.leases.get(&id).ok_or(Rejection::LeaseNotFound { id })?;
        if lease.keys.len() >= MAX_LEASE_KEYS && !lease.keys.contains(key) {
            return Err(Rejection::LeaseFull { id, limit: MAX_LEASE_KEYS as u64 });
        }
        Ok(())
    }

    /// Moves a key from one lease to another; 0 means no lease.
    pub(crate) fn move_key(&mut self, key: &Bytes, from: u64, to: u64) {
        if from == to {
            return;
        }
        if let Some(lease) = self.leases.get_mut(&from) {
            lease.detach(key);
        }
        if let Some(lease) = self.leases.get_mut(&to) {
            lease.attach(key);
        }
    }
}
