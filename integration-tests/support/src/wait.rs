//! Polling with a deadline, for the tests of all crates.
//!
//! [`until`] retries a fallible attempt and reports its last error. [`becomes_true`] polls a cheap condition, and leaves the message
//! to the caller's `assert!`. Each has an async form that follows tokio's clock, so it also works when a test pauses that clock.
//! The deadline is checked between attempts: an attempt is never cancelled.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

/// The first interval between two attempts. Conditions keep it, because some of them hold only briefly.
const MIN_INTERVAL: Duration = Duration::from_millis(5);
/// An attempt often starts a process, so a long wait backs off to this interval.
const MAX_INTERVAL: Duration = Duration::from_millis(100);

/// An error that retrying cannot fix, such as a process that has exited.
#[derive(Debug)]
pub struct PermanentError(pub String);

impl std::fmt::Display for PermanentError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PermanentError {}

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Aborts every current and future wait until `resume` is called. Used on Ctrl-C.
pub fn interrupt() {
    INTERRUPTED.store(true, Ordering::Relaxed);
}

/// Allows waits again, so that a graceful shutdown can use them.
pub fn resume() {
    INTERRUPTED.store(false, Ordering::Relaxed);
}

/// Whether `interrupt` is in effect.
pub fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// The error of an attempt, for crates that do not depend on `anyhow`.
pub fn reason(message: impl std::fmt::Display) -> anyhow::Error {
    anyhow!("{message}")
}

/// Retries `attempt` until it succeeds, fails with a [`PermanentError`] or `timeout` has passed. Its last error is then the cause.
pub fn until<T>(description: &str, timeout: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    while !is_interrupted() {
        match next_step(description, timeout, attempt(), started.elapsed()) {
            ControlFlow::Break(result) => return result,
            ControlFlow::Continue(interval) => std::thread::sleep(interval),
        }
    }
    Err(anyhow!("interrupted while waiting for {description}"))
}

/// The async form of [`until`].
pub async fn until_async<T>(
    description: &str,
    timeout: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let started = tokio::time::Instant::now();
    while !is_interrupted() {
        let outcome = attempt().await;
        let interval = match next_step(description, timeout, outcome, started.elapsed()) {
            ControlFlow::Break(result) => return result,
            ControlFlow::Continue(interval) => interval,
        };
        tokio::time::sleep(interval).await;
    }
    Err(anyhow!("interrupted while waiting for {description}"))
}

/// Whether `condition` holds before `timeout` has passed.
#[must_use]
pub fn becomes_true(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let started = Instant::now();
    while !condition() {
        if started.elapsed() >= timeout {
            return false;
        }
        std::thread::sleep(MIN_INTERVAL);
    }
    true
}

/// The async form of [`becomes_true`].
pub async fn becomes_true_async(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let started = tokio::time::Instant::now();
    while !condition() {
        if started.elapsed() >= timeout {
            return false;
        }
        tokio::time::sleep(MIN_INTERVAL).await;
    }
    true
}

/// The result of the wait, or the time to sleep before the next attempt.
fn next_step<T>(
    description: &str,
    timeout: Duration,
    outcome: Result<T>,
    elapsed: Duration,
) -> ControlFlow<Result<T>, Duration> {
    match outcome {
        Err(error) if elapsed < timeout && !error.is::<PermanentError>() => {
            ControlFlow::Continue((elapsed / 4).clamp(MIN_INTERVAL, MAX_INTERVAL))
        }
        last => {
            ControlFlow::Break(last.with_context(|| format!("waited {:.0} s for {description}", elapsed.as_secs_f64())))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Fails with the number of the attempt, until the third.
    fn succeed_on_third_attempt(attempts: &mut u32) -> Result<u32> {
        *attempts += 1;
        if *attempts == 3 { Ok(3) } else { Err(reason(format!("attempt {attempts}"))) }
    }

    #[test]
    fn interval_grows_up_to_its_maximum() {
        let interval = |millis| next_step::<()>("x", MINUTE, Err(reason("no")), Duration::from_millis(millis));
        let intervals = [0, 200, 30_000].map(|millis| interval(millis).continue_value().unwrap());
        assert_eq!(intervals, [MIN_INTERVAL, Duration::from_millis(50), MAX_INTERVAL]);
    }

    #[test]
    fn timeout_reports_what_was_awaited_and_the_last_error() {
        let result = next_step::<()>("the pod", MINUTE, Err(reason("it is pending")), MINUTE).break_value().unwrap();
        assert_eq!(format!("{:#}", result.unwrap_err()), "waited 60 s for the pod: it is pending");
    }

    #[test]
    fn permanent_error_ends_the_wait() {
        let outcome = Err(PermanentError("it has exited".to_owned()).into());
        assert!(next_step::<()>("x", MINUTE, outcome, Duration::ZERO).break_value().unwrap().is_err());
    }

    #[test]
    fn blocking_forms_retry_until_success_or_timeout() {
        let (mut first, mut second) = (0, 0);
        assert_eq!(until("x", MINUTE, || succeed_on_third_attempt(&mut first)).unwrap(), 3);
        assert!(becomes_true(MINUTE, || succeed_on_third_attempt(&mut second).is_ok()));
        assert!(until("x", Duration::ZERO, || succeed_on_third_attempt(&mut 0)).is_err());
        assert!(!becomes_true(Duration::ZERO, || false));
    }

    #[tokio::test]
    async fn async_forms_retry_until_success_or_timeout() {
        let (mut first, mut second) = (0, 0);
        assert_eq!(until_async("x", MINUTE, async || succeed_on_third_attempt(&mut first)).await.unwrap(), 3);
        assert!(becomes_true_async(MINUTE, || succeed_on_third_attempt(&mut second).is_ok()).await);
        assert!(until_async("x", Duration::ZERO, async || succeed_on_third_attempt(&mut 0)).await.is_err());
        assert!(!becomes_true_async(Duration::ZERO, || false).await);
    }
}
