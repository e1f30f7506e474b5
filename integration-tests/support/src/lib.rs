//! Helpers shared by the tests of all crates. This crate depends on no product crate, so every one of them can use it.

pub mod skip;
pub mod wait;
