//! Arguments of `xebec token`, `xebec cluster`, `xebec snapshot` and `xebec secrets-encryption`.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use crate::args::{Output, Span};

/// `xebec token …`
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a join token and print it; it is shown only once
    Create {
        /// Role of the machine that joins with the token
        #[arg(long, value_enum)]
        role: RoleName,
        /// How long the token is valid
        #[arg(long, default_value = "24h", value_name = "DURATION")]
        ttl: Span,
        /// Description shown by `token list`
        #[arg(long, default_value = "")]
        description: String,
    },
    /// Generate the tokens of a cluster that does not exist yet, so that all its machines can start at once
    ///
    /// The master with --cluster-init gets the init token, the other masters the server token, and workers the agent
    /// token. The init token contains a CA's key, and stays secret for the cluster's lifetime.
    Generate {
        /// How long the join tokens are valid after the cluster is created
        #[arg(long, default_value = "24h", value_name = "DURATION")]
        ttl: Span,
        /// Output format; the default is shell variables
        #[arg(short, long, value_enum, default_value = "table", hide_default_value = true)]
        output: Output,
    },
    /// List tokens, without their secrets
    List(StatusArguments),
    /// Delete a join token so that it can no longer be used
    Delete {
        /// Token ID: the part between `::` and the dot
        id: String,
    },
    /// Revoke a bootstrap token so that it no longer authenticates to the API
    Revoke {
        /// Token ID: the part before the dot
        id: String,
    },
}

/// The role of a joining machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleName {
    /// A master
    Server,
    /// A worker
    Agent,
}

/// `xebec cluster …`
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show members, leader, term, revision and lag
    Status(StatusArguments),
    /// List the members and their addresses
    Members(StatusArguments),
    /// Compare the state of all masters at the same log index; fails if any differs
    HashCheck(StatusArguments),
    /// Transfer leadership to another master
    TransferLeader {
        /// Name or ID of the new leader [default: the master with the most up-to-date log]
        #[arg(default_value = "", hide_default_value = true, value_name = "MASTER")]
        to: String,
    },
    /// Remove a master permanently; it stops serving and must rejoin to come back
    RemoveMember {
        /// Name or ID of the master
        member: String,
    },
    /// Recover from permanent quorum loss by making this machine's master a single-member cluster
    ///
    /// A running master restarts as the new cluster and accepts writes when this command returns; a stopped master does
    /// so when it is started. All of its data is preserved. Writes acknowledged only by the lost masters are lost. If
    /// the other masters come back, they join the new cluster automatically. The command fails while a majority of the
    /// masters is responding.
    Recover {
        /// Data directory of the master [default: /var/lib/xebec/server]
        #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
        data_dir: Option<PathBuf>,
        /// Configuration file of the master [default: /etc/xebec/server.yaml, if it exists]
        #[arg(long, env = "XEBEC_CONFIG", value_name = "FILE")]
        config: Option<PathBuf>,
        /// New address of the master, which must be stopped [default: its present address]
        #[arg(long, value_name = "ADDRESS")]
        advertise_address: Option<String>,
    },
}

/// `xebec snapshot …`
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save a snapshot of the cluster state, including all Secrets, to a file or to the masters' snapshot storage
    Save {
        /// File to write; must not exist [default: stored by the master that handles the request, and copied to its
        /// --snapshot-store]
        file: Option<PathBuf>,
    },
    /// List the snapshots on the masters and in the snapshot store
    List(StatusArguments),
    /// Delete a snapshot from every location
    Delete {
        /// Snapshot name as shown by `snapshot list`
        name: String,
    },
    /// Delete excess and expired snapshots, as masters do after each new snapshot
    Prune {
        /// Number of snapshots to retain on each master and in the store [default: the masters' --snapshot-retention]
        #[arg(long, value_name = "COUNT")]
        retention: Option<NonZeroU32>,
    },
    /// Verify a snapshot and show its contents
    Inspect(Box<InspectArguments>),
    /// Restore a snapshot as a single-member cluster into the data directory of a stopped or new master
    Restore(Box<RestoreArguments>),
}

/// Identifies a snapshot and where to look for it.
#[derive(Clone, Debug, Args)]
pub(crate) struct SourceArguments {
    /// A file, the name of a snapshot on this master or in the store, or s3://BUCKET/…/NAME
    #[arg(value_name = "FILE|NAME|ADDRESS")]
    pub(crate) snapshot: PathBuf,
    /// Data directory of the master; a restore preserves an existing store in it as `store.old` [default:
    /// /var/lib/xebec/server]
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Configuration file of the master [default: /etc/xebec/server.yaml, if it exists]
    #[arg(long, env = "XEBEC_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Directory of the master's local snapshots [default: snapshots in the data directory]
    #[arg(long, env = "XEBEC_SNAPSHOT_DIR", value_name = "DIR")]
    pub(crate) snapshot_dir: Option<PathBuf>,
    /// S3 location that masters copy snapshots to
    #[arg(long, env = "XEBEC_SNAPSHOT_STORE", value_name = "s3://BUCKET/PREFIX")]
    pub(crate) snapshot_store: Option<String>,
    /// S3 endpoint URL [default: the AWS endpoint]
    #[arg(long, env = "XEBEC_S3_ENDPOINT", value_name = "https://HOST:PORT")]
    pub(crate) s3_endpoint: Option<String>,
    /// S3 region [default: us-east-1]
    #[arg(long, env = "XEBEC_S3_REGION", value_name = "NAME")]
    pub(crate) s3_region: Option<String>,
    /// S3 bucket addressing style: `path` for HOST/BUCKET, or `dns` for BUCKET.HOST (virtual-hosted style) [default:
    /// path]
    #[arg(long, env = "XEBEC_S3_BUCKET_LOOKUP", value_name = "STYLE")]
    pub(crate) s3_bucket_lookup: Option<String>,
    /// S3 credentials file (mode 0600) with aws_access_key_id and aws_secret_access_key, or with a role [default: the
    /// environment variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY]
    #[arg(long, env = "XEBEC_S3_CREDENTIALS_FILE", value_name = "FILE")]
    pub(crate) s3_credentials_file: Option<PathBuf>,
    /// CA bundle for verifying the S3 endpoint's certificate [default: the system's trusted CAs]
    #[arg(long, env = "XEBEC_S3_CA_FILE", value_name = "FILE")]
    pub(crate) s3_ca_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct InspectArguments {
    #[command(flatten)]
    pub(crate) source: SourceArguments,
    /// Output format
    #[arg(short, long, value_enum, default_value = "table")]
    pub(crate) output: Output,
}

/// `xebec secrets-encryption …`
#[derive(Debug, Subcommand)]
pub(crate) enum SecretsCommand {
    /// Show whether Secrets are encrypted at rest, the key in use, and how many remain to be rewritten
    Status(StatusArguments),
    /// Enable encryption of Secrets at rest; all masters must be running
    Enable,
    /// Re-encrypt Secrets with a new key; all masters must be running
    ///
    /// Afterwards, back up `pki/` from a master again: later backups need the new key.
    RotateKeys,
    /// Disable encryption and store Secrets in plain text again
    Disable,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    #[command(flatten)]
    pub(crate) source: SourceArguments,
    /// Directory with the cluster's CAs: `pki` in the data directory of any previous master [default: the one in this
    /// data directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) pki: Option<PathBuf>,
    /// Name of the master, if the data directory is new [default: the hostname]
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Address that other machines use to reach the master [default: its present address, or that of the default route]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) advertise_address: Option<String>,
    /// Listen address for the API [default: the present one, or 0.0.0.0:6443]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) listen: Option<String>,
    /// Listen address for Raft [default: the present one, or 0.0.0.0:6444]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) peer_listen: Option<String>,
    /// Pod CIDR, if the data directory is new; must match the original cluster [default: 10.42.0.0/16]
    #[arg(long, value_name = "CIDR")]
    pub(crate) cluster_cidr: Option<String>,
    /// Service CIDR, if the data directory is new; must match the original cluster [default: 10.43.0.0/16]
    #[arg(long, value_name = "CIDR")]
    pub(crate) service_cidr: Option<String>,
}

/// Arguments of commands whose only option is the output format.
#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// Output format
    #[arg(short, long, value_enum, default_value = "table")]
    pub(crate) output: Output,
}
