//! A bandwidth limit for background transfers that must not crowd out other traffic.

use std::time::Duration;

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A rate limiter shared by all senders.
#[derive(Clone, Copy, Debug)]
pub struct RateLimiter {
    /// Bytes per second.
    rate: u64,
    /// The time at which the bytes sent so far are paid off.
    next_free: Duration,
}

impl RateLimiter {
    pub fn new(rate: u64) -> RateLimiter {
        RateLimiter { rate: rate.max(1), next_free: Duration::ZERO }
    }

    /// Returns how long to wait before sending `bytes`. `now` is measured from an arbitrary start. Idle time earns no
    /// credit.
    pub fn reserve(&mut self, bytes: u64, now: Duration) -> Duration {
        let start = self.next_free.max(now);
        self.next_free = start + Duration::from_nanos(bytes.saturating_mul(NANOS_PER_SECOND) / self.rate);
        start - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combined_rate_stays_within_the_limit() {
        let (mut limiter, second) = (RateLimiter::new(1000), Duration::from_secs(1));
        assert_eq!(limiter.reserve(500, Duration::ZERO), Duration::ZERO);
        assert_eq!(limiter.reserve(1500, Duration::ZERO), second / 2);
        assert_eq!(limiter.reserve(1000, second), second, "the first two sends take two seconds");
        assert_eq!(limiter.reserve(1000, second * 60), Duration::ZERO);
        assert_eq!(limiter.reserve(1000, second * 60), second, "an idle minute earns no credit");
    }
}
