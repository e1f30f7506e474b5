//! Reads and writes.

use std::time::Duration;

use tokio::time::Instant;
use tonic::Status;
use xebec_store::Store;
use xebec_store::kv::{Op, Txn};

use super::convert::{header, status, unsigned};
use super::ranges;
use crate::wire::{PutRequest, PutResponse, RangeRequest, RangeResponse};

/// The same as etcd's request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

pub(super) async fn range(store: &Store, request: RangeRequest) -> Result<RangeResponse, Status> {
    if !request.serializable {
        store.read_barrier(Instant::now() + REQUEST_TIMEOUT).await.map_err(|error| status(&error))?;
    }
    ranges::serve_range(store, &store.state(), request)
}

pub(super) async fn put(store: &Store, request: PutRequest) -> Result<PutResponse, Status> {
    let PutRequest { key, value, lease } = request;
    let txn = Txn { success: vec![Op::Put { key, value, lease: unsigned(lease) }], ..Txn::default() };
    let outcome = store.txn(txn, Instant::now() + REQUEST_TIMEOUT).await.map_err(|error| status(&error))?;
    Ok(PutResponse { header: header(store, outcome.revision) })
}
