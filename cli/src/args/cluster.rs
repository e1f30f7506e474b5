//! `xebec token …`, `xebec cluster …`, `xebec snapshot …` and `xebec secrets-encryption …`.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::{Output, Span};

/// `xebec token …`
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Make a token and print it; it is shown this once
    Create {
        /// What the joiner will be
        #[arg(long, value_enum)]
        role: RoleName,
        /// How long it may be used
        #[arg(long, default_value = "24h", value_name = "TIME")]
        ttl: Span,
        /// A note for the list
        #[arg(long, default_value = "")]
        description: String,
    },
    /// Show the tokens, without their secrets
    List(StatusArguments),
    /// Make a token worthless
    Delete {
        /// The part between `::` and the dot
        id: String,
    },
    /// Make a bootstrap token worthless: who shows it to the API is nobody from then on
    Revoke {
        /// The part before the dot
        id: String,
    },
}

/// What a joiner will be.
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
    /// Members, leader, term, revision and lag
    Status(StatusArguments),
    /// The members and their addresses
    Members(StatusArguments),
    /// Compare the states of all masters at one point of the log; fails if one differs
    HashCheck(StatusArguments),
    /// Hand leadership to another master
    TransferLeader {
        /// Name or id [default: whoever has most of the log]
        #[arg(default_value = "", hide_default_value = true)]
        to: String,
    },
    /// Remove a master for good; it stops serving, and comes back only by joining anew
    RemoveMember {
        /// Name or id
        member: String,
    },
    /// Make a cluster of one from this machine's master, when a majority of the masters is lost for good
    ///
    /// A master that runs restarts as the new cluster and takes writes when this command ends; one that is stopped does when it is
    /// started. Everything that it knows is kept. What only the lost masters had acknowledged is lost. If the others come back,
    /// they join the new cluster by themselves. Refused while a majority of the masters answers.
    Recover {
        /// The master's data directory
        #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR", default_value = "/var/lib/xebec/server")]
        data_dir: PathBuf,
    },
}

/// `xebec snapshot …`
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save the cluster's whole state, which holds all Secrets: into a file, or where the masters keep theirs
    Save {
        /// Where to; must not exist [default: kept by the master that answers, and copied to its --snapshot-store]
        file: Option<PathBuf>,
    },
    /// Show the snapshots that masters keep, and those in their store
    List(StatusArguments),
    /// Delete a snapshot wherever it is kept
    Delete {
        /// As `snapshot list` shows it
        name: String,
    },
    /// Delete the snapshots that are too many or too old, as masters do after each new one
    Prune {
        /// How many are kept on each master, and in the store [default: as the masters' --snapshot-retention says]
        #[arg(long, value_name = "COUNT")]
        retention: Option<NonZeroU32>,
    },
    /// Check a snapshot and show what is in it
    Inspect(Box<InspectArguments>),
    /// Make a cluster of one from a snapshot, in the data directory of a stopped or new master
    Restore(Box<RestoreArguments>),
}

/// Which snapshot, and where it is looked for.
#[derive(Clone, Debug, Args)]
pub(crate) struct SourceArguments {
    /// A file, the name of a snapshot that this master or the store keeps, or s3://BUCKET/…/NAME
    #[arg(value_name = "FILE|NAME|ADDRESS")]
    pub(crate) snapshot: PathBuf,
    /// The master's data directory; when it is restored, a store in it is kept as `store.old`
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR", default_value = "/var/lib/xebec/server")]
    pub(crate) data_dir: PathBuf,
    /// The master's settings, of which those about snapshots count here [default: /etc/xebec/server.yaml, if it is there]
    #[arg(long, env = "XEBEC_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Where the master keeps its snapshots [default: snapshots in the data directory]
    #[arg(long, env = "XEBEC_SNAPSHOT_DIR", value_name = "DIR")]
    pub(crate) snapshot_dir: Option<PathBuf>,
    /// The store that masters copy them to
    #[arg(long, env = "XEBEC_SNAPSHOT_STORE", value_name = "s3://BUCKET/PREFIX")]
    pub(crate) snapshot_store: Option<String>,
    /// The server of that store [default: that of AWS]
    #[arg(long, env = "XEBEC_S3_ENDPOINT", value_name = "https://HOST:PORT")]
    pub(crate) s3_endpoint: Option<String>,
    /// Its region [default: us-east-1]
    #[arg(long, env = "XEBEC_S3_REGION", value_name = "NAME")]
    pub(crate) s3_region: Option<String>,
    /// How its buckets are addressed: `path` for HOST/BUCKET, or `dns` for BUCKET.HOST (virtual-hosted style) [default: path]
    #[arg(long, env = "XEBEC_S3_BUCKET_LOOKUP", value_name = "STYLE")]
    pub(crate) s3_bucket_lookup: Option<String>,
    /// File with aws_access_key_id and aws_secret_access_key, or with a role; mode 0600 [default: the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY]
    #[arg(long, env = "XEBEC_S3_CREDENTIALS_FILE", value_name = "FILE")]
    pub(crate) s3_credentials_file: Option<PathBuf>,
    /// Who has signed its certificate [default: whom the system trusts]
    #[arg(long, env = "XEBEC_S3_CA_FILE", value_name = "FILE")]
    pub(crate) s3_ca_file: Option<PathBuf>,
}

/// Of `snapshot inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArguments {
    #[command(flatten)]
    pub(crate) source: SourceArguments,
    /// How to show it
    #[arg(short, long, value_enum, default_value = "table")]
    pub(crate) output: Output,
}

/// `xebec secrets-encryption …`
#[derive(Debug, Subcommand)]
pub(crate) enum SecretsCommand {
    /// Show whether Secrets are encrypted on the masters' disks, with which key, and how many are still to be rewritten
    Status(StatusArguments),
    /// Encrypt Secrets on the masters' disks; all masters must run
    Enable,
    /// Encrypt them with a new key; all masters must run
    ///
    /// Copy `pki/` of a master anew then: later backups need the new key.
    RotateKeys,
    /// Store them in clear text again
    Disable,
}

/// Of `snapshot restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    #[command(flatten)]
    pub(crate) source: SourceArguments,
    /// Directory with the cluster's authorities, `pki` in any old master's data directory [default: this one's own]
    #[arg(long, value_name = "DIR")]
    pub(crate) pki: Option<PathBuf>,
    /// Name of the master, if the data directory is new [default: the host's name]
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Where others reach it, if the data directory is new [default: the address of the default route]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) advertise_address: Option<String>,
    /// Where the API will be served, if the data directory is new [default: 0.0.0.0:6443]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) listen: Option<String>,
    /// Where Raft will be served, if the data directory is new [default: 0.0.0.0:6444]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) peer_listen: Option<String>,
    /// Addresses of pods, if the data directory is new; as they were [default: 10.42.0.0/16]
    #[arg(long, value_name = "CIDR")]
    pub(crate) cluster_cidr: Option<String>,
    /// Addresses of Services, if the data directory is new; as they were [default: 10.43.0.0/16]
    #[arg(long, value_name = "CIDR")]
    pub(crate) service_cidr: Option<String>,
}

/// How to show it.
#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// How to show it
    #[arg(short, long, value_enum, default_value = "table")]
    pub(crate) output: Output,
}
