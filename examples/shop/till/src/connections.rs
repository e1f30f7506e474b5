//! Limits the number of open connections and lets shutdown wait for them to finish.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

struct State {
    active: usize,
    open: bool,
}

/// A bounded count of open connections.
pub(crate) struct Connections {
    limit: usize,
    state: Mutex<State>,
    released: Condvar,
}

impl Connections {
    pub(crate) fn new(limit: usize) -> Connections {
        Connections { limit, state: Mutex::new(State { active: 0, open: true }), released: Condvar::new() }
    }

    /// Ignores poisoning: the lock only guards counters, which a panic cannot leave inconsistent.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `false` if the limit is reached or the server is shutting down.
    pub(crate) fn try_acquire(&self) -> bool {
        let mut state = self.state();
        let admitted = state.open && state.active < self.limit;
        state.active += usize::from(admitted);
        admitted
    }

    /// Must be called once for each successful `enter`.
    pub(crate) fn release(&self) {
        self.state().active -= 1;
        self.released.notify_all();
    }

    pub(crate) fn active(&self) -> usize {
        self.state().active
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state().open
    }

    pub(crate) fn close(&self) {
        self.state().open = false;
    }

    /// Returns `false` if connections were still open at the deadline.
    pub(crate) fn wait_until_empty(&self, deadline: Duration) -> bool {
        let waited = self.released.wait_timeout_while(self.state(), deadline, |state| state.active > 0);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.active == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_over_the_limit_are_rejected() {
        let connections = Connections::new(1);
        assert!(connections.try_acquire());
        assert!(!connections.try_acquire());
        connections.release();
        assert!(connections.try_acquire());
    }

    #[test]
    fn shutdown_waits_for_open_connections() {
        let connections = Connections::new(2);
        assert!(connections.try_acquire());
        connections.close();
        assert!(!connections.try_acquire());
        assert!(!connections.wait_until_empty(Duration::from_millis(1)));
        connections.release();
        assert!(connections.wait_until_empty(Duration::from_millis(1)));
    }
}
