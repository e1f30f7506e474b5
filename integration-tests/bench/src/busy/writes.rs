//! Writes to each server and measures the longest time in which none of them accepted a write.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

const WRITE_INTERVAL: Duration = Duration::from_millis(100);
/// A write that takes longer is abandoned, and the next one uses a new connection.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// A target for writes.
pub(super) trait Server {
    type Connection;

    async fn connect(&self) -> Result<Self::Connection>;
    async fn write(&self, connection: &Self::Connection) -> Result<()>;
}

/// Tracks the longest gap between successful writes.
struct Gaps {
    last: Instant,
    longest: Duration,
}

impl Gaps {
    fn new(start: Instant) -> Gaps {
        Gaps { last: start, longest: Duration::ZERO }
    }

    fn record(&mut self, now: Instant) {
        self.longest = self.longest.max(now.saturating_duration_since(self.last));
        self.last = self.last.max(now);
    }
}

/// Writes to all servers until `end`. Returns the longest gap, including the one that ends at `end`.
pub(super) async fn longest_gap(servers: &[impl Server], end: Instant) -> Duration {
    let gaps = RefCell::new(Gaps::new(Instant::now()));
    join_all(servers.iter().map(|server| keep_writing(server, end, &gaps))).await;
    let mut gaps = gaps.into_inner();
    gaps.record(end);
    gaps.longest
}

async fn keep_writing<S: Server>(server: &S, end: Instant, gaps: &RefCell<Gaps>) {
    let mut connection = None;
    while Instant::now() < end {
        match timeout(WRITE_TIMEOUT, write(server, &mut connection)).await.context("write timed out").flatten() {
            Ok(()) => gaps.borrow_mut().record(Instant::now()),
            Err(error) => {
                tracing::debug!(error = format!("{error:#}"), "write failed");
                connection = None;
            }
        }
        sleep(WRITE_INTERVAL).await;
    }
}

async fn write<S: Server>(server: &S, connection: &mut Option<S::Connection>) -> Result<()> {
    let open = match connection.take() {
        Some(open) => open,
        None => server.connect().await?,
    };
    server.write(&open).await?;
    *connection = Some(open);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_gap_is_measured_across_all_servers() {
        let start = Instant::now();
        let instant_at = |seconds: u64| start + Duration::from_secs(seconds);
        let mut gaps = Gaps::new(start);
        [1, 2, 5, 4, 6].into_iter().for_each(|second| gaps.record(instant_at(second)));
        assert_eq!(gaps.longest, Duration::from_secs(3));
        gaps.record(instant_at(10));
        assert_eq!(gaps.longest, Duration::from_secs(4), "the final gap counts");
    }
}
