//! Arguments of the API discovery commands: `api-resources`, `explain` and `cluster-info`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::{Output, PrintOptions, Span};

/// Arguments of `xebec api-resources`.
#[derive(Debug, Args)]
#[command(after_help = "Aggregated APIs are not listed; use `kubectl api-resources` for those.")]
pub(crate) struct ApiResourcesArguments {
    /// Limit to resources in this API group; an empty value selects the core group
    #[arg(long, value_name = "GROUP")]
    pub(crate) api_group: Option<String>,
    /// Limit to namespaced resources, or with `=false` to cluster-scoped ones [default: all]
    #[arg(long, value_name = "BOOL", default_missing_value = "true", num_args = 0..=1, require_equals = true)]
    pub(crate) namespaced: Option<bool>,
    /// Limit to resources that support all of these verbs
    #[arg(long, value_name = "VERB", value_delimiter = ',')]
    pub(crate) verbs: Vec<String>,
    /// Limit to resources that belong to all of these categories
    #[arg(long, value_name = "CATEGORY", value_delimiter = ',')]
    pub(crate) categories: Vec<String>,
    /// Field to sort by [default: the API group]
    #[arg(long, value_enum)]
    pub(crate) sort_by: Option<ResourceOrder>,
    /// Do not print column headers
    #[arg(long)]
    pub(crate) no_headers: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value = "table")]
    pub(crate) output: Output,
    /// Ignored, for kubectl compatibility: there is no discovery cache, and the server is always queried
    #[arg(long = "cached", hide_short_help = true)]
    _cached: bool,
    /// Ignored, for kubectl compatibility: API resources have no managedFields
    #[arg(long = "show-managed-fields", hide_short_help = true)]
    _show_managed_fields: bool,
}

/// Sort order of `api-resources`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ResourceOrder {
    /// Plural resource name
    Name,
    /// Kind
    Kind,
}

/// Arguments of `xebec explain`.
#[derive(Debug, Args)]
#[command(
    after_help = "Unlike kubectl, this reads the schema of a custom resource from its CRD, so you need `get` on \
         customresourcedefinitions."
)]
pub(crate) struct ExplainArguments {
    /// Resource type, optionally with a field path: `pods`, `deploy.spec.replicas`
    #[arg(value_name = "KIND[.FIELD…]")]
    pub(crate) what: String,
    /// List the names of all nested fields, without descriptions
    #[arg(long)]
    pub(crate) recursive: bool,
    /// API version to explain, such as `apps/v1`
    #[arg(long, value_name = "GROUP/VERSION")]
    pub(crate) api_version: Option<String>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "plaintext")]
    pub(crate) output: String,
}

/// Arguments of `xebec cluster-info`.
#[derive(Debug, Args)]
pub(crate) struct ClusterInfoArguments {
    #[command(subcommand)]
    pub(crate) command: Option<ClusterInfoCommand>,
}

/// `xebec cluster-info …`
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterInfoCommand {
    /// Dump information for troubleshooting: nodes, events, workloads and pod logs
    Dump(DumpArguments),
}

/// Arguments of `xebec cluster-info dump`.
#[derive(Debug, Args)]
pub(crate) struct DumpArguments {
    /// Dump all namespaces
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
    /// Namespaces to dump [default: the current namespace (-n) and kube-system]
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with = "all_namespaces")]
    pub(crate) namespaces: Vec<String>,
    /// Directory to write the files to; `-` prints to stdout
    #[arg(long, value_name = "DIR", default_value = "-")]
    pub(crate) output_directory: PathBuf,
    /// How long to wait for the first pod to run, if pods are pending and none is running [default: do not wait]
    #[arg(long, value_name = "DURATION")]
    pub(crate) pod_running_timeout: Option<Span>,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}
