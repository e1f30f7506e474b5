//! Retries runtime calls that time out while the agent starts.

use std::time::Duration;

use xebec_proto::causes::chain;

use super::RuntimeError;

const RETRY_DELAY: Duration = Duration::from_millis(10);
/// A runtime whose calls keep timing out for this long is broken, not slow.
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(300);

/// Retries a runtime call that times out. Used during agent startup, where a single timeout would be fatal.
pub(crate) async fn retry_timeouts<T, F>(mut call: impl FnMut() -> F) -> Result<T, RuntimeError>
where
    F: Future<Output = Result<T, RuntimeError>>,
{
    let started = tokio::time::Instant::now();
    loop {
        match call().await {
            Err(error @ RuntimeError::Timeout { .. }) if started.elapsed() < RUNTIME_TIMEOUT => {
                tracing::warn!(error = chain(&error), "the container runtime is slow to respond; retrying");
            }
            done => return done,
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn calls_that_time_out_are_retried() {
        let timeout = || Err(RuntimeError::Timeout { operation: "list", object: "containers".into() });
        let mut answers = vec![Ok(7), timeout(), timeout()];
        assert_eq!(retry_timeouts(|| std::future::ready(answers.pop().unwrap())).await.unwrap(), 7);
    }
}
