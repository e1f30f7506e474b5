//! Types of flag values that have their own syntax: durations, moments, file modes and output formats.

pub(super) mod file_mode;
pub(super) mod format;
pub(super) mod moment;
pub(super) mod span;
