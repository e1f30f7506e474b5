//! Deprecated aliases that keep renamed and moved exports working.

use std::sync::Arc;

use crate::{Arguments, Budget, EvaluationError, Map, Type, Value};

impl Budget {
    #[deprecated(note = "use `is_exhausted`")]
    pub fn is_spent(&self) -> bool {
        self.is_exhausted()
    }

    #[deprecated(note = "use `remaining`")]
    pub fn left(&self) -> u64 {
        self.remaining()
    }

    #[deprecated(note = "use `sub_budget`")]
    pub fn part(&self, units: u64) -> Self {
        self.sub_budget(units)
    }

    #[deprecated(note = "use `charge`")]
    pub fn take(&mut self, units: u64) -> Result<(), EvaluationError> {
        self.charge(units)
    }

    #[deprecated(note = "use `charge_bytes`")]
    pub fn take_bytes(&mut self, bytes: usize) -> Result<(), EvaluationError> {
        self.charge_bytes(bytes)
    }

    #[deprecated(note = "use `charge_items`")]
    pub fn take_items(&mut self, count: usize) -> Result<(), EvaluationError> {
        self.charge_items(count)
    }
}

impl Map {
    #[deprecated(note = "use `with_default`")]
    pub fn with_absent(self, value: Value) -> Self {
        self.with_default(value)
    }
}

impl Type {
    #[deprecated(note = "use `is_compatible`")]
    pub fn agrees(&self, other: &Self) -> bool {
        self.is_compatible(other)
    }
}

impl<'a> Arguments<'a> {
    #[deprecated(note = "use `return_string`")]
    pub fn give(&mut self, text: impl Into<Arc<str>>) -> Result<Value, EvaluationError> {
        self.return_string(text)
    }

    #[deprecated(note = "use `return_list`")]
    pub fn give_list(&mut self, items: impl IntoIterator<Item = Value>) -> Result<Value, EvaluationError> {
        self.return_list(items)
    }
}
