//! Why a master does not start.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use xebec_api::family::Family;
use xebec_proto::join::JoinError;
use xebec_proto::tls::TlsError;
use xebec_store::StoreError;

use crate::authn::jwt::KeyError;
use crate::bootstrap::tokens::TokensError;
use crate::encryption::{KeyId, PolicyError};
use crate::pki::PkiError;

/// A master could not be started.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The data directory is empty, and nothing says which cluster to be in.
    #[error("{} holds no cluster: start a new one with --cluster-init, or join one with --server and --token", path.display())]
    NoCluster {
        /// The data directory.
        path: PathBuf,
    },
    /// A new cluster and one to join, both.
    #[error("--cluster-init starts a new cluster, --server joins one: give one of both")]
    Ambiguous,
    /// The name cannot be in certificates and addresses.
    #[error(
        "{name:?} cannot be the name of a master: it must be a DNS name of lower-case letters, digits, `-` and `.`"
    )]
    Name {
        /// As it was given.
        name: String,
    },
    /// The addresses for pods or services cannot be used.
    #[error("{what} {cidr} cannot be used: {reason}")]
    Network {
        /// `cluster CIDR` or `service CIDR`.
        what: &'static str,
        /// As it was given.
        cidr: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// A cluster keeps the ranges that it has.
    #[error("{what} {given} is not the cluster's, which is {known} and stays")]
    OtherNetwork {
        /// `cluster CIDR` or `service CIDR`.
        what: &'static str,
        /// As it was given.
        given: String,
        /// What the cluster has.
        known: String,
    },
    /// The store holds ranges of IPv6 that this release cannot read.
    #[error("the store's record {place} cannot be read: was it written by a newer release?")]
    Ipv6Record {
        /// Which.
        place: &'static str,
        /// What is wrong with it.
        #[source]
        source: serde_json::Error,
    },
    /// Others would be told an address that nobody can dial.
    #[error(
        "{address:?} cannot be dialled by the other masters: give --advertise-address an IP address or DNS name of this machine"
    )]
    Advertise {
        /// As it was given.
        address: String,
    },
    /// No pod would reach the API.
    #[error(
        "a new cluster cannot begin with a master at {address}: pods reach masters over {} only, so give an {} address of this machine",
        family.name(), family.name()
    )]
    AdvertiseFamily {
        /// As it was given.
        address: IpAddr,
        /// That of the cluster's first addresses.
        family: Family,
    },
    /// Nothing may happen that is not recorded, if it is to be.
    #[error("cannot keep audit records; --audit-log-path says where, `none` does without")]
    Audit {
        /// As the system said it.
        #[source]
        source: io::Error,
    },
    /// A port could not be opened.
    #[error("cannot listen on {address}")]
    Listen {
        /// Where.
        address: SocketAddr,
        /// As the system said it.
        #[source]
        source: io::Error,
    },
    /// The system has no threads for nodes' sessions.
    #[error("cannot start the threads for the sessions of nodes")]
    Threads {
        /// As the system said it.
        #[source]
        source: io::Error,
    },
    /// What an earlier start has left is damaged.
    #[error("{} cannot be read", path.display())]
    MasterFile {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        source: serde_json::Error,
    },
    /// Certificates or their files.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// The key that tokens of service accounts are signed with.
    #[error("pki/service-account.key cannot be used")]
    ServiceAccountKey(#[from] KeyError),
    /// Without their keys, all Secrets would seem to be gone.
    #[error(
        "the Secrets are encrypted with {}, which {} does not have; copy it there from `pki/` of another master, or from the copy \
         of `pki/` that is kept with the backups",
        files(keys), directory.display()
    )]
    SecretsKeys {
        /// Those that are missing.
        keys: Vec<KeyId>,
        /// Where they should be.
        directory: PathBuf,
    },
    /// What the store says of encrypted Secrets.
    #[error(transparent)]
    SecretsPolicy(#[from] PolicyError),
    /// TLS could not be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The token or the cluster's address led nowhere.
    #[error("cannot join the cluster")]
    Join(#[from] JoinError),
    /// The cluster gave certificates, and then did not take this master as a member.
    #[error("the cluster did not take this master as a member: {}", status.message())]
    AddMember {
        /// Its answer.
        status: Box<tonic::Status>,
    },
    /// It was removed.
    #[error(
        "this master was removed from its cluster and does not serve any more; to join again, make a token on another \
         master (`xebec token create --role server`) and start with --server and --token, or empty {}",
        path.display()
    )]
    Removed {
        /// The data directory.
        path: PathBuf,
    },
    /// A member without its memory.
    #[error(
        "{} has lost what this master has acknowledged as a member, so it must not vote under its old id; on another \
         master, remove it (`xebec cluster remove-member {name}`) and make a token (`xebec token create --role server`), \
         then empty {} and join",
        store.display(), data_dir.display()
    )]
    Emptied {
        /// The store's directory.
        store: PathBuf,
        /// The data directory.
        data_dir: PathBuf,
        /// This master's name.
        name: String,
    },
    /// The store is damaged, and there is no majority to make it new from.
    #[error(
        "{} is damaged ({reason}), so this master does not serve. It joins the others anew by itself when a majority of them \
         answers, and none does: {obstacle}. Start the others, then this master again. If they are lost, recover from a master \
         whose disk is good (`xebec cluster recover`), or from a saved state (`xebec snapshot restore`)",
        path.display()
    )]
    Damaged {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
        /// What the others have answered.
        obstacle: String,
    },
    /// Nothing is lost.
    #[error(
        "the cluster is not lost: with this master, {} are a majority of its masters; start this one as it is. If they are \
         not to go on, stop them first",
        masters.join(" and ")
    )]
    NotLost {
        /// The names of those that answer.
        masters: Vec<String>,
    },
    /// A restored master would run beside the cluster that it is to replace.
    #[error(
        "the cluster still runs on {}, and would accept writes that the restore then discards: stop all masters first \
         (systemctl stop xebec-server). To replace only this master, remove it and join it again instead",
        masters.join(" and ")
    )]
    StillRunning {
        /// The names of those that answer.
        masters: Vec<String>,
    },
    /// A file or directory could not be moved.
    #[error("cannot move {} aside", path.display())]
    Move {
        /// Which.
        path: PathBuf,
        /// As the system said it.
        #[source]
        source: io::Error,
    },
    /// The store.
    #[error("the store cannot {operation}")]
    Store {
        /// What it was to do.
        operation: &'static str,
        /// Its answer.
        #[source]
        source: StoreError,
    },
    /// The first join tokens.
    #[error("cannot make the first join tokens")]
    Tokens(#[from] TokensError),
    /// A new cluster's first master leads it within a second, or something is wrong.
    #[error("the new cluster has no leader and no first objects after {seconds} s")]
    NoLeader {
        /// How long was waited.
        seconds: u64,
    },
}

fn files(keys: &[KeyId]) -> String {
    keys.iter().map(|id| format!("secrets-{id}.key")).collect::<Vec<_>>().join(" and ")
}
