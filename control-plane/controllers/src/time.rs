//! The two clocks that controllers may use.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

pub use crate::compat::deprecated_time_aliases::*;

/// The current time on both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReading {
    /// The wall clock, for timestamps in objects. It may jump.
    pub wall: Timestamp,
    /// The time since this leader started, for heartbeat ages and delays that a clock jump must not shorten. Excludes
    /// time during which the process was paused or had no quorum.
    pub uptime: Duration,
}

impl ClockReading {
    /// Returns the time left until `after` has elapsed since `since`, or `None` if it already has.
    pub fn until(&self, since: Timestamp, after: Duration) -> Option<Duration> {
        let remaining = SignedDuration::try_from(after).ok()? - self.wall.duration_since(since);
        Duration::try_from(remaining).ok().filter(|remaining| !remaining.is_zero())
    }

    /// Returns the wall clock truncated to seconds, the precision of metadata timestamps.
    pub fn whole_seconds(&self) -> Timestamp {
        Timestamp::from_second(self.wall.as_second()).unwrap_or(self.wall)
    }

    /// Formats [`Self::whole_seconds`] as RFC 3339.
    pub fn rfc3339(&self) -> String {
        self.whole_seconds().to_string()
    }
}

/// Parses a timestamp from metadata or status.
pub fn parse(text: &str) -> Option<Timestamp> {
    text.parse().ok()
}
