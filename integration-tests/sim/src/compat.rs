//! Deprecated aliases that keep renamed and moved exports working.

#[deprecated(note = "use `LatencyScenario`")]
pub use crate::LatencyScenario as Distance;
use crate::Report;

impl Report {
    #[deprecated(note = "use `passed`")]
    pub fn is_good(&self) -> bool {
        self.passed()
    }
}

impl crate::Scenario {
    #[deprecated(note = "use `with_seed`")]
    pub fn of(seed: u64) -> crate::Scenario {
        Self::with_seed(seed)
    }
}
