//! What the journal believes about time, given that a clock can be wrong.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// A clock that has jumped ahead is followed at this multiple of the real speed, and believed after `DOUBT`.
const CATCH_UP_SPEED: i64 = 4;
const DOUBT: Duration = Duration::from_hours(24);
/// Writes are dated before they are ordered.
const TOLERANCE_MS: i64 = 2_000;
const MAX_PERIODS: usize = 64;

/// The time by which records expire.
pub(crate) struct CautiousClock {
    time_ms: i64,
    read_at: Instant,
    agreed_at: Instant,
}

impl CautiousClock {
    pub(crate) fn starting_at(time_ms: i64, now: Instant) -> CautiousClock {
        CautiousClock { time_ms, read_at: now, agreed_at: now }
    }

    /// Goes back only to a clock that has been behind for long.
    pub(crate) fn read(&mut self, wall_ms: i64, now: Instant) -> i64 {
        let elapsed_ms = now.duration_since(std::mem::replace(&mut self.read_at, now)).as_millis() as i64;
        self.time_ms = wall_ms.clamp(self.time_ms, self.time_ms.saturating_add(elapsed_ms * CATCH_UP_SPEED));
        if self.time_ms == wall_ms || now.duration_since(self.agreed_at) >= DOUBT {
            *self = CautiousClock::starting_at(wall_ms, now);
        }
        self.time_ms
    }
}

/// The periods that occur more than once in the journal, because a record is dated before its predecessor. A search for
/// any other time is exact.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Disorder(Vec<(i64, i64)>);

impl Disorder {
    pub(crate) fn observe(&mut self, previous_ms: i64, next_ms: i64) {
        if previous_ms.saturating_sub(next_ms) <= TOLERANCE_MS {
            return;
        }
        self.0.push((next_ms, previous_ms));
        self.0.sort_unstable();
        let mut is_full = self.0.len() > MAX_PERIODS;
        self.0.dedup_by(|next, kept| {
            let merges = std::mem::take(&mut is_full) || next.0 <= kept.1;
            if merges {
                kept.1 = kept.1.max(next.1);
            }
            merges
        });
    }

    /// The start of the period that contains the time.
    pub(crate) fn around(&self, time_ms: i64) -> Option<i64> {
        self.0.iter().find(|(from, until)| (*from..*until).contains(&time_ms)).map(|(from, _)| *from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jump_is_followed_slowly_and_believed_after_a_day() {
        let start = Instant::now();
        let mut clock = CautiousClock::starting_at(0, start);
        let mut read = |wall_ms, seconds| clock.read(wall_ms, start + Duration::from_secs(seconds));
        assert_eq!([read(1000, 1), read(1 << 40, 2), read(-5, 3), read(1 << 40, 86_401)], [1000, 5000, 5000, 1 << 40]);
    }
}
