//! etcd's Maintenance service: member status and state hash.

use xebec_store::Store;

use super::convert::{header, signed};
use crate::wire::{HashResponse, StatusResponse};

pub(super) fn status(store: &Store) -> StatusResponse {
    let status = store.status();
    let mut response_header = header(store, status.revision);
    response_header.iter_mut().for_each(|header| header.member_id = status.node_id);
    StatusResponse {
        header: response_header,
        is_learner: !status.is_voter(),
        version: concat!("xebec ", env!("CARGO_PKG_VERSION")).to_owned(),
        db_size: signed(store.state().bytes()),
        leader: status.leadership.leader.unwrap_or_default(),
        raft_index: status.last_log_index,
        raft_term: status.leadership.term,
        raft_applied_index: status.applied_index,
    }
}

pub(super) fn hash(store: &Store) -> HashResponse {
    let state = store.state();
    let hash = state.hash();
    let folded = (hash ^ (hash >> 32)) as u32;
    HashResponse { header: header(store, state.revision()), hash: folded }
}
