//! Tests of the scheduler's decisions: rule by rule, against a slow reference implementation, and for preemption.

// Tests may panic on unexpected errors.
#![allow(clippy::unwrap_used)]

mod devices;
mod devices_reference;
mod fixtures;
mod preemption;
mod profiles;
mod reference;
mod table;
