//! Throttles how fast a master starts its own writes: those of the controllers, of the scheduler, and for node reports.
//!
//! Tens of thousands of writes may be ready at once. If all started, every task on the request threads would wait
//! seconds each time it is scheduled: user requests, requests forwarded by followers, and the writes themselves, which
//! would time out and be retried. So only a few start each time those threads have run their other ready tasks. This
//! costs nothing on a master with idle CPUs, and a write that waits for a disk or a webhook does not delay the start of
//! others.

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::yield_now;

/// How many writes start together. They share one message to each master and one fsync, and take a few milliseconds of
/// CPU time.
const BURST: usize = 16;

/// A FIFO queue of writes. Clones share the queue.
#[derive(Clone)]
pub(crate) struct Throttle(Arc<Semaphore>);

impl Default for Throttle {
    fn default() -> Throttle {
        Throttle(Arc::new(Semaphore::new(BURST)))
    }
}

impl Throttle {
    /// Waits until a write may start. The write's deadline should count from then.
    pub(crate) async fn wait(&self) {
        let _permit = self.0.acquire().await;
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Spawns `count` writes that never finish, and returns a counter of those that have started.
    fn flood(count: usize) -> Arc<AtomicUsize> {
        let (throttle, started) = (Throttle::default(), Arc::new(AtomicUsize::new(0)));
        for _ in 0..count {
            let (throttle, started) = (throttle.clone(), started.clone());
            tokio::spawn(async move {
                throttle.wait().await;
                started.fetch_add(1, Ordering::Relaxed);
                pending::<()>().await;
            });
        }
        started
    }

    /// Simulates a request, and returns how many writes had started when it ran.
    async fn request(started: Arc<AtomicUsize>) -> usize {
        tokio::spawn(async move { started.load(Ordering::Relaxed) }).await.unwrap()
    }

    #[tokio::test]
    async fn requests_wait_for_few_writes_and_slow_writes_block_no_others() {
        const WRITES: usize = 10_000;
        let started = flood(WRITES);
        // After this, all writes are queued.
        tokio::spawn(async {}).await.unwrap();
        let mut before = started.load(Ordering::Relaxed);
        assert!(before < WRITES / 2, "{before} writes started at once");
        while before < WRITES {
            let now = request(started.clone()).await;
            assert!(now - before <= 4 * BURST, "a request waited for {} writes", now - before);
            before = now;
        }
    }
}
