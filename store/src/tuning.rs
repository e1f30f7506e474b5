//! Timeouts and limits of a store member.

use std::time::Duration;

/// The leader's heartbeat interval and the minimum election timeout. Followers extend the timeout automatically when
/// heartbeats arrive late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    pub(crate) heartbeat: Duration,
    pub(crate) election_timeout: Duration,
}

/// Why a heartbeat interval and election timeout are invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// The heartbeat interval is below one millisecond.
    #[error("the heartbeat interval must be at least 1ms")]
    NoHeartbeat,
    /// The timeout is so short that a single late heartbeat would trigger an election.
    #[error(
        "the election timeout ({} ms) must be at least five times the heartbeat interval ({} ms)",
        election_timeout.as_millis(), heartbeat.as_millis()
    )]
    TooClose { heartbeat: Duration, election_timeout: Duration },
    /// The timeout is so long that replacing a lost leader would take too long.
    #[error("the election timeout ({} ms) must be at most 50000 ms", .0.as_millis())]
    TooLong(Duration),
}

impl Timing {
    /// Minimum number of heartbeats per election timeout.
    pub(crate) const MIN_HEARTBEATS: u32 = 5;
    /// The same maximum as etcd's.
    const MAX_ELECTION_TIMEOUT: Duration = Duration::from_secs(50);

    /// A missing value has its default, adjusted if necessary to fit the other value.
    pub fn new(heartbeat: Option<Duration>, election_timeout: Option<Duration>) -> Result<Timing, TimingError> {
        let defaults = Timing::default();
        let timing = Timing {
            heartbeat: heartbeat.unwrap_or_else(|| {
                election_timeout
                    .map_or(defaults.heartbeat, |timeout| defaults.heartbeat.min(timeout / Timing::MIN_HEARTBEATS))
            }),
            election_timeout: election_timeout.unwrap_or_else(|| {
                heartbeat.map_or(defaults.election_timeout, |beat| {
                    defaults.election_timeout.max(beat * Timing::MIN_HEARTBEATS)
                })
            }),
        };
        timing.check().map(|()| timing)
    }

    fn check(self) -> Result<(), TimingError> {
        let Timing { heartbeat, election_timeout } = self;
        if heartbeat < Duration::from_millis(1) {
            return Err(TimingError::NoHeartbeat);
        }
        if election_timeout > Timing::MAX_ELECTION_TIMEOUT {
            return Err(TimingError::TooLong(election_timeout));
        }
        if election_timeout < heartbeat * Timing::MIN_HEARTBEATS {
            return Err(TimingError::TooClose { heartbeat, election_timeout });
        }
        Ok(())
    }
}

impl Default for Timing {
    fn default() -> Timing {
        Timing { heartbeat: Duration::from_millis(100), election_timeout: Duration::from_millis(500) }
    }
}

/// Timeouts and limits, with defaults for three masters in one data center.
#[derive(Clone, Debug)]
pub struct Tuning {
    /// Heartbeat interval and election timeout.
    pub timing: Timing,
    /// A leader that has had no response from a majority for this long, and for longer than the election timeout, stops
    /// sending so that the others elect a new one.
    pub quorum_loss: Duration,
    /// Size of a log segment.
    pub segment_bytes: u64,
    /// Number of log entries after which a snapshot is taken and the log before the previous snapshot is dropped.
    pub snapshot_entries: u64,
    /// Number of log bytes after which a snapshot is taken. The threshold is lower for a smaller state, so that a
    /// snapshot costs about as much as the log since the previous one.
    pub snapshot_bytes: u64,
    /// How long history is retained for watches and reads at past revisions.
    pub history_age: Duration,
    /// Maximum number of revisions of history.
    pub history_revisions: u64,
    /// Maximum bytes of history. If the live keys are larger, their size is the limit instead.
    pub history_bytes: u64,
    /// Bytes of recent changes cached while watches exist. Older changes are read from history until it is compacted.
    pub watch_bytes: u64,
    /// Interval between checkpoints.
    pub checkpoint_interval: Duration,
    /// Maximum in-flight proposals on this member. Further ones fail with [`crate::StoreError::Overloaded`].
    pub max_inflight: usize,
    /// Maximum total size of in-flight proposals on this member.
    pub max_inflight_bytes: usize,
    /// Maximum size of a value.
    pub max_value_bytes: usize,
    /// Maximum size of a transaction.
    pub max_txn_bytes: usize,
    /// Maximum number of operations and comparisons in a transaction.
    pub max_txn_ops: usize,
    /// The state may not grow if fewer bytes than this are free on disk. Must be enough for a snapshot and a few log
    /// segments.
    pub space_reserve: u64,
    /// A log sync that takes this long is logged as slow.
    pub slow_fsync: Duration,
    /// Applying a command is logged as slow if it takes this long.
    pub slow_apply: Duration,
}

impl Default for Tuning {
    fn default() -> Tuning {
        Tuning {
            timing: Timing::default(),
            quorum_loss: Duration::from_millis(600),
            segment_bytes: 4 << 20,
            snapshot_entries: 250_000,
            snapshot_bytes: 1 << 30,
            history_age: Duration::from_secs(300),
            history_revisions: 100_000,
            history_bytes: 16 << 20,
            watch_bytes: 16 << 20,
            checkpoint_interval: Duration::from_secs(1),
            max_inflight: 8_192,
            max_inflight_bytes: 64 << 20,
            max_value_bytes: 3 << 19,
            max_txn_bytes: 4 << 20,
            max_txn_ops: 1_024,
            space_reserve: 128 << 20,
            slow_fsync: Duration::from_millis(250),
            slow_apply: Duration::from_millis(100),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(heartbeat: Option<u64>, election_timeout: Option<u64>) -> Result<(u64, u64), String> {
        let times = [heartbeat, election_timeout].map(|time| time.map(Duration::from_millis));
        let timing = Timing::new(times[0], times[1]).map_err(|error| error.to_string())?;
        Ok((timing.heartbeat.as_millis() as u64, timing.election_timeout.as_millis() as u64))
    }

    #[test]
    fn missing_timing_value_is_derived_from_the_other() {
        assert_eq!(timing(None, None), Ok((100, 500)));
        assert_eq!(timing(Some(300), None), Ok((300, 1_500)));
        assert_eq!(timing(None, Some(250)), Ok((50, 250)));
        assert_eq!(timing(None, Some(5_000)), Ok((100, 5_000)));
    }

    #[test]
    fn invalid_timing_is_rejected() {
        let close = "the election timeout (1000 ms) must be at least five times the heartbeat interval (300 ms)";
        assert_eq!(timing(Some(300), Some(1_000)), Err(close.to_owned()));
        assert_eq!(timing(Some(0), None), Err("the heartbeat interval must be at least 1ms".to_owned()));
        let long = "the election timeout (60000 ms) must be at most 50000 ms";
        assert_eq!(timing(None, Some(60_000)), Err(long.to_owned()));
    }
}
