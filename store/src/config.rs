//! What a store needs to be told.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::observer::ApplyObserver;
use crate::world::World;

/// Where a store lives, who it is, and who listens to it.
pub struct StoreConfig {
    /// The directory that holds `wal/`, `state.sled/` and `snap/`; made if absent, mode 0700.
    pub data_dir: PathBuf,
    /// Written into the data directory at first and compared ever after; also part of every peer message.
    pub cluster_id: String,
    /// Unique in the cluster and never used again, neither after a removal nor for an emptied directory; not 0.
    pub node_id: u64,
    /// Whether this member has had its directory before. Then an empty one is refused: a member that has forgotten what
    /// it acknowledged must not vote.
    pub has_history: bool,
    /// For people.
    pub name: String,
    /// `host:port` under which peers reach the listener of [`StoreConfig::world`].
    pub peer_address: String,
    /// `host:port` of this master's API, told to all members.
    pub api_address: String,
    /// Disk, clock and network; [`World::real`] but for simulations.
    pub world: World,
    /// Told of everything applied.
    pub observer: Arc<dyn ApplyObserver>,
    /// Times and bounds.
    pub tuning: Tuning,
}

/// Both directions demand a certificate of the peer CA.
#[derive(Clone)]
pub struct PeerTls {
    /// For incoming connections; must verify client certificates.
    pub server: Arc<rustls::ServerConfig>,
    /// For outgoing connections; must present a client certificate.
    pub client: Arc<rustls::ClientConfig>,
}

/// How often a leader shows itself, and how long the others wait for it at least. Where its signs come late, they wait longer by
/// themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    pub(crate) heartbeat: Duration,
    pub(crate) election_timeout: Duration,
}

/// Why two times do not go together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// Less than a millisecond.
    #[error("the heartbeat interval must be at least 1ms")]
    NoHeartbeat,
    /// A single late heartbeat would cost the leader its place.
    #[error(
        "the election timeout ({} ms) must be at least five times the heartbeat interval ({} ms)",
        election_timeout.as_millis(), heartbeat.as_millis()
    )]
    TooClose {
        /// Of the leader.
        heartbeat: Duration,
        /// Of the others.
        election_timeout: Duration,
    },
    /// A lost leader would never be replaced, so to speak.
    #[error("the election timeout ({} ms) must be at most 50000 ms", .0.as_millis())]
    TooLong(Duration),
}

impl Timing {
    /// Fewer heartbeats than this in an election timeout are too few.
    pub(crate) const BEATS: u32 = 5;
    /// etcd's.
    const LONGEST: Duration = Duration::from_secs(50);

    /// What is not given goes by what is, or has its default.
    pub fn new(heartbeat: Option<Duration>, election_timeout: Option<Duration>) -> Result<Timing, TimingError> {
        let usual = Timing::default();
        let timing = Timing {
            heartbeat: heartbeat.unwrap_or_else(|| {
                election_timeout.map_or(usual.heartbeat, |timeout| usual.heartbeat.min(timeout / Timing::BEATS))
            }),
            election_timeout: election_timeout.unwrap_or_else(|| {
                heartbeat.map_or(usual.election_timeout, |beat| usual.election_timeout.max(beat * Timing::BEATS))
            }),
        };
        timing.check().map(|()| timing)
    }

    fn check(self) -> Result<(), TimingError> {
        let Timing { heartbeat, election_timeout } = self;
        if heartbeat < Duration::from_millis(1) {
            return Err(TimingError::NoHeartbeat);
        }
        if election_timeout > Timing::LONGEST {
            return Err(TimingError::TooLong(election_timeout));
        }
        if election_timeout < heartbeat * Timing::BEATS {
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

/// Times and bounds, with defaults for three masters in one data centre.
#[derive(Clone, Debug)]
pub struct Tuning {
    /// Of heartbeats and elections.
    pub timing: Timing,
    /// A leader whom no majority has answered for so long, and for longer than the others wait, stops sending, so that they elect.
    pub quorum_loss: Duration,
    /// Size of a log segment.
    pub segment_bytes: u64,
    /// Log entries after which a snapshot is made and the log before the previous snapshot is dropped.
    pub snapshot_entries: u64,
    /// Log bytes after which the same happens; fewer when the state is smaller: a snapshot costs about what the log since the one
    /// before did.
    pub snapshot_bytes: u64,
    /// How long history is kept for watches and reads in the past.
    pub history_age: Duration,
    /// How many revisions of history are kept at most.
    pub history_revisions: u64,
    /// How many bytes of history are kept at most; more when the keys that exist take more: then as many as they.
    pub history_bytes: u64,
    /// Bytes of the newest changes kept at hand for watches, while there are any; older ones are read from history, until that is compacted.
    pub watch_bytes: u64,
    /// How often the state is brought to the checkpoint database.
    pub checkpoint_interval: Duration,
    /// Proposals that may be under way on this member; more are refused as [`crate::StoreError::Overloaded`].
    pub max_inflight: usize,
    /// Bytes of proposals that may be under way on this member.
    pub max_inflight_bytes: usize,
    /// Largest value.
    pub max_value_bytes: usize,
    /// Largest transaction.
    pub max_txn_bytes: usize,
    /// Most operations and comparisons in a transaction.
    pub max_txn_ops: usize,
    /// Free bytes on the disk below which the state may not grow. A snapshot and some log segments must fit into it.
    pub space_reserve: u64,
    /// From when on a sync of the log is logged as slow.
    pub slow_fsync: Duration,
    /// From when on applying a command is logged as slow.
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
    fn one_time_brings_the_other_with_it() {
        assert_eq!(timing(None, None), Ok((100, 500)));
        assert_eq!(timing(Some(300), None), Ok((300, 1_500)));
        assert_eq!(timing(None, Some(250)), Ok((50, 250)));
        assert_eq!(timing(None, Some(5_000)), Ok((100, 5_000)));
    }

    #[test]
    fn times_that_do_not_go_together_are_refused() {
        let close = "the election timeout (1000 ms) must be at least five times the heartbeat interval (300 ms)";
        assert_eq!(timing(Some(300), Some(1_000)), Err(close.to_owned()));
        assert_eq!(timing(Some(0), None), Err("the heartbeat interval must be at least 1ms".to_owned()));
        let long = "the election timeout (60000 ms) must be at most 50000 ms";
        assert_eq!(timing(None, Some(60_000)), Err(long.to_owned()));
    }
}
