//! A timer for periodic work.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::{Instant, Interval, MissedTickBehavior, interval, interval_at};

/// The spacing of the wall clock times at which heartbeats are sent.
const HEARTBEAT_SLOT: Duration = Duration::from_millis(50);

/// Returns an interval whose first tick is immediate. After a late tick, the next one is a full period later; missed
/// ticks are not made up.
pub fn every(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// Returns the interval of a node's heartbeats. The first tick is immediate, and later ones fall on multiples of 50 ms
/// of the wall clock. Heartbeats of thousands of nodes then reach a master in small groups, which takes it far fewer
/// wake-ups. With unsynchronized clocks, only that saving is lost.
pub fn heartbeats(period: Duration) -> Interval {
    heartbeats_at(period, SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn heartbeats_at(period: Duration, wall_clock: Duration) -> Interval {
    let since_slot = Duration::from_micros((wall_clock.as_micros() % HEARTBEAT_SLOT.as_micros()) as u64);
    let now = Instant::now();
    let mut ticks = interval_at(now.checked_sub(since_slot).unwrap_or(now), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn heartbeats_start_at_once_and_keep_to_the_slots() {
        let period = Duration::from_millis(100);
        let before = Instant::now();
        let mut ticks = heartbeats_at(period, Duration::from_millis(1_030));
        let after = Instant::now();
        let first = ticks.tick().await;
        assert!((before..=after).contains(&(first + Duration::from_millis(30))));
        tokio::time::sleep(Duration::from_millis(130)).await;
        ticks.tick().await;
        assert_eq!((ticks.tick().await - first).as_nanos() % period.as_nanos(), 0, "a late tick shifts no later one");
    }
}
