//! Detects dead and idle stream sessions.
//!
//! A session ends if the client does not answer pings (its machine is down), or if no data was transferred for hours (a
//! forgotten terminal). Silence is not held against the client while we are not reading because of backpressure from
//! the pod, or if it cannot be pinged because its protocol is opaque to us.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// Interval between pings.
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(15);
/// Four unanswered pings.
const PING_TIMEOUT: Duration = Duration::from_secs(60);
/// The kubelet's idle timeout for streams.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
/// A client that reads nothing for this long is stuck.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the client to close after we have sent everything.
pub(super) const LINGER: Duration = Duration::from_secs(5);

/// The activity of one session.
pub(in crate::rest) struct Keepalive {
    start: Instant,
    received: AtomicU64,
    transferred: AtomicU64,
    paused: AtomicBool,
}

impl Keepalive {
    pub(super) fn new() -> Keepalive {
        let zero = || AtomicU64::new(0);
        Keepalive { start: Instant::now(), received: zero(), transferred: zero(), paused: AtomicBool::new(false) }
    }

    /// For a client that cannot be pinged: only the idle timeout applies.
    pub(in crate::rest) fn without_pings() -> Keepalive {
        Keepalive { paused: AtomicBool::new(true), ..Keepalive::new() }
    }

    /// Records that something was received from the client.
    pub(super) fn received(&self) {
        self.received.store(self.now(), Ordering::Relaxed);
    }

    /// Records that data was transferred in either direction.
    pub(in crate::rest) fn transferred(&self) {
        self.transferred.store(self.now(), Ordering::Relaxed);
    }

    /// Runs `work`, during which reading from the client is paused.
    pub(super) async fn while_paused<T>(&self, work: impl Future<Output = T>) -> T {
        self.paused.store(true, Ordering::Relaxed);
        let done = work.await;
        self.received();
        self.paused.store(false, Ordering::Relaxed);
        done
    }

    /// Whether reading is paused.
    pub(super) fn is_paused(&self) -> bool {
        self.paused.load(Ordering::Relaxed)
    }

    /// Waits until the session times out, and returns the reason.
    pub(in crate::rest) async fn expired(&self) -> &'static str {
        let mut tick = tokio::time::interval(PING_INTERVAL);
        loop {
            tick.tick().await;
            if let Some(reason) = self.expiry_reason(millis(self.start.elapsed())) {
                return reason;
            }
        }
    }

    fn expiry_reason(&self, now: u64) -> Option<&'static str> {
        let since = |time: &AtomicU64| now.saturating_sub(time.load(Ordering::Relaxed));
        if !self.is_paused() && since(&self.received) > millis(PING_TIMEOUT) {
            return Some("the client is not responding");
        }
        (since(&self.transferred) > millis(IDLE_TIMEOUT)).then_some("the session was idle for hours")
    }

    fn now(&self) -> u64 {
        millis(self.start.elapsed())
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unanswered_pings_end_a_session_unless_reading_is_paused() {
        let keepalive = Keepalive::new();
        assert_eq!(keepalive.expiry_reason(millis(PING_TIMEOUT)), None);
        assert_eq!(keepalive.expiry_reason(millis(PING_TIMEOUT) + 1), Some("the client is not responding"));
        let paused = keepalive
            .while_paused(async { [PING_TIMEOUT, IDLE_TIMEOUT].map(|span| keepalive.expiry_reason(millis(span) + 1)) });
        let idle = Some("the session was idle for hours");
        assert_eq!(paused.await, [None, idle]);
        assert_eq!(
            [PING_TIMEOUT, IDLE_TIMEOUT].map(|span| Keepalive::without_pings().expiry_reason(millis(span) + 1)),
            [None, idle]
        );
    }
}
