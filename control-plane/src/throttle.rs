//! How fast a master begins writes of its own: those of controllers, of the scheduler, and of what nodes report.
//!
//! There may be work for tens of thousands at once. If all began, every task on the threads of requests would wait seconds for each of its
//! turns: users' requests, what followers forward, and the writes themselves, which would run out of time and be tried again. So a few
//! begin each time that these threads have been through what else they had to do. That costs a master with idle processors nothing, and
//! a write that waits for a disk or a webhook keeps no other from beginning.

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::yield_now;

/// So many begin together. They share a message to each master and its sync, and take some milliseconds of a processor.
const BURST: usize = 16;

/// One queue of writes, first come first served. A clone is another handle.
#[derive(Clone)]
pub(crate) struct Throttle(Arc<Semaphore>);

impl Default for Throttle {
    fn default() -> Throttle {
        Throttle(Arc::new(Semaphore::new(BURST)))
    }
}

impl Throttle {
    /// Waits until a write may begin. Its deadline counts from then.
    pub(crate) async fn wait(&self) {
        let _place = self.0.acquire().await;
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Writes that never end, and how many of them have begun.
    fn flood(count: usize) -> Arc<AtomicUsize> {
        let (throttle, begun) = (Throttle::default(), Arc::new(AtomicUsize::new(0)));
        for _ in 0..count {
            let (throttle, begun) = (throttle.clone(), begun.clone());
            tokio::spawn(async move {
                throttle.wait().await;
                begun.fetch_add(1, Ordering::Relaxed);
                pending::<()>().await;
            });
        }
        begun
    }

    /// How many have begun when it has its turn.
    async fn request(begun: Arc<AtomicUsize>) -> usize {
        tokio::spawn(async move { begun.load(Ordering::Relaxed) }).await.unwrap()
    }

    #[tokio::test]
    async fn a_request_waits_for_a_few_writes_and_no_write_for_the_end_of_another() {
        const WRITES: usize = 10_000;
        let begun = flood(WRITES);
        // From here on all stand in line.
        tokio::spawn(async {}).await.unwrap();
        let mut before = begun.load(Ordering::Relaxed);
        assert!(before < WRITES / 2, "{before} have begun at once");
        while before < WRITES {
            let now = request(begun.clone()).await;
            assert!(now - before <= 4 * BURST, "a request has waited for {} writes", now - before);
            before = now;
        }
    }
}
