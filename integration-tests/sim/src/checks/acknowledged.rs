//! Every acknowledged write is in the history, with the revision and the previous value that the client received.

use xebec_store::kv::Revision;

use super::reference::Reference;
use crate::record::{Call, Key, Record, Request, Response, Value};

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    record.calls.iter().flat_map(|call| problems(call, reference)).collect()
}

fn problems(call: &Call, reference: &Reference) -> Vec<String> {
    let Response::Done { revision, before } = &call.response else {
        return check_failed_compare(call, reference).into_iter().collect();
    };
    let keys: &[Key] = match &call.request {
        Request::Put { keys, .. } => keys,
        Request::Delete { key } | Request::Swap { key, .. } => std::slice::from_ref(key),
        Request::Get { .. } | Request::LocalGet { .. } => return Vec::new(),
    };
    let found = keys.iter().enumerate().filter_map(|(index, key)| {
        let reported = reported_previous(&call.request, before.get(index).copied().flatten());
        problem(call, reference, *key, *revision, reported)
    });
    found.collect()
}

/// Returns the previous value implied by the response. For a successful compare-and-swap it is the expected value.
fn reported_previous(request: &Request, returned: Option<Value>) -> Option<Value> {
    match request {
        Request::Swap { expected, .. } => Some(*expected),
        _ => returned,
    }
}

fn problem(call: &Call, reference: &Reference, key: Key, revision: Revision, before: Option<Value>) -> Option<String> {
    let wanted = match &call.request {
        Request::Put { value, .. } | Request::Swap { value, .. } => Some(Some(*value)),
        // Deleting a missing key changes nothing.
        Request::Delete { .. } if before.is_none() => {
            let existing = reference.value_at(key, revision);
            return existing.map(|value| {
                format!("key {key} was reported missing at revision {revision}, but had value {value}: {call:?}")
            });
        }
        _ => Some(None),
    };
    let found = reference.change(key, revision);
    if found != wanted {
        return Some(format!("acknowledged and lost: history has {found:?} for key {key} at {revision}: {call:?}"));
    }
    let actual = reference.value_at(key, revision - 1);
    (actual != before).then(|| {
        format!("key {key} was {actual:?} before revision {revision}, but the response reported {before:?}: {call:?}")
    })
}

fn check_failed_compare(call: &Call, reference: &Reference) -> Option<String> {
    let (Request::Swap { key, .. }, Response::CompareFailed { revision, found }) = (&call.request, &call.response)
    else {
        return None;
    };
    let actual = reference.value_at(*key, *revision);
    (actual != *found).then(|| format!("key {key} was {actual:?} at revision {revision}: {call:?}"))
}
