//! Helpers shared by the tests of all crates. This crate depends on no product crate, so every one of them can use it.

// Modules in layers, lowest first: each uses only earlier groups.

pub mod machine;

pub mod skip;
pub mod wait;

pub mod clients;
