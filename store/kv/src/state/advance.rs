//! Bumps the revision of a state that was restored to an earlier point.

use crate::model::Revision;
use crate::state::State;

impl State {
    /// Jumps to a later revision and compacts all history before it. Clients that saw revisions which this state has
    /// lost get a compaction error and relist, and no revision is issued twice. This is not a replicated command: call
    /// it only before the state is served.
    pub fn advance(&mut self, revision: Revision) {
        self.revision = self.revision.max(revision);
        self.compact(self.revision, u64::MAX);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::{Body, Command, Op, RequestId, RevisionError, Txn};

    #[test]
    fn advance_compacts_history_and_never_reuses_a_revision() {
        let mut state = State::default();
        let put = |state: &mut State, value: &'static str| {
            let op = Op::Put { key: Bytes::from_static(b"/k"), value: Bytes::from_static(value.as_bytes()), lease: 0 };
            let body = Body::Txn(Txn { success: vec![op], ..Txn::default() });
            state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body })
        };
        put(&mut state, "one");
        put(&mut state, "two");
        state.advance(1000);
        assert_eq!((state.revision(), state.compact_revision()), (1000, 1000));
        let kv = state.get(b"/k").unwrap();
        assert_eq!((&kv.value[..], kv.mod_revision), (&b"two"[..], 3));
        assert!(matches!(state.events_after(3), Err(RevisionError::Compacted { .. })));
        assert_eq!(put(&mut state, "three").events[0].revision, 1001);
        assert_eq!(state.events_after(1000).unwrap().count(), 1);
    }
}
