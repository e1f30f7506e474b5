//! Errors of the node's network.

use std::io;
use std::path::PathBuf;

use xebec_node_host::saved::SaveError;
use xebec_node_plan::network::cni::ConfigError;

/// An operation on the node's network failed. Every operation is safe to retry.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// No pod subnet has been allocated to this node yet, or it is not programmed.
    #[error("the pod network is not ready: no subnet has been allocated to this node yet")]
    NotReady,
    /// The node has not programmed the pod's network policies yet.
    #[error("the network policies of the pod are not programmed yet")]
    Unprogrammed,
    /// Every address of the node's pod subnet is in use.
    #[error("no free address in {subnet}")]
    Exhausted {
        /// The node's pod subnet.
        subnet: String,
    },
    /// Another pod already has the requested host port.
    #[error("host port {port} is already used by another pod")]
    PortTaken {
        /// Port and protocol.
        port: String,
    },
    /// A netlink request failed.
    #[error("cannot {operation}")]
    Netlink {
        /// What was attempted, with the object's name.
        operation: String,
        #[source]
        source: Box<rtnetlink::Error>,
    },
    /// A device that should exist is missing.
    #[error("no network device {0}")]
    NoDevice(String),
    /// The node's address has been removed from its device.
    #[error(
        "the node's address {0} is no longer on any device; restore it, or restart the agent with the new \
         address as --node-address"
    )]
    AddressGone(std::net::IpAddr),
    /// The rules were modified, and the agent has no complete state to restore them from.
    #[error("the rules cannot be restored until a master is reached")]
    RulesUnknown,
    /// The MTU is too small to carry pod traffic with encryption.
    #[error("encryption over IPv6 needs an MTU of {least} between nodes, but this node has {mtu}")]
    SmallPackets {
        /// The MTU of the node's device.
        mtu: u32,
        /// The required MTU.
        least: u32,
    },
    /// An operation on a file, a sysctl or a namespace failed.
    #[error("cannot {operation} {path}")]
    Io {
        /// The operation, as a verb phrase.
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A CNI plugin failed.
    #[error("the CNI plugin {plugin} failed to {command}: {message}")]
    Plugin {
        /// The name of its binary.
        plugin: String,
        /// The CNI command.
        command: &'static str,
        /// The plugin's error message.
        message: String,
    },
    /// CNI plugins are enabled, but there is no network configuration.
    #[error("no CNI network configuration found in {directory}")]
    NoNetwork {
        /// The CNI configuration directory.
        directory: PathBuf,
    },
    /// A CNI network configuration is invalid.
    #[error("invalid CNI network configuration in {path}")]
    BadNetwork {
        path: PathBuf,
        #[source]
        source: ConfigError,
    },
    /// A pod requests host ports, but no CNI plugin supports them.
    #[error("no CNI plugin of the network supports hostPort; add the portmap plugin")]
    NoPortMapping,
    /// nft rejected a transaction; none of it was applied.
    #[error("nft refused the rules: {message}")]
    Nft {
        /// nft's error output.
        message: String,
    },
    #[error("nft did not finish in time")]
    NftTimeout,
}

impl From<SaveError> for NetworkError {
    fn from(SaveError { operation, path, source }: SaveError) -> NetworkError {
        NetworkError::Io { operation, path, source }
    }
}
