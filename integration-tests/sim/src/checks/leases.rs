//! The keys of a lease are deleted together, and never before its TTL has passed, regardless of clock skew.

use std::collections::BTreeMap;

use super::reference::Reference;
use crate::record::Record;

/// Number of keys that a client attaches to one lease.
const KEYS_PER_LEASE: usize = 2;

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let mut removed = BTreeMap::<u64, Vec<u64>>::new();
    let events = reference.revisions.values().flatten();
    for event in events.filter(|event| event.current.is_none() && event.key.starts_with(b"/lease/")) {
        let lease = event.previous.as_ref().map_or(0, |before| before.lease);
        removed.entry(lease).or_default().push(event.revision);
    }
    let split_leases = removed.into_iter().filter(|(_, revisions)| !are_together(revisions));
    let split_leases = split_leases.map(|(lease, revisions)| {
        format!(
            "keys of lease {lease} were removed at revisions {revisions:?}, expected {KEYS_PER_LEASE} \
             consecutive revisions"
        )
    });
    early_expirations(record).into_iter().chain(split_leases).collect()
}

/// Whether all keys were removed, at consecutive revisions.
fn are_together(revisions: &[u64]) -> bool {
    revisions.len() == KEYS_PER_LEASE && revisions.windows(2).all(|pair| pair[1] == pair[0] + 1)
}

fn early_expirations(record: &Record) -> Vec<String> {
    let removals = record.observed.iter().flat_map(|applied| applied.events.iter().map(|event| (applied.at, event)));
    let removals = removals.filter(|(_, event)| event.current.is_none() && event.key.starts_with(b"/lease/"));
    let violations = removals.filter_map(|(at, event)| {
        let id = event.previous.as_ref()?.lease;
        let lease = record.leases.get(&id).filter(|lease| !lease.revoked)?;
        let lived = at.saturating_sub(lease.requested_at);
        (lived < lease.ttl).then(|| format!("lease {id} with TTL {:?} expired after {lived:?}", lease.ttl))
    });
    violations.collect()
}
