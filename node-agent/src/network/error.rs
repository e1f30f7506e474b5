//! What can go wrong with the node's network.

use std::io;
use std::path::PathBuf;

use xebec_node_plan::cni::ConfigError;

use crate::saved::SaveError;

/// An operation on the node's network failed. Every operation may be repeated.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// No pod subnet has been allocated to this node yet, or it is not programmed.
    #[error("the pod network is not ready: no subnet has been allocated to this node yet")]
    NotReady,
    /// The node has not programmed yet who may speak with the pod.
    #[error("the network policies of the pod are not programmed yet")]
    Unprogrammed,
    /// Every address of the node's pod subnet is in use.
    #[error("no free address in {subnet}")]
    Exhausted {
        /// The node's pod subnet.
        subnet: String,
    },
    /// Another pod has the port of the node that this one asks for.
    #[error("port {port} of this node leads to another pod")]
    PortTaken {
        /// Port and protocol.
        port: String,
    },
    /// A netlink request failed.
    #[error("cannot {operation}")]
    Netlink {
        /// What was attempted, with the object's name.
        operation: String,
        /// The kernel's answer.
        #[source]
        source: Box<rtnetlink::Error>,
    },
    /// A device that should exist does not.
    #[error("no network device {0}")]
    NoDevice(String),
    /// The address by which other nodes know this one has been removed.
    #[error(
        "the node's address {0} is on no device any more; put it back, or restart the agent with the new one as --node-address"
    )]
    AddressGone(std::net::IpAddr),
    /// Rules were changed, and the agent knows no complete state to restore.
    #[error("the rules cannot be restored until a master is reached")]
    RulesUnknown,
    /// With encryption, too little of each packet would be left for pods.
    #[error("encryption over IPv6 needs an MTU of {least} between nodes, and this one has {mtu}")]
    SmallPackets {
        /// What the node's device takes.
        mtu: u32,
        /// What it would have to take.
        least: u32,
    },
    /// A file, a sysctl or a namespace could not be used.
    #[error("cannot {operation} {path}")]
    Io {
        /// What was attempted.
        operation: &'static str,
        /// On which file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// A plugin did not do what it was asked.
    #[error("the CNI plugin {plugin} failed to {command}: {message}")]
    Plugin {
        /// Its program.
        plugin: String,
        /// What it was asked.
        command: &'static str,
        /// What it said.
        message: String,
    },
    /// Plugins are to connect pods, and nobody has said how.
    #[error("no file in {directory} describes the network of pods")]
    NoNetwork {
        /// Where it should be.
        directory: PathBuf,
    },
    /// It is not understood how.
    #[error("{path} does not describe a network")]
    BadNetwork {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        source: ConfigError,
    },
    /// Ports of the node are asked for where nobody can lead them to pods.
    #[error("no CNI plugin of the network leads ports of the node (hostPort) to pods; portmap does")]
    NoPortMapping,
    /// nft refused a transaction; nothing of it was applied.
    #[error("nft refused the rules: {message}")]
    Nft {
        /// What it said.
        message: String,
    },
    /// nft did not finish in time.
    #[error("nft did not finish in time")]
    NftTimeout,
}

impl From<SaveError> for NetworkError {
    fn from(SaveError { operation, path, source }: SaveError) -> NetworkError {
        NetworkError::Io { operation, path, source }
    }
}
