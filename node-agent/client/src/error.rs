//! Errors in joining a cluster.

use std::io;
use std::path::PathBuf;

use xebec_proto::endpoint::EndpointError;
use xebec_proto::join::JoinError;
use xebec_proto::tls::TlsError;
use xebec_proto::token::TokenError;

/// The agent could not join or rejoin a cluster. Once it is a member, none of these can occur.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// The data directory has no membership, and no server and token were given.
    #[error(
        "this node is not a member of a cluster: give the address of a master (--server) and a join token (--token)"
    )]
    NotInvited,
    /// A master's address is invalid.
    #[error(transparent)]
    Server(#[from] EndpointError),
    #[error("the join token cannot be read")]
    Token(#[from] TokenError),
    /// The cluster rejected this node.
    #[error("joining the cluster failed")]
    Join(#[source] Box<JoinError>),
    /// Cluster information, as received or as saved, is invalid.
    #[error("the cluster's {what} {value:?} cannot be read")]
    Cluster { what: &'static str, value: String },
    /// The saved certificates are unusable.
    #[error("the node's certificates in {path} are unusable")]
    Certificates {
        /// The directory with the certificates.
        path: PathBuf,
        #[source]
        source: TlsError,
    },
    /// A file operation failed.
    #[error("cannot {operation} {path}")]
    Io {
        /// The operation, as a verb.
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}
