//! A write that was definitely rejected is never applied.

use std::collections::BTreeMap;

use super::reference::Reference;
use crate::record::{Record, Request, Response};

pub(super) fn check(record: &Record, reference: &Reference) -> Vec<String> {
    let put: BTreeMap<_, _> = reference.puts().map(|(revision, _, value)| (value, revision)).collect();
    let refused = record.calls.iter().filter(|call| matches!(call.response, Response::Rejected(_)));
    let applied = refused.filter_map(|call| match &call.request {
        Request::Put { value, .. } | Request::Swap { value, .. } => Some((call, put.get(value)?)),
        _ => None,
    });
    applied.map(|(call, revision)| format!("rejected write was applied at revision {revision}: {call:?}")).collect()
}
