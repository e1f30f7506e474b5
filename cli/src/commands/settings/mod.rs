//! Commands for the client itself: its kubeconfig, plugins, shell completion and documentation.

pub(crate) mod completion;
pub(super) mod config;
pub(crate) mod man;
pub(crate) mod options;
pub(crate) mod plugin;
