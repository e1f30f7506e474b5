//! A state together with the log position and membership that it belongs to.

use std::sync::Arc;

use xebec_kv::State;

use crate::protocol::types::{LogId, SnapshotMeta, StoredMembership};

/// A state with its log position and membership.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateImage {
    pub(crate) state: Arc<State>,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

impl StateImage {
    pub(crate) fn applied_index(&self) -> u64 {
        self.applied.map_or(0, |applied| applied.index)
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() }
    }
}
