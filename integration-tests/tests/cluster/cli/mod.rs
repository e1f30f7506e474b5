//! Scenarios for the `xebec` command line: its output, `logs`, `plan`, `dev`, and the getting-started page.

pub(crate) mod console;
pub(crate) mod dev_cluster;
pub(crate) mod follow_logs;
pub(crate) mod getting_started;
pub(crate) mod mistakes;
pub(crate) mod plan;
pub(crate) mod transcripts;
