//! Calls admission at the right points of a request. The plugins, policies and webhook clients themselves are in
//! [`crate::admission`].

pub(super) mod builtin;
pub(super) mod dynamic;
