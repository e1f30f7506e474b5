//! How a master and a node agent know of each other that they live: all that a session waits for, from one number.
//!
//! Whoever was kept from working itself has not been told that the other is silent. So silence is counted in short looks: one
//! who stood still has missed one of them, and then hears what has come meanwhile.

use std::time::Duration;

use tonic::{Status, Streaming};

/// How often each says something, if only that it is there.
pub const HEARTBEAT: Duration = Duration::from_secs(1);
/// Who has been silent for so long is late: two heartbeats have not come. Whoever can do without it does.
pub const LATE: Duration = Duration::from_millis(2500);
/// Who has been silent for so long is gone. Shorter, and one who is short of CPU loses sessions that only cost it more when they
/// are made again.
pub const GONE: Duration = Duration::from_secs(10);

/// How long a look lasts. Longer than a heartbeat: while all is well, none ends without a message.
pub const LOOK: Duration = Duration::from_millis(1250);

/// How often each side of a session says something. Masters of thousands of nodes may ask for less than [`HEARTBEAT`]; [`LATE`] and
/// [`LOOK`] grow with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatInterval(Duration);

impl Default for HeartbeatInterval {
    fn default() -> Self {
        Self(HEARTBEAT)
    }
}

impl HeartbeatInterval {
    /// With it, who is late is [`GONE`].
    const LONGEST: Duration = Duration::from_secs(4);

    /// `None`: it is less than one second, or more than four.
    pub fn new(interval: Duration) -> Option<Self> {
        (HEARTBEAT..=Self::LONGEST).contains(&interval).then_some(Self(interval))
    }

    /// As a welcome says it. What makes no sense is taken for nothing.
    pub fn from_millis(millis: u32) -> Self {
        Self::new(Duration::from_millis(millis.into())).unwrap_or_default()
    }

    /// For a welcome.
    pub fn millis(self) -> u32 {
        self.0.as_millis() as u32
    }

    /// Between two heartbeats.
    pub fn get(self) -> Duration {
        self.0
    }

    /// What [`LATE`] is.
    pub fn late(self) -> Duration {
        self.look() * 2
    }

    /// What [`LOOK`] is.
    pub fn look(self) -> Duration {
        self.0 * 5 / 4
    }

    /// The next message, or `None` if the other is silent for longer than `patience` says, which is asked at each look.
    pub async fn next<T>(
        self,
        inbound: &mut Streaming<T>,
        patience: impl Fn() -> Duration,
    ) -> Option<Result<Option<T>, Status>> {
        let mut silent = Duration::ZERO;
        while silent < patience() {
            match tokio::time::timeout(self.look(), inbound.message()).await {
                Ok(heard) => return Some(heard),
                Err(_) => silent += self.look(),
            }
        }
        None
    }
}

/// [`HeartbeatInterval::next`] of a session with the usual heartbeat.
pub async fn next<T>(inbound: &mut Streaming<T>, patience: impl Fn() -> Duration) -> Option<Result<Option<T>, Status>> {
    HeartbeatInterval::default().next(inbound, patience).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_times_follow_the_heartbeat() {
        let times = |millis| {
            let interval = HeartbeatInterval::from_millis(millis);
            (interval.get(), interval.look(), interval.late())
        };
        for unsaid_or_wrong in [0, 999, 1_000, 4_001, u32::MAX] {
            assert_eq!(times(unsaid_or_wrong), (HEARTBEAT, LOOK, LATE));
        }
        assert_eq!(times(4_000), (Duration::from_secs(4), Duration::from_secs(5), GONE));
    }
}
