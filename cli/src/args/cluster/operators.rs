//! Cluster management commands that mirror kubectl's.

use clap::Subcommand;

use crate::args::{
    ApiResourcesArguments, AuthCommand, CertificateCommand, ClusterInfoArguments, ConfigCommand, DrainArguments,
    ExplainArguments, HistoryArguments, LoginArguments, NodeSelection, TaintArguments, UndoEntryArguments, UserCommand,
    VolumeCommand,
};

/// Commands for nodes, access control and API discovery.
#[derive(Debug, Subcommand)]
pub(crate) enum OperatorCommand {
    /// Show what changed, when, and who did it
    History(HistoryArguments),
    /// Revert a change, a creation or a deletion from the history
    Undo(UndoEntryArguments),
    /// Mark a node as unschedulable
    Cordon(NodeSelection),
    /// Mark a node as schedulable
    Uncordon(NodeSelection),
    /// Drain a node for maintenance: cordon it and evict its pods
    Drain(DrainArguments),
    /// List, back up, restore and move local-path volumes
    #[command(subcommand)]
    Volume(VolumeCommand),
    /// Add or remove taints on nodes
    Taint(TaintArguments),
    /// Inspect and renew certificates, and approve or deny certificate signing requests
    #[command(subcommand)]
    Certificate(CertificateCommand),
    /// Inspect authorization and your identity
    #[command(subcommand)]
    Auth(AuthCommand),
    /// Give people a kubeconfig, list them and revoke their access
    #[command(subcommand)]
    User(UserCommand),
    /// Sign in with the cluster's OpenID Connect provider, for xebec, kubectl and helm
    Login(LoginArguments),
    /// Display the addresses of the control plane and cluster services
    ClusterInfo(ClusterInfoArguments),
    /// Print the supported API resources
    ApiResources(ApiResourcesArguments),
    /// Print the supported API versions, as group/version
    #[command(after_help = "Aggregated APIs are not listed; use `kubectl api-versions` for those.")]
    ApiVersions,
    /// Show the documentation of a resource and its fields
    Explain(ExplainArguments),
    /// View the kubeconfig and modify its contexts
    #[command(subcommand)]
    Config(ConfigCommand),
}
