//! Exponential backoff for every retry in Xebec.
//!
//! These functions only compute delays. Callers own the clock, the failure count and any jitter, so that pure crates
//! and the simulation can use them.

use std::time::Duration;

/// Returns `initial`, doubled `doublings` times and capped at `max`.
pub fn delay(initial: Duration, max: Duration, doublings: u32) -> Duration {
    initial.saturating_mul(2_u32.saturating_pow(doublings)).min(max)
}

/// Returns the delay that follows `previous`: twice as long, at least `initial` and at most `max`.
pub fn next(initial: Duration, max: Duration, previous: Duration) -> Duration {
    delay(previous, max, 1).max(initial).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    const INITIAL: Duration = Duration::from_secs(10);
    const MAX: Duration = Duration::from_secs(300);

    #[test]
    fn delay_doubles_up_to_the_cap_and_never_overflows() {
        let seconds = [0, 1, 4, 5, 32, u32::MAX].map(|doublings| delay(INITIAL, MAX, doublings).as_secs());
        assert_eq!(seconds, [10, 20, 160, 300, 300, 300]);
    }

    #[test]
    fn next_starts_at_the_initial_delay_and_stays_at_the_cap() {
        let seconds = [0, 10, 160, 300, u64::MAX].map(|last| next(INITIAL, MAX, Duration::from_secs(last)).as_secs());
        assert_eq!(seconds, [10, 20, 300, 300, 300]);
    }
}
