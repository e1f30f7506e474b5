//! Delivers applied changes to the rest of the process.

use xebec_kv::{Event, State};

/// Called in apply order on every member, before the result is acknowledged. Must not block.
pub trait ApplyObserver: Send + Sync {
    /// The whole state was replaced, at startup or by a snapshot from the leader. Anything derived from earlier states
    /// must be rebuilt.
    fn restored(&self, state: &State);

    /// A transaction produced `events`, which all have the same revision. `state` is the published state: it includes
    /// them, and may include later revisions of the same batch, whose events follow.
    fn applied(&self, state: &State, events: &[Event]);
}

/// An observer that does nothing.
pub struct NoObserver;

impl ApplyObserver for NoObserver {
    fn restored(&self, _state: &State) {}

    fn applied(&self, _state: &State, _events: &[Event]) {}
}
