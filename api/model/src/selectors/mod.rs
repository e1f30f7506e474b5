//! Selectors that choose objects by their labels.

mod label;

pub use label::{LabelSelector, Operator, Requirement, SelectorError};
