//! Range requests for one key or many.

use tonic::Status;
use xebec_store::Store;
use xebec_store::kv::{Range, RevisionError, State};

use super::convert::{header, key_value, keys, signed, unsigned};
use crate::wire::{KeyValue, RangeRequest, RangeResponse};

/// Serves a range request from `state`.
pub(super) fn serve_range(store: &Store, state: &State, request: RangeRequest) -> Result<RangeResponse, Status> {
    let response = if request.range_end.is_empty() { get_one(state, &request)? } else { get_many(state, request)? };
    Ok(RangeResponse { header: header(store, state.revision()), ..response })
}

fn get_one(state: &State, request: &RangeRequest) -> Result<RangeResponse, Status> {
    let found = match unsigned(request.revision) {
        0 => state.get(&request.key),
        revision => state.get_at(&request.key, revision).map_err(revision_error)?,
    };
    let kvs: Vec<KeyValue> = found.map(key_value).into_iter().collect();
    Ok(RangeResponse { header: None, count: kvs.len() as i64, kvs, more: false })
}

fn get_many(state: &State, request: RangeRequest) -> Result<RangeResponse, Status> {
    let (limit, count_only) = (unsigned(request.limit), request.count_only);
    let mut found = scan(state, request)?;
    if count_only {
        return Ok(RangeResponse { count: signed(found.count() as u64), ..RangeResponse::default() });
    }
    let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let kvs: Vec<KeyValue> = found.by_ref().take(limit).map(key_value).collect();
    let remaining = found.count();
    Ok(RangeResponse { header: None, count: (kvs.len() + remaining) as i64, kvs, more: remaining > 0 })
}

fn scan(state: &State, request: RangeRequest) -> Result<Range<'_>, Status> {
    let range = keys(request.key, request.range_end);
    match unsigned(request.revision) {
        0 => Ok(state.scan(&range)),
        revision => state.scan_at(&range, revision).map_err(revision_error),
    }
}

/// Uses etcd's error messages, which its clients match on.
fn revision_error(error: RevisionError) -> Status {
    match error {
        RevisionError::Compacted { .. } => {
            Status::out_of_range("etcdserver: mvcc: required revision has been compacted")
        }
        RevisionError::Future { .. } => {
            Status::out_of_range("etcdserver: mvcc: required revision is a future revision")
        }
    }
}
