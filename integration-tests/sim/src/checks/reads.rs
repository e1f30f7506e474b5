//! A read on any member returns the value that the key had at the revision in the response.

use super::reference::Reference;
use crate::record::{Record, Request, Response};

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let wrong = record.calls.iter().filter_map(|call| match (&call.request, &call.response) {
        (Request::Get { key } | Request::LocalGet { key }, Response::Read { revision, value }) => {
            let actual = reference.value_at(*key, *revision);
            (actual != *value).then(|| format!("key {key} was {actual:?} at that revision: {call:?}"))
        }
        _ => None,
    });
    wrong.collect()
}
