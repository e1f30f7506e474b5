//! Arguments of `xebec user`.

use clap::Subcommand;

use crate::args::{Span, StatusArguments};

/// `xebec user …`
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Add a user and print their kubeconfig; it is shown only once
    ///
    /// With -n, the role applies in that namespace. Without it, the role applies in all namespaces.
    Add {
        /// User name, such as jane or jane@example.com
        name: String,
        /// view, edit, admin, cluster-admin or another ClusterRole
        #[arg(long)]
        role: String,
        /// How long the kubeconfig is valid, such as 8h or 30d
        #[arg(long, default_value = "90d", value_name = "DURATION")]
        ttl: Span,
    },
    /// List users and their last use; with -n, only those of that namespace
    List(StatusArguments),
    /// End a user's access on all masters, open watches, shells and console sessions included
    Revoke {
        /// User name
        name: String,
    },
}
