//! Multi-version storage: the versions of each key, and iteration over keys at one revision.

pub(crate) mod chain;
pub(crate) mod range;
pub(crate) mod version;
