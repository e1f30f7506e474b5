//! Arguments of `xebec volume`.

use clap::builder::NonEmptyStringValueParser as NonEmpty;
use clap::{Args, Subcommand};

use crate::args::Output;

/// `xebec volume …`
#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    /// List volumes with their usage and last backup, or their backups
    List {
        /// Only this claim
        #[arg(value_parser = claim_name)]
        claim: Option<String>,
        /// List the backups, also those of deleted claims
        #[arg(long)]
        backups: bool,
        /// List all namespaces
        #[arg(short = 'A', long)]
        all_namespaces: bool,
        /// Output format
        #[arg(short, long, value_enum, default_value = "table")]
        output: Output,
    },
    /// Back up claims now
    Backup {
        /// Claim names
        #[arg(value_name = "CLAIM", value_parser = claim_name, required_unless_present = "all")]
        claims: Vec<String>,
        /// Back up all local-path claims of the namespace
        #[arg(long, conflicts_with = "claims")]
        all: bool,
        /// With --all, of all namespaces
        #[arg(short = 'A', long, conflicts_with = "claims")]
        all_namespaces: bool,
    },
    /// Restore a backup into a claim, which is created if it does not exist
    Restore(VolumeRestoreArguments),
    /// Move a claim's data to another node, with the other claims of its pods
    Move {
        /// Claim name
        #[arg(value_parser = claim_name)]
        claim: String,
        /// The new node
        #[arg(long, value_name = "NODE", value_parser = NonEmpty::new())]
        to: String,
        /// Also stop pods that have no controller, a disruption budget, or no room on the new node
        #[arg(long)]
        force: bool,
        /// Copy nothing: the data is on the new node already, and no longer on the old one
        #[arg(long)]
        adopt: bool,
    },
    /// Delete backups of a claim
    Forget {
        /// Claim name
        #[arg(value_parser = claim_name)]
        claim: String,
        /// The backup to delete
        #[arg(long, value_name = "NAME", required_unless_present = "all")]
        backup: Option<String>,
        /// Delete all of the claim's backups
        #[arg(long, conflicts_with = "backup")]
        all: bool,
    },
    /// Delete now what is kept of a deleted claim, and the data that a restore has replaced
    Purge {
        /// Claim name
        #[arg(value_parser = claim_name)]
        claim: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct VolumeRestoreArguments {
    /// The claim to restore into
    #[arg(value_parser = claim_name, required_unless_present = "lost")]
    pub(crate) claim: Option<String>,
    /// The backup, from `xebec volume list --backups` [default: the newest]
    #[arg(long, value_name = "NAME", value_parser = NonEmpty::new())]
    pub(crate) backup: Option<String>,
    /// Use a backup of this other claim in the namespace
    #[arg(long, value_name = "CLAIM", value_parser = claim_name)]
    pub(crate) from: Option<String>,
    /// The node for the data [default: the volume's node, or one that suits its pods]
    #[arg(long, value_name = "NODE", value_parser = NonEmpty::new())]
    pub(crate) to: Option<String>,
    /// Replace the claim's data, and restart its pods
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Also stop pods that have no controller, a disruption budget, or no room on the new node
    #[arg(long)]
    pub(crate) force: bool,
    /// Restore all claims of the namespace whose node or directory is gone
    #[arg(long, conflicts_with_all = ["claim", "backup", "from", "overwrite"])]
    pub(crate) lost: bool,
    /// With --lost, of all namespaces
    #[arg(short = 'A', long, conflicts_with = "claim")]
    pub(crate) all_namespaces: bool,
}

/// Also takes the forms that `get -o name` prints and that kubectl accepts.
fn claim_name(text: &str) -> Result<String, String> {
    let name = ["pvc/", "persistentvolumeclaim/"].iter().find_map(|kind| text.strip_prefix(kind)).unwrap_or(text);
    xebec_model::names::dns_subdomain(name).map(|()| name.to_owned())
}
