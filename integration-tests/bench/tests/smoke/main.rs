//! Smoke tests of the benchmarks against Xebec: each workload runs briefly, and its results are checked but not its
//! speed.

mod api;
mod busy;
mod network;
mod node;
mod scale;
mod scheduler;
mod store;

use std::time::Duration;

use xebec_bench::load::{RunDuration, RunStats};

/// Runs a workload briefly, and again for longer if no request completed because the machine is busy.
async fn measure(load: impl AsyncFn(RunDuration) -> RunStats) -> RunStats {
    let mut measured = Duration::from_millis(300);
    loop {
        let figures = load(RunDuration { warm_up: Duration::ZERO, measured }).await;
        if figures.count > 0 || measured.as_secs() >= 10 {
            return figures;
        }
        measured *= 6;
    }
}
