//! Measures what a member does: Prometheus histograms and counters, and warnings about slow operations.

mod instruments;
mod slow;

pub(crate) use instruments::{HeartbeatGuard, Instruments};
pub use slow::SlowLog;
