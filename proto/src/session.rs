//! Liveness detection between a master and a node agent. All session timeouts derive from the heartbeat interval.
//!
//! A process that was stalled itself must not conclude that its peer was silent. Silence is therefore counted in short
//! waits: a stall costs only one wait, after which the messages that arrived in the meantime are read.

use std::time::Duration;

use tonic::{Status, Streaming};

pub use crate::compat::deprecated_session_aliases::*;

/// The default interval at which each side sends a message, if only a heartbeat.
pub const HEARTBEAT: Duration = Duration::from_secs(1);
/// After this much silence (two missed heartbeats), a peer is late. It is avoided if there is an alternative.
pub const LATE_TIMEOUT: Duration = Duration::from_millis(2500);
/// After this much silence, a peer is considered dead. With a shorter timeout, a CPU-starved peer would lose its
/// sessions, and re-establishing them would add to its load.
pub const DEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// The length of one wait for a message. Longer than the heartbeat interval, so no wait times out on a healthy session.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(1250);

/// The metadata key of a session with the random ID of the agent's process. It distinguishes an agent that reconnects
/// from a second machine with the same certificate.
pub const INSTANCE_KEY: &str = "xebec-agent-instance";
/// The metadata key that is present unless the agent knows that it runs on the machine that joined.
pub const COPY_KEY: &str = "xebec-agent-copy";
/// The `pod_uid` of a stream that carries a `VolumeTask`. Earlier agents answer that there is no such pod.
pub const VOLUME_TASK: &str = "volume-task";

/// The heartbeat interval of a session. Masters with thousands of nodes may request a longer interval than
/// [`HEARTBEAT`]; [`LATE_TIMEOUT`] and [`POLL_TIMEOUT`] scale with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatInterval(Duration);

impl Default for HeartbeatInterval {
    fn default() -> Self {
        Self(HEARTBEAT)
    }
}

impl HeartbeatInterval {
    /// At this interval, the late timeout equals [`DEAD_TIMEOUT`].
    const MAX: Duration = Duration::from_secs(4);

    /// Returns `None` unless `interval` is between one and four seconds.
    pub fn new(interval: Duration) -> Option<Self> {
        (HEARTBEAT..=Self::MAX).contains(&interval).then_some(Self(interval))
    }

    /// Converts the value in a Welcome message. Values out of range give the default.
    pub fn from_millis(millis: u32) -> Self {
        Self::new(Duration::from_millis(millis.into())).unwrap_or_default()
    }

    /// Returns the value for a Welcome message.
    pub fn millis(self) -> u32 {
        self.0.as_millis() as u32
    }

    pub fn get(self) -> Duration {
        self.0
    }

    /// Returns [`LATE_TIMEOUT`], scaled to this interval.
    pub fn late_timeout(self) -> Duration {
        self.poll_timeout() * 2
    }

    /// Returns [`POLL_TIMEOUT`], scaled to this interval.
    pub fn poll_timeout(self) -> Duration {
        self.0 * 5 / 4
    }

    /// Returns the next message, or `None` if the peer is silent for longer than `silence_timeout`, which is
    /// re-evaluated before each wait.
    pub async fn next<T>(
        self,
        inbound: &mut Streaming<T>,
        silence_timeout: impl Fn() -> Duration,
    ) -> Option<Result<Option<T>, Status>> {
        let mut silent = Duration::ZERO;
        while silent < silence_timeout() {
            match tokio::time::timeout(self.poll_timeout(), inbound.message()).await {
                Ok(received) => return Some(received),
                Err(_) => silent += self.poll_timeout(),
            }
        }
        None
    }
}

/// [`HeartbeatInterval::next`] with the default interval.
pub async fn next<T>(
    inbound: &mut Streaming<T>,
    silence_timeout: impl Fn() -> Duration,
) -> Option<Result<Option<T>, Status>> {
    HeartbeatInterval::default().next(inbound, silence_timeout).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_scale_with_the_heartbeat_interval() {
        let times = |millis| {
            let interval = HeartbeatInterval::from_millis(millis);
            (interval.get(), interval.poll_timeout(), interval.late_timeout())
        };
        for millis_for_default in [0, 999, 1_000, 4_001, u32::MAX] {
            assert_eq!(times(millis_for_default), (HEARTBEAT, POLL_TIMEOUT, LATE_TIMEOUT));
        }
        assert_eq!(times(4_000), (Duration::from_secs(4), Duration::from_secs(5), DEAD_TIMEOUT));
    }
}
