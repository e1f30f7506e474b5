//! Types of flag values that have their own syntax: durations, file modes and output formats.

pub(super) mod file_mode;
pub(super) mod format;
pub(super) mod span;
