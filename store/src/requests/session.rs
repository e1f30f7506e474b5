//! Numbers this process's proposals, so that a retried proposal is applied only once.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use xebec_kv::RequestId;

/// The proposals of one run of a process.
#[derive(Clone)]
pub(crate) struct Session {
    id: u64,
    sequences: Arc<Mutex<Sequences>>,
}

#[derive(Default)]
struct Sequences {
    next: u64,
    /// Sequence numbers whose results are still awaited. Bounded by the number of in-flight proposals.
    waiting: BTreeSet<u64>,
}

/// An in-flight proposal. Dropping it marks the proposal as settled.
pub(crate) struct Ticket {
    session: Session,
    sequence: u64,
}

impl Session {
    /// Starts a session. `id` must be unique and not 0.
    pub(crate) fn begin(id: u64) -> Session {
        Session { id, sequences: Arc::default() }
    }

    pub(crate) fn ticket(&self) -> Ticket {
        let mut sequences = self.sequences();
        let sequence = sequences.next;
        sequences.next += 1;
        sequences.waiting.insert(sequence);
        Ticket { session: self.clone(), sequence }
    }

    /// Returns a number that is unique within this session and very likely across sessions.
    pub(crate) fn unique_number(&self) -> u64 {
        self.id.wrapping_add(self.ticket().sequence)
    }

    fn sequences(&self) -> MutexGuard<'_, Sequences> {
        self.sequences.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket {
    /// Returns the request's ID, including the sequence number below which all requests are settled.
    pub(crate) fn request_id(&self) -> RequestId {
        let sequences = self.session.sequences();
        let settled_below = sequences.waiting.first().copied().unwrap_or(self.sequence);
        RequestId { session: self.session.id, sequence: self.sequence, settled_below }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.session.sequences().waiting.remove(&self.sequence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settled_below_is_the_lowest_awaited_sequence() {
        let session = Session::begin(7);
        let (first, second) = (session.ticket(), session.ticket());
        assert_eq!(second.request_id().settled_below, 0);
        drop(first);
        assert_eq!(second.request_id().settled_below, 1);
        drop(second);
        assert_eq!(session.ticket().request_id().settled_below, 2);
    }
}
