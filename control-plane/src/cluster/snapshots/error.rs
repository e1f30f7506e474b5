//! Why a snapshot cannot be taken, kept or fetched.

use std::io;
use std::path::PathBuf;

use xebec_store::StoreError;

use super::bucket::Refusal;

/// Says what could not be done where; the system's or the store's own words are its source.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The cluster has no majority, so nobody knows what belongs into a snapshot.
    #[error("cannot read the cluster's state")]
    State(#[source] StoreError),
    /// The disk is left to what is more important than a backup.
    #[error(
        "the disk of {} is nearly full: less than {mebibytes} MiB would be left. Free space on it, keep fewer snapshots \
         (--snapshot-retention), or keep them elsewhere (--snapshot-dir)",
        dir.display()
    )]
    NoRoom {
        /// Where snapshots are kept.
        dir: PathBuf,
        /// What must be left.
        mebibytes: u64,
    },
    /// A file or directory.
    #[error("cannot {operation} {}", path.display())]
    File {
        /// What was tried.
        operation: &'static str,
        /// With which.
        path: PathBuf,
        /// As the system said it.
        #[source]
        source: io::Error,
    },
    /// Something takes too long.
    #[error("cannot {operation} {place} within {seconds} s")]
    TimedOut {
        /// What was tried.
        operation: &'static str,
        /// With which file, directory or object.
        place: String,
        /// How long it was waited for.
        seconds: u64,
    },
    /// There is nothing to prove ourselves with.
    #[error(
        "there are no credentials for {address}: give --s3-credentials-file, or the variables AWS_ACCESS_KEY_ID and \
         AWS_SECRET_ACCESS_KEY; for the role of an EC2 instance, that file says `credential_source = Ec2InstanceMetadata`"
    )]
    NoCredentials {
        /// The store.
        address: String,
    },
    /// A file of credentials that holds none.
    #[error(
        "{} has no aws_access_key_id and aws_secret_access_key, each in a line `NAME = VALUE`, and names no role by \
         `credential_source = Ec2InstanceMetadata` or by role_arn and web_identity_token_file",
        path.display()
    )]
    BadCredentials {
        /// The file.
        path: PathBuf,
    },
    /// Whoever reads the credentials can read the whole cluster.
    #[error("{} can be read by others than its owner: `chmod 600` it, and consider to replace the keys in it", path.display())]
    OpenCredentials {
        /// The file.
        path: PathBuf,
    },
    /// The connection to the store cannot be set up.
    #[error("cannot set up TLS for {address}; --s3-ca-file must hold certificates")]
    Tls {
        /// The store.
        address: String,
        /// What is wrong.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The store.
    #[error("cannot {operation} {address}")]
    Bucket {
        /// What was tried.
        operation: &'static str,
        /// With what.
        address: String,
        /// What came of it.
        #[source]
        source: Refusal,
    },
}
