//! Converts a state to records and back, for snapshots and checkpoints.
//!
//! A [`Header`] holds everything except the versions, each of which is a [`VersionRecord`]. The per-revision change
//! lists and the keys of leases are derived from the versions, so they are not stored. The records of one key must be
//! ordered oldest first; keys may be in any order.
//!
//! There may be extra records, from later revisions or already compacted, which a checkpoint interrupted by a crash
//! leaves behind. They are ignored. Missing records are an error.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::model::Revision;
use crate::mvcc::version::Version;
use crate::record::{Header, LeaseRecord, SessionRecord, VersionRecord};
use crate::state::compact::WrittenKey;
use crate::state::lease::Lease;
use crate::state::session::Session;
use crate::state::{State, hash};

/// The records do not match their header.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// Records are missing, or there are too many.
    #[error("expected {expected} versions, found {found}")]
    Count { expected: u64, found: u64 },
    /// The versions of a key are out of order.
    #[error("versions out of order at revision {revision}")]
    Order { revision: Revision },
    /// The restored state has the wrong hash.
    #[error("state hash {found:016x}, expected {expected:016x}")]
    Hash { expected: u64, found: u64 },
}

impl VersionRecord {
    pub(crate) fn new(key: &Bytes, version: &Version) -> VersionRecord {
        VersionRecord {
            key: key.clone(),
            value: version.value.clone(),
            create_revision: version.create_revision,
            mod_revision: version.mod_revision,
            version: version.version,
            lease: version.lease,
        }
    }

    fn into_version(self) -> (Bytes, Version) {
        let version = Version {
            value: self.value,
            create_revision: self.create_revision,
            mod_revision: self.mod_revision,
            version: self.version,
            lease: self.lease,
            digest: 0,
        };
        let version = version.with_digest(&self.key);
        (self.key, version)
    }
}

impl State {
    /// Returns everything except the versions.
    pub fn header(&self) -> Header {
        Header {
            revision: self.revision,
            compact_revision: self.compact_revision,
            time_ms: self.time_ms,
            hash: Some(self.hash()),
            outline: hash::legacy_hash(self),
            versions: self.versions,
            leases: self.leases.iter().map(lease_record).collect(),
            sessions: self.sessions.iter().map(session_record).collect(),
        }
    }

    /// Iterates over all versions, by key and then oldest first.
    pub fn records(&self) -> impl Iterator<Item = VersionRecord> {
        self.chains
            .iter()
            .flat_map(|(key, chain)| chain.oldest_first().map(move |version| VersionRecord::new(key, version)))
    }

    /// Rebuilds a state and verifies its hash. Stops at the first error from `records`.
    pub fn restore<E: From<RestoreError>>(
        header: &Header,
        records: impl Iterator<Item = Result<VersionRecord, E>>,
    ) -> Result<State, E> {
        let mut state = empty_with(header);
        let mut changes: BTreeMap<Revision, Vec<WrittenKey>> = BTreeMap::new();
        for record in records {
            let (key, version) = record?.into_version();
            // The record belongs to a later state.
            if version.mod_revision > header.revision {
                continue;
            }
            let revision = version.mod_revision;
            let written = state.add_restored(&key, version)?;
            if revision > header.compact_revision {
                changes.entry(revision).or_default().push(written);
            }
        }
        state.changes = changes.into_iter().map(sorted).collect();
        state.trim_leftovers(header);
        state.attach_keys_to_leases();
        verify_restored(header, &state)?;
        Ok(state)
    }

    fn add_restored(&mut self, key: &Bytes, version: Version) -> Result<WrittenKey, RestoreError> {
        let revision = version.mod_revision;
        let newest = self.chains.get(key).map_or(0, |chain| chain.latest().mod_revision);
        if revision <= newest {
            return Err(RestoreError::Order { revision });
        }
        Ok(self.push_version(key, version))
    }

    /// Discards versions that were compacted but whose records had not been removed yet.
    fn trim_leftovers(&mut self, header: &Header) {
        if self.versions != header.versions {
            let keys: Vec<Bytes> = self.chains.keys().cloned().collect();
            for key in &keys {
                self.trim(key);
            }
        }
    }

    fn attach_keys_to_leases(&mut self) {
        if self.leases.is_empty() {
            return;
        }
        let leased: Vec<(Bytes, u64)> =
            self.range(b"", None).filter(|kv| kv.lease != 0).map(|kv| (kv.key, kv.lease)).collect();
        leased.iter().for_each(|(key, lease)| self.move_key(key, 0, *lease));
    }
}

fn lease_record((id, lease): (&u64, &Lease)) -> LeaseRecord {
    LeaseRecord { id: *id, ttl_ms: lease.ttl_ms, expires_ms: lease.expires_ms }
}

fn session_record((id, session): (&u64, &Session)) -> SessionRecord {
    SessionRecord {
        id: *id,
        settled_below: session.settled_below,
        last_used_ms: session.last_used_ms,
        outcomes: session.responses().collect(),
    }
}

fn sorted((revision, mut written): (Revision, Vec<WrittenKey>)) -> (Revision, Arc<[WrittenKey]>) {
    written.sort_by(|a, b| a.key.cmp(&b.key));
    (revision, written.into())
}

fn empty_with(header: &Header) -> State {
    let lease = |record: &LeaseRecord| (record.id, Lease::new(record.ttl_ms, record.expires_ms));
    let session = |record: &SessionRecord| {
        let mut session = Session::new(record.settled_below, record.last_used_ms);
        record.outcomes.iter().for_each(|(number, outcome)| session.cache_outcome(*number, outcome));
        (record.id, session)
    };
    State {
        revision: header.revision,
        compact_revision: header.compact_revision,
        time_ms: header.time_ms,
        leases: header.leases.iter().map(lease).collect(),
        sessions: header.sessions.iter().map(session).collect(),
        ..State::default()
    }
}

fn verify_restored(header: &Header, state: &State) -> Result<(), RestoreError> {
    if state.versions != header.versions {
        return Err(RestoreError::Count { expected: header.versions, found: state.versions });
    }
    let (expected, found) = match header.hash {
        Some(hash) => (hash, state.hash()),
        None => (header.outline, hash::legacy_hash(state)),
    };
    if found == expected { Ok(()) } else { Err(RestoreError::Hash { expected, found }) }
}
