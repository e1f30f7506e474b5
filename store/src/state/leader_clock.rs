//! The leader's logical time, on which lease expiry is based.
//!
//! Wall clocks can jump, and a leader whose clock is an hour ahead would expire all leases. This clock instead takes
//! the newest timestamp in the replicated state and adds the monotonic time since this member saw it. It therefore
//! never runs faster than real time, whichever member leads. While no member is running it stands still, which extends
//! leases. Only the first timestamp of a new cluster comes from the wall clock.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use crate::runtime::Clock;

/// One member's estimate of the leader's time.
pub(crate) struct LeaderClock {
    wall: Arc<dyn Clock>,
    anchor: Mutex<Option<Anchor>>,
}

/// A leader timestamp and the local instant at which it was observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Anchor {
    stamp_ms: u64,
    at: Instant,
}

impl LeaderClock {
    /// Creates a clock that has not observed any timestamp yet.
    pub(crate) fn new(wall: Arc<dyn Clock>) -> LeaderClock {
        LeaderClock { wall, anchor: Mutex::default() }
    }

    /// Returns the time in milliseconds, comparable with the timestamps in the state.
    pub(crate) fn now_ms(&self) -> u64 {
        let now = Instant::now();
        self.anchor().get_or_insert_with(|| Anchor { stamp_ms: self.wall.now_ms(), at: now }).read(now)
    }

    /// Advances the clock to at least `stamp_ms`, a timestamp from the state. Zero is ignored.
    pub(crate) fn observe(&self, stamp_ms: u64) {
        let (now, mut anchor) = (Instant::now(), self.anchor());
        if stamp_ms > 0 && anchor.is_none_or(|anchor| anchor.read(now) < stamp_ms) {
            *anchor = Some(Anchor { stamp_ms, at: now });
        }
    }

    fn anchor(&self) -> MutexGuard<'_, Option<Anchor>> {
        self.anchor.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Anchor {
    fn read(&self, now: Instant) -> u64 {
        self.stamp_ms.saturating_add(now.saturating_duration_since(self.at).as_millis() as u64)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::runtime::SystemClock;

    fn new_clock() -> LeaderClock {
        LeaderClock::new(Arc::new(SystemClock))
    }

    #[test]
    fn time_advances_from_newest_timestamp() {
        let at = Instant::now();
        let anchor = Anchor { stamp_ms: 1_000, at };
        assert_eq!(anchor.read(at + Duration::from_millis(250)), 1_250);
        assert_eq!(anchor.read(at - Duration::from_secs(1)), 1_000, "time never goes backwards");
    }

    #[test]
    fn only_new_cluster_uses_wall_clock() {
        let clock = new_clock();
        clock.observe(0);
        clock.observe(5_000);
        assert!((5_000..60_000).contains(&clock.now_ms()), "the time comes from the state, not the wall clock");
        clock.observe(4_000);
        assert!(clock.now_ms() >= 5_000);
        clock.observe(100_000);
        assert!((100_000..160_000).contains(&clock.now_ms()));
        assert!(new_clock().now_ms() > 1_700_000_000_000);
    }
}
