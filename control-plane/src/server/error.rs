//! The errors that keep a master from starting.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use xebec_apiserver::authn::jwt::KeyError;
use xebec_apiserver::encryption::{KeyId, PolicyError};
use xebec_model::networking::family::Family;
use xebec_proto::join::JoinError;
use xebec_proto::tls::TlsError;
use xebec_store::StoreError;

use crate::bootstrap::tokens::TokensError;
use crate::pki::PkiError;

/// An error while starting a master.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The data directory is empty, and no flag selects a cluster.
    #[error("{} holds no cluster: create one with --cluster-init, or join one with --server and --token", path.display())]
    NoCluster { path: PathBuf },
    #[error("--cluster-init and --server are mutually exclusive: the first creates a cluster, the second joins one")]
    Ambiguous,
    /// The name is not valid in certificates and addresses.
    #[error("invalid master name {name:?}: must be a DNS name of lower-case letters, digits, `-` and `.`")]
    Name { name: String },
    /// The pod or Service CIDR is invalid.
    #[error("{what} {cidr} cannot be used: {reason}")]
    Network {
        /// `cluster CIDR` or `service CIDR`.
        what: &'static str,
        cidr: String,
        reason: &'static str,
    },
    /// The CIDRs of a cluster are immutable.
    #[error("{what} {given} differs from the cluster's {known}, which cannot be changed")]
    OtherNetwork {
        /// `cluster CIDR` or `service CIDR`.
        what: &'static str,
        /// The configured value.
        given: String,
        /// The cluster's current value.
        known: String,
    },
    /// The store holds IPv6 CIDRs that this release cannot decode.
    #[error("failed to decode the store record {place}; it may have been written by a newer release")]
    Ipv6Record {
        place: &'static str,
        #[source]
        source: serde_json::Error,
    },
    /// The advertise address is not a valid destination.
    #[error(
        "other masters cannot connect to {address:?}: set --advertise-address to an IP address or DNS name of \
         this machine"
    )]
    Advertise { address: String },
    /// Pods could not reach the API server at the advertise address.
    #[error(
        "cannot create a cluster with a master at {address}: pods reach masters over {} only, so use an {} \
         address of this machine",
        family.name(), family.name()
    )]
    AdvertiseFamily {
        address: IpAddr,
        /// The cluster's primary address family.
        family: Family,
    },
    /// If auditing is enabled, the master must not serve without it.
    #[error("cannot open the audit log; set --audit-log-path to another path, or to `none` to disable auditing")]
    Audit {
        #[source]
        source: io::Error,
    },
    #[error("cannot listen on {address}")]
    Listen {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
    #[error("cannot start the threads for node sessions")]
    Threads {
        #[source]
        source: io::Error,
    },
    /// A file written by an earlier start is corrupt.
    #[error("{} cannot be read", path.display())]
    MasterFile {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// The key that signs ServiceAccount tokens is unusable.
    #[error("pki/service-account.key cannot be used")]
    ServiceAccountKey(#[from] KeyError),
    /// Without these keys, all Secrets would appear to be deleted.
    #[error(
        "the Secrets are encrypted with {}, which is missing from {}; copy it from `pki/` of another master, \
         or from the copy of `pki/` stored with the backups",
        key_file_names(keys), directory.display()
    )]
    SecretsKeys {
        /// The missing keys.
        keys: Vec<KeyId>,
        /// The directory that should contain them.
        directory: PathBuf,
    },
    /// The store's encryption policy for Secrets is unusable.
    #[error(transparent)]
    SecretsPolicy(#[from] PolicyError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The join failed because of the token or the server address.
    #[error("cannot join the cluster")]
    Join(#[from] JoinError),
    /// The cluster issued certificates, but then did not add this master as a member.
    #[error("the cluster did not add this master as a member: {}", status.message())]
    AddMember { status: Box<tonic::Status> },
    #[error(
        "this master was removed from its cluster and no longer serves; to rejoin, create a token on another \
         master (`xebec token create --role server`) and start with --server and --token, or move {} aside",
        path.display()
    )]
    Removed { path: PathBuf },
    /// The master is a Raft member, but its store is empty.
    #[error(
        "{} has lost data that this master acknowledged as a member, so it must not vote under its old id; on \
         another master, remove it (`xebec cluster remove-member {name}`) and create a token (`xebec token \
         create --role server`), then empty {} and join again",
        store.display(), data_dir.display()
    )]
    Emptied { store: PathBuf, data_dir: PathBuf, name: String },
    /// The store is damaged, and no quorum is available to rebuild it from.
    #[error(
        "{} is damaged ({reason}), so this master cannot serve. It rejoins automatically if a majority of the \
         masters responds, but that is not the case: {obstacle}. Start the others, then restart this master. \
         If they are lost, recover from a master with an intact disk (`xebec cluster recover`), or from a \
         snapshot (`xebec snapshot restore`). If only the end of the log is missing, `xebec cluster recover` \
         also works here, without the writes that were in it",
        path.display()
    )]
    Damaged {
        /// The damaged file or directory.
        path: PathBuf,
        reason: String,
        /// Why the other masters cannot rebuild this one.
        obstacle: String,
    },
    /// A recovery was requested although the cluster can still reach a quorum.
    #[error(
        "the cluster is not lost: this master and {} form a majority; start this master normally. To recover \
         anyway, stop the others first",
        masters.join(" and ")
    )]
    NotLost {
        /// The names of the masters that responded.
        masters: Vec<String>,
    },
    /// A restored master would run alongside the cluster that it is meant to replace.
    #[error(
        "the cluster still runs on {}, and would accept writes that the restore then discards: stop all masters first \
         (systemctl stop xebec-server). To replace only this master, remove it and join it again instead",
        masters.join(" and ")
    )]
    StillRunning {
        /// The names of the masters that responded.
        masters: Vec<String>,
    },
    #[error("cannot move {} aside", path.display())]
    Move {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("the store cannot {operation}")]
    Store {
        /// The operation that failed, as a verb phrase.
        operation: &'static str,
        #[source]
        source: StoreError,
    },
    #[error("cannot create the initial join tokens")]
    Tokens(#[from] TokensError),
    /// The first master of a new cluster normally becomes the leader within a second.
    #[error("the new cluster has no leader and no default objects after {seconds} s")]
    NoLeader { seconds: u64 },
}

fn key_file_names(keys: &[KeyId]) -> String {
    keys.iter().map(|id| format!("secrets-{id}.key")).collect::<Vec<_>>().join(" and ")
}
