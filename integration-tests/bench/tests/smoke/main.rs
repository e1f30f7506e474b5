//! The benchmarks' own parts against servers of ours: a moment of each load, everything checked, nothing timed.

mod api;
mod busy;
mod network;
mod node;
mod scale;
mod scheduler;
mod store;

use std::time::Duration;

use xebec_bench::load::{Figures, Span};

/// Runs a load for a moment, and again for longer if a busy machine finished no request in it.
async fn measure(load: impl AsyncFn(Span) -> Figures) -> Figures {
    let mut measured = Duration::from_millis(300);
    loop {
        let figures = load(Span { warm_up: Duration::ZERO, measured }).await;
        if figures.count > 0 || measured.as_secs() >= 10 {
            return figures;
        }
        measured *= 6;
    }
}
