//! A timer for periodic work.

use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};

/// Returns an interval whose first tick is immediate. After a late tick, the next one is a full period later; missed
/// ticks are not made up.
pub fn every(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
