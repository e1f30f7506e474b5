//! Revisions never decrease: not on a member between restarts, not across one client's reads, and not from one client's
//! response to a later request of another client.

use std::collections::BTreeMap;

use xebec_store::kv::Revision;

use super::reference::Reference;
use crate::record::{Call, Record, Request, Response};

pub(super) fn check(record: &Record, _reference: &Reference) -> Vec<String> {
    let mut problems = on_members(record);
    problems.extend(between_clients(record));
    problems.extend(within_one_client(record));
    problems
}

fn on_members(record: &Record) -> Vec<String> {
    let mut last = BTreeMap::new();
    let regressions = record.samples.iter().filter_map(|sample| {
        let before = last.insert((sample.member, sample.incarnation), sample.revision)?;
        (before > sample.revision)
            .then(|| format!("member {} went from {before} to {}", sample.member, sample.revision))
    });
    regressions.collect()
}

/// Returns the revision in the response to a write or a linearizable read.
fn linearizable_revision(call: &Call) -> Option<Revision> {
    match (&call.request, &call.response) {
        (Request::LocalGet { .. }, _) => None,
        (
            _,
            Response::Done { revision, .. }
            | Response::CompareFailed { revision, .. }
            | Response::Read { revision, .. },
        ) => Some(*revision),
        _ => None,
    }
}

/// A client uses a single member, so the revisions of all its reads never decrease.
fn within_one_client(record: &Record) -> Vec<String> {
    let mut last = BTreeMap::new();
    let regressions = record.calls.iter().filter_map(|call| {
        let Response::Read { revision, .. } = call.response else { return None };
        let before = last.insert(call.client, revision)?;
        (before > revision).then(|| format!("the same client had read revision {before}: {call:?}"))
    });
    regressions.collect()
}

fn between_clients(record: &Record) -> Vec<String> {
    let mut responses: Vec<(u64, Revision)> =
        record.calls.iter().filter_map(|call| Some((call.ended, linearizable_revision(call)?))).collect();
    responses.sort_unstable();
    let (mut completed, mut newest) = (responses.iter().peekable(), 0);
    let regressions = record.calls.iter().filter_map(|call| {
        while let Some((_, revision)) = completed.next_if(|(ended, _)| *ended < call.started) {
            newest = newest.max(*revision);
        }
        let revision = linearizable_revision(call)?;
        (revision < newest).then(|| format!("revision {newest} had already been returned: {call:?}"))
    });
    regressions.collect()
}
