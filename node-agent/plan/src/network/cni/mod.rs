//! Builds the input of Container Network Interface (CNI) plugins and parses their results.
//!
//! A network is described in a configuration file. Its plugins are called in order, each with the result of the
//! previous one.

mod network;
mod result;

pub use network::{CniCommand, ConfigError, PluginNetwork, PortMapping, select_config_file};
pub use result::{Attachment, ResultError, error_message, parse_result};

/// The name of a pod's primary network interface.
pub const DEVICE: &str = "eth0";
