//! Runtime cost limit for evaluations.

use crate::EvaluationError;

/// The remaining cost that evaluations may spend. One unit is one evaluation step, or ten bytes of text processed.
#[derive(Debug, PartialEq, Eq)]
pub struct Budget {
    remaining: u64,
}

const BYTES_PER_UNIT: usize = 10;

impl Budget {
    pub fn new(units: u64) -> Self {
        Self { remaining: units }
    }

    pub fn remaining(&self) -> u64 {
        self.remaining
    }

    /// Whether the budget is exhausted, so that any further charge fails.
    pub fn is_exhausted(&self) -> bool {
        self.remaining == 0
    }

    /// Charges `units`. If too few remain, drops the budget to zero and returns an error.
    pub fn charge(&mut self, units: u64) -> Result<(), EvaluationError> {
        if units > self.remaining {
            self.remaining = 0;
            return Err(EvaluationError::OutOfBudget);
        }
        self.remaining -= units;
        Ok(())
    }

    /// Charges for `count` list or map elements.
    pub fn charge_items(&mut self, count: usize) -> Result<(), EvaluationError> {
        self.charge(u64::try_from(count).unwrap_or(u64::MAX))
    }

    /// Charges for processing `bytes` of text.
    pub fn charge_bytes(&mut self, bytes: usize) -> Result<(), EvaluationError> {
        self.charge_items(bytes.div_ceil(BYTES_PER_UNIT))
    }

    /// Returns a sub-budget of at most `units`. Its usage is charged to this budget when it is [settled](Self::settle).
    pub fn sub_budget(&self, units: u64) -> Self {
        Self::new(units.min(self.remaining))
    }

    /// Charges what a [sub-budget](Self::sub_budget) of at most `units` has used.
    pub fn settle(&mut self, units: u64, sub_budget: &Self) {
        let granted = units.min(self.remaining);
        self.remaining -= granted.saturating_sub(sub_budget.remaining);
    }
}
