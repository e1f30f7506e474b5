//! Errors from taking, storing and fetching snapshots.

use std::io;
use std::path::PathBuf;

use xebec_store::StoreError;

use super::bucket::S3Error;

/// Names the failed operation and its target. The source is the error from the operating system or the object store.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The cluster has no quorum, so the current state is unknown.
    #[error("cannot read the cluster's state")]
    State(#[source] StoreError),
    /// The remaining disk space is reserved for data that matters more than a backup.
    #[error(
        "the disk of {} is nearly full: less than {mebibytes} MiB would be left. Free space on it, keep fewer snapshots \
         (--snapshot-retention), or keep them elsewhere (--snapshot-dir)",
        dir.display()
    )]
    NoRoom {
        /// The snapshot directory.
        dir: PathBuf,
        /// The minimum space that must remain free.
        mebibytes: u64,
    },
    /// An operation on a file or directory failed.
    #[error("cannot {operation} {}", path.display())]
    File {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot {operation} {place} within {seconds} s")]
    TimedOut {
        operation: &'static str,
        /// The file, directory or object.
        place: String,
        seconds: u64,
    },
    #[error(
        "no credentials for {address}: set --s3-credentials-file, or the environment variables \
         AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; to use the role of an EC2 instance, put \
         `credential_source = Ec2InstanceMetadata` in that file"
    )]
    NoCredentials { address: String },
    /// The credentials file contains no usable credentials.
    #[error(
        "{} has no aws_access_key_id and aws_secret_access_key (as `NAME = VALUE` lines), and specifies no \
         role (with `credential_source = Ec2InstanceMetadata`, or with role_arn and web_identity_token_file)",
        path.display()
    )]
    BadCredentials { path: PathBuf },
    /// Anyone who can read the credentials can read the whole cluster state.
    #[error("{} is accessible to users other than its owner: run `chmod 600` on it, and consider replacing the \
         keys in it", path.display())]
    OpenCredentials { path: PathBuf },
    #[error("cannot set up TLS for {address}; --s3-ca-file must contain certificates")]
    Tls {
        address: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// An object store request failed.
    #[error("cannot {operation} {address}")]
    Bucket {
        operation: &'static str,
        address: String,
        #[source]
        source: S3Error,
    },
}
