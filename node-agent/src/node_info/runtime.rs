//! Decides whether the container runtime counts as healthy.

use std::time::Duration;

use tokio::time::Instant;

/// How long the runtime may be unresponsive. Containers keep running without it, and it recovers faster than this from
/// a crash or an upgrade; a node that became NotReady meanwhile would lose its pods needlessly.
const OUTAGE_GRACE_PERIOD: Duration = Duration::from_secs(30);

/// Tracks when the runtime last responded.
#[derive(Debug, Default)]
pub struct RuntimeHealth {
    last_response: Option<Instant>,
}

impl RuntimeHealth {
    /// Records whether the runtime responds now, and returns whether it counts as healthy. It is unhealthy until its
    /// first response.
    pub fn record(&mut self, responds: bool, now: Instant) -> bool {
        if responds {
            self.last_response = Some(now);
        }
        self.last_response
            .is_some_and(|last_response| now.saturating_duration_since(last_response) < OUTAGE_GRACE_PERIOD)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_outage_does_not_make_the_runtime_unhealthy() {
        let (mut runtime, start) = (RuntimeHealth::default(), Instant::now());
        let mut is_healthy =
            |second: u64, responds: bool| runtime.record(responds, start + Duration::from_secs(second));
        assert!(!is_healthy(0, false), "the runtime has not responded yet");
        assert!(is_healthy(1, true));
        assert!(is_healthy(2, false));
        assert!(is_healthy(30, false));
        assert!(!is_healthy(31, false));
        assert!(is_healthy(40, true), "one response is enough to recover");
        assert!(is_healthy(69, false));
        assert!(!is_healthy(70, false));
    }
}
